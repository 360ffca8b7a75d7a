package lock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// In production, the client comes from lock.NewClient(nil).
func ExampleClient_Do() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()
	locks := cluster.Client()

	err := locks.Do(context.Background(), "ledger", func(ctx context.Context, h *lock.Hold) error {
		fmt.Println("writing with fencing token", h.Token())
		return ctx.Err() // canceled if the hold is lost
	}, lock.Wait(time.Minute))
	fmt.Println(err)
	// Output:
	// writing with fencing token 1
	// <nil>
}

// Skip only work that the next run makes up for, such as a poll. A held lock does not mean that the work will be done.
func ExampleClient_TryDo() {
	cluster := locktest.NewServer("inbox")
	defer cluster.Close()
	cluster.Hold("inbox")

	err := cluster.Client().TryDo(context.Background(), "inbox", func(ctx context.Context, _ *lock.Hold) error {
		fmt.Println("polling the inbox")
		return ctx.Err() // canceled if the hold is lost
	})
	switch {
	case errors.Is(err, lock.ErrHeld):
		fmt.Println("skipped until the next poll")
	case err != nil:
		fmt.Println("failed:", err)
	}
	// Output: skipped until the next poll
}

func ExampleClient_DoAll() {
	cluster := locktest.NewServer("accounts")
	defer cluster.Close()

	names := []string{lock.Key("accounts", "alice"), lock.Key("accounts", "bob")}
	err := cluster.Client().DoAll(context.Background(), names, func(ctx context.Context, h *lock.Hold) error {
		fmt.Println("holding", h.Name())
		return ctx.Err() // canceled if either lock is lost
	}, lock.Wait(time.Minute))
	fmt.Println(err)
	// Output:
	// holding accounts.alice,accounts.bob
	// <nil>
}

func ExampleClient_Lead() {
	cluster := locktest.NewServer("leader")
	defer cluster.Close()

	term := 0
	_ = cluster.Client().Lead(context.Background(), "leader", func(ctx context.Context, _ *lock.Hold) error {
		term++
		fmt.Println("leading in term", term)
		if term == 1 {
			cluster.Revoke("leader") //nolint:contextcheck // acts as an administrator
		}
		return ctx.Err()
	})
	// Output:
	// leading in term 1
	// leading in term 2
}

func ExampleKey() {
	fmt.Println(lock.Key("orders", "4711"))
	fmt.Println(lock.Key("orders", "user:42"))
	// Output:
	// orders.4711
	// orders.b32--ovzwk4r2gqza
}

func ExampleOnce() {
	cluster := locktest.NewServer("schema")
	defer cluster.Close()

	for replica := range 3 {
		_ = cluster.Client().Do(context.Background(), "schema", func(context.Context, *lock.Hold) error {
			fmt.Println("replica", replica, "migrates")
			return nil
		}, lock.Once("v42"))
	}
	// Output: replica 0 migrates
}

func ExamplePermits() {
	cluster := locktest.NewServer()
	defer cluster.Close()
	cluster.Apply("licenses", v1alpha1.DistLockSpec{Capacity: new(int32(4))})

	for range 3 {
		_, err := cluster.Client().TryAcquire(context.Background(), "licenses", lock.Permits(2))
		fmt.Println("acquired:", err == nil)
	}
	// Output:
	// acquired: true
	// acquired: true
	// acquired: false
}

func ExampleReentrant() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()
	locks := cluster.Client()

	_ = locks.Do(context.Background(), "ledger", func(ctx context.Context, outer *lock.Hold) error {
		_, err := locks.Acquire(ctx, "ledger")
		fmt.Println("nested:", errors.Is(err, lock.ErrNested))
		return locks.Do(ctx, "ledger", func(_ context.Context, inner *lock.Hold) error {
			fmt.Println("same token:", inner.Token() == outer.Token())
			return nil
		}, lock.Reentrant())
	})
	// Output:
	// nested: true
	// same token: true
}

func ExampleOnEvent() {
	cluster := locktest.NewServer("ledger")
	defer cluster.Close()
	locks := cluster.Client(lock.OnEvent(func(_ context.Context, e lock.Event) { fmt.Println(e.Kind, e.Lock) }))

	_ = locks.Do(context.Background(), "ledger", func(context.Context, *lock.Hold) error { return nil })
	// Output:
	// acquired ledger
	// released ledger
}

// This example needs a cluster.
func Example_inCluster() { //nolint:testableexamples // it needs a cluster
	book := func(context.Context, int64) error { return nil }
	run := func(ctx context.Context) error {
		locks, err := lock.NewClient(nil) // the pod's service account, or your kubeconfig
		if err != nil {
			return err
		}
		defer locks.Close(ctx) //nolint:errcheck // a failed release ends with its lease
		return locks.Do(ctx, "ledger", func(ctx context.Context, h *lock.Hold) error {
			return book(ctx, h.Token()) // ctx is canceled if the lock is lost
		}, lock.Wait(time.Minute))
	}
	fmt.Println(run(context.Background()))
}
