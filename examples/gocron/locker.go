// Package cronlock runs each gocron job on one replica:
//
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(cronlock.Locker{Locks: locks, Parent: "cron"}))
//
// The parent needs spec.perKey. Set its spec.minHoldSeconds above the clock skew between replicas and
// below the jobs' interval, so that a late replica does not repeat a short job.
//
// gocron gives a job neither the fencing token nor notice of a lost lock. If the job needs them, call
// Client.TryAcquire in the job instead.
package cronlock

import (
	"context"

	"github.com/go-co-op/gocron/v2"

	"github.com/distlock-dev/distlock/lock"
)

// Locker is a gocron.Locker with one per-key lock per job name.
type Locker struct {
	Locks  *lock.Client
	Parent string
}

// Lock implements gocron.Locker. gocron skips the run on any error. Use gocron.AfterLockError to alert
// on errors other than lock.ErrHeld, because then no replica might be running the job.
func (l Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	h, err := l.Locks.TryAcquire(ctx, lock.Key(l.Parent, job))
	if err != nil {
		return nil, err
	}
	return jobLock{h}, nil
}

type jobLock struct{ *lock.Hold }

func (l jobLock) Unlock(ctx context.Context) error { return l.Release(ctx) }
