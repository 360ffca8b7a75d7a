package locktest_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

func ExampleServer_Revoke() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()

	err := cluster.Client().Do(context.Background(), "ledger", func(ctx context.Context, _ *lock.Hold) error {
		cluster.Revoke("ledger") //nolint:contextcheck // acts as an administrator
		return context.Cause(ctx)
	})
	fmt.Println(err)
	// Output: DistLock ledger: the hold was revoked
}

func ExampleServer_Outage() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()

	restore := cluster.Outage()
	defer restore()
	_, err := cluster.Client().TryAcquire(context.Background(), "ledger")
	fmt.Println(errors.Is(err, lock.ErrUnavailable), errors.Is(err, lock.ErrHeld))
	// Output: true false
}

// A partitioned holder does not notice that it has been replaced, so only fencing can stop it.
func ExampleServer_Expire() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()
	locks := cluster.Client()

	stale, err := locks.Acquire(context.Background(), "ledger")
	if err != nil {
		panic(err)
	}
	cluster.Partition(locks)
	cluster.Expire("ledger")
	successor := cluster.Hold("ledger")
	fmt.Println(stale.Context().Err(), stale.Token() < successor.Token())
	// Output: <nil> true
}
