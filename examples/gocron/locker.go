// Package cronlock runs each gocron job on one replica:
//
//	locker := cronlock.Locker{Locks: locks, Parent: "cron"}
//	_, err := scheduler.NewJob(gocron.CronJob("0 * * * *", false), locker.Task("inbox", pollInbox))
//
// It suits work that the next run makes up for, such as a poll. A replica skips a run while the lock is held,
// even if the holder has crashed or is about to fail. gocron does not tell a task its scheduled time, so this
// package cannot record which runs have succeeded. If every run must happen, follow examples/nightly.
//
// All replicas must schedule a job for the same times. A CronJob does that if they share a time zone. A
// DurationJob counts from the start of each replica, so every replica would run it unless you add [Aligned].
//
// The parent lock needs spec.perKey. Set its spec.minHoldSeconds above the clock skew between replicas and
// well below the jobs' interval, so that a late replica does not repeat a short job.
package cronlock

import (
	"context"
	"errors"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/distlock-dev/distlock/lock"
)

// Locker gives each job its own per-key lock. It is not a gocron.Locker, because that interface cannot
// stop a job that has lost its lock.
type Locker struct {
	Locks  *lock.Client
	Parent string
}

// Task returns a task that calls work unless another replica has the job's lock. The context of work is
// canceled if the lock is lost or the scheduler shuts down. No other replica repeats a failed run, so
// alert on errors with gocron.AfterJobRunsWithError.
func (l Locker) Task(job string, work func(context.Context, *lock.Hold) error) gocron.Task {
	return gocron.NewTask(func(ctx context.Context) error {
		err := l.Locks.TryDo(ctx, lock.Key(l.Parent, job), work)
		if errors.Is(err, lock.ErrHeld) {
			return nil
		}
		return err
	})
}

// Aligned makes a DurationJob with this interval run at the same times on every replica:
//
//	scheduler.NewJob(gocron.DurationJob(time.Hour), task, cronlock.Aligned(time.Hour))
func Aligned(interval time.Duration) gocron.JobOption {
	return gocron.WithStartAt(gocron.WithStartDateTimePast(time.Now().Truncate(interval)))
}
