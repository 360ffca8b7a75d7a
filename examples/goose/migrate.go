// Package migrate lets every replica apply goose migrations at startup, one at a time.
package migrate

import (
	"context"
	"time"

	"github.com/pressly/goose/v3"

	"github.com/distlock-dev/distlock/lock"
)

// Up applies the pending migrations while holding the named lock. Unlike a goose SessionLocker, Do
// cancels the context when the lock is lost, which rolls back the current migration's transaction. With
// this lease, a migration survives an API server outage of a minute.
func Up(ctx context.Context, locks *lock.Client, name string, migrations *goose.Provider) error {
	return locks.Do(ctx, name, func(ctx context.Context, _ *lock.Hold) error {
		_, err := migrations.Up(ctx)
		return err
	}, lock.Exclusive(), lock.Wait(10*time.Minute), lock.Lease(2*time.Minute))
}
