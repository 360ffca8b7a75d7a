package cronlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

func newCluster(t *testing.T) *locktest.Server {
	t.Helper()
	cluster := locktest.New(t)
	cluster.Apply("cron", v1alpha1.DistLockSpec{PerKey: true, MinHoldSeconds: 10})
	return cluster
}

func startReplica(t *testing.T, schedule gocron.JobDefinition, task gocron.Task, options ...gocron.JobOption) gocron.Scheduler {
	t.Helper()
	scheduler, err := gocron.NewScheduler()
	fixture.Must(t, err)
	_, err = scheduler.NewJob(schedule, task, options...)
	fixture.Must(t, err)
	scheduler.Start()
	return scheduler
}

// Each run executes on one of three replicas, whose starts are further apart than the cooldown.
func TestLocker_StaggeredReplicas(t *testing.T) {
	for name, start := range map[string]func(*testing.T, gocron.Task) gocron.Scheduler{
		"DurationJob": func(t *testing.T, task gocron.Task) gocron.Scheduler {
			return startReplica(t, gocron.DurationJob(time.Minute), task, Aligned(time.Minute))
		},
		"CronJob": func(t *testing.T, task gocron.Task) gocron.Scheduler {
			return startReplica(t, gocron.CronJob("* * * * *", false), task)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newCluster(t)
				var runs atomic.Int32
				count := func(context.Context, *lock.Hold) error {
					runs.Add(1)
					return nil
				}
				for range 3 {
					time.Sleep(17 * time.Second)
					defer start(t, Locker{Locks: cluster.Client(), Parent: "cron"}.Task("Send invoices", count)).Shutdown()
				}
				time.Sleep(10 * time.Minute)
				if runs.Load() != 10 {
					t.Errorf("%d runs in 10 intervals", runs.Load())
				}
			})
		})
	}
}

// A running job stops when its lock is lost. A shutdown stops the next run, and releases its lock.
func TestLocker_InterruptedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster(t)
		runs := make(chan context.Context)
		task := Locker{Locks: cluster.Client(), Parent: "cron"}.Task("invoices", func(ctx context.Context, _ *lock.Hold) error {
			runs <- ctx
			<-ctx.Done()
			return ctx.Err()
		})
		scheduler := startReplica(t, gocron.CronJob("* * * * *", false), task)
		first := <-runs
		cluster.Expire("cron.invoices")
		<-runs
		if first.Err() == nil {
			t.Error("a run that has lost its lock overlaps the next one")
		}
		fixture.Must(t, scheduler.Shutdown())
		if cluster.Held("cron.invoices") {
			t.Error("the lock is held after the shutdown")
		}
	})
}

// runsOf starts a replica whose job runs every minute. The returned function shuts the replica down, and returns the
// errors of its runs.
func runsOf(t *testing.T, locks *lock.Client, work func(context.Context, *lock.Hold) error) (shutDown func() []error) {
	t.Helper()
	var failures []error
	onError := gocron.AfterJobRunsWithError(func(_ uuid.UUID, _ string, err error) { failures = append(failures, err) })
	task := Locker{Locks: locks, Parent: "cron"}.Task("inbox", work)
	scheduler := startReplica(t, gocron.CronJob("* * * * *", false), task, gocron.WithEventListeners(onError))
	return func() []error {
		fixture.Must(t, scheduler.Shutdown())
		return failures
	}
}

// A later run makes up for one that has crashed or failed. In a Job that holds the same lock, every run fails.
func TestLocker_UndoneWork(t *testing.T) {
	errFailed := errors.New("the poll has failed")
	for name, c := range map[string]struct {
		before   func(*testing.T, *locktest.Server)
		results  []error // of the first calls of the work
		polls    int     // that succeed in three minutes
		failures []error
	}{
		"normal": {polls: 3},
		"error":  {results: []error{errFailed}, polls: 2, failures: []error{errFailed}},
		"crash": {polls: 2, before: func(t *testing.T, cluster *locktest.Server) {
			crashed := cluster.Client()
			_, err := crashed.Acquire(t.Context(), "cron.inbox", lock.Lease(90*time.Second))
			fixture.Must(t, err)
			cluster.Partition(crashed)
		}},
		"own Job": {failures: []error{lock.ErrNested, lock.ErrNested, lock.ErrNested}, before: func(t *testing.T, cluster *locktest.Server) {
			t.Setenv(v1alpha1.TokenEnv, fmt.Sprint(cluster.Hold("cron.inbox").Token()))
			t.Setenv(v1alpha1.LockNameEnv, "cron.inbox")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newCluster(t)
				if c.before != nil {
					c.before(t, cluster)
				}
				calls, polls := 0, 0
				shutDown := runsOf(t, cluster.Client(), func(context.Context, *lock.Hold) error {
					calls++
					if calls <= len(c.results) {
						return c.results[calls-1]
					}
					polls++
					return nil
				})
				time.Sleep(3*time.Minute + 30*time.Second)
				failures := shutDown()
				if polls != c.polls || !slices.EqualFunc(failures, c.failures, errors.Is) {
					t.Errorf("%d polls and the errors %v, want %d and %v", polls, failures, c.polls, c.failures)
				}
			})
		})
	}
}
