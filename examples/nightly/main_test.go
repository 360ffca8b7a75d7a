package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/schedulertest"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

var errFailed = errors.New("the work has failed")

// newCluster advances the virtual time to 23:00 UTC on January 1, 2000, when the first run is due.
func newCluster(t *testing.T) *locktest.Server {
	t.Helper()
	time.Sleep(23 * time.Hour)
	cluster := locktest.New(t)
	cluster.Apply("nightly", v1alpha1.DistLockSpec{Remember: 100, LeaseDurationSeconds: 600})
	return cluster
}

// A retry after midnight makes up for the failed run, and does not replace the next one. That one is done even by a
// server whose clock is behind.
func TestNightly_RetryAfterMidnight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster(t)
		var done []string
		work := func(context.Context, *lock.Hold) error {
			done = append(done, time.Now().UTC().Format("Jan 2 15:04:05"))
			return nil
		}
		err := doOnce(t.Context(), cluster.Client(), func(context.Context, *lock.Hold) error { return errFailed })
		if !errors.Is(err, errFailed) {
			t.Fatalf("the failed run returned %v", err)
		}
		for _, delay := range []time.Duration{90 * time.Minute, time.Hour, 21*time.Hour + 29*time.Minute + 30*time.Second, time.Minute} {
			time.Sleep(delay)
			fixture.Must(t, doOnce(t.Context(), cluster.Client(), work))
		}
		if want := []string{"Jan 2 00:30:00", "Jan 2 22:59:30"}; !slices.Equal(done, want) {
			t.Errorf("the work was done at %q, want %q", done, want)
		}
		if got, want := cluster.Status("nightly").Done, []string{"2000-01-01T230000Z", "2000-01-02T230000Z"}; !slices.Equal(got, want) {
			t.Errorf("the lock records %q, want %q", got, want)
		}
	})
}

// The second server waits through a long run, and does the work only if that run has failed.
func TestNightly_WaitsForLongRun(t *testing.T) {
	for _, result := range []error{nil, errFailed} {
		synctest.Test(t, func(t *testing.T) {
			cluster := newCluster(t)
			first := make(chan error, 1)
			go func() {
				first <- doOnce(t.Context(), cluster.Client(), func(context.Context, *lock.Hold) error {
					time.Sleep(90 * time.Minute)
					return result
				})
			}()
			time.Sleep(time.Second)
			repeated := false
			fixture.Must(t, doOnce(t.Context(), cluster.Client(), func(context.Context, *lock.Hold) error {
				repeated = true
				return nil
			}))
			if err := <-first; !errors.Is(err, result) || repeated != (result != nil) {
				t.Errorf("the first server returned %v, and the second did the work: %t", err, repeated)
			}
		})
	}
}

// A lock that stays held is an error, because nothing shows that the work is done.
func TestNightly_TimeoutIsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster(t)
		cluster.Hold("nightly")
		if err := doOnce(t.Context(), cluster.Client(), report); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("got %v", err)
		}
	})
}

// A scheduler starts the batch at 23:00 local time for a year.
func TestNightly_YearInEachZone(t *testing.T) {
	for _, zone := range schedulertest.Zones {
		synctest.Test(t, func(t *testing.T) {
			starts := schedulertest.Starts(t, zone)
			time.Sleep(time.Until(starts[0].Add(-2 * 24 * time.Hour)))
			cluster := newCluster(t)
			var outcomes []schedulertest.Outcome
			for _, start := range starts {
				time.Sleep(time.Until(start))
				locks := cluster.Client()
				outcome := schedulertest.Outcome{Start: start}
				outcome.Err = doOnce(t.Context(), locks, func(context.Context, *lock.Hold) error {
					outcome.Worked = true
					return nil
				})
				outcomes = append(outcomes, outcome)
				fixture.Must(t, locks.Close(t.Context()))
			}
			schedulertest.Check(t, zone, outcomes)
		})
	}
}
