package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A pause lets the holder finish, precedes the waiters, and does not expire.
func TestPause_HolderAndWaiter(t *testing.T) {
	simulate(t, "pause", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))})
		h := s.Hold("a")
		waiter := background(func() error { return s.Client().Do(t.Context(), "a", nothing) })
		advance(2 * time.Second)
		resume := s.Pause("a")
		fixture.Must(t, h.Check(t.Context()))
		fixture.Must(t, h.Release(t.Context()))
		advance(5 * time.Minute)
		if _, err := s.Client().TryAcquire(t.Context(), "a"); len(waiter) > 0 || err == nil || !strings.Contains(err.Error(), "is paused") {
			t.Errorf("%d waiters were served; TryAcquire: %v", len(waiter), err)
		}
		resume()
		fixture.Must(t, <-waiter)
	})
}

// A named lock works both as a mutex and with keys, until the test applies a spec.
func TestNew_MutexAndKeys(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t, "orders")
		fixture.Must(t, s.Client().Do(t.Context(), "orders", nothing))
		fixture.Must(t, s.Client().Do(t.Context(), lock.Key("orders", "1"), nothing))
		s.Apply("orders", v1alpha1.DistLockSpec{})
		if err := s.Client().Do(t.Context(), lock.Key("orders", "2"), nothing); !errors.Is(err, lock.ErrNoLock) {
			t.Errorf("got %v, want ErrNoLock", err)
		}
	})
}

// A key follows a change to its parent, as in a cluster.
func TestApply_KeyFollowsParent(t *testing.T) {
	simulate(t, "capacity", func(t *testing.T, s *locktest.Server) {
		s.Apply("orders", v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(3))})
		s.Hold("orders.1")
		s.Apply("orders", v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(1))})
		_, err := s.Client().TryAcquire(t.Context(), "orders.1")
		wantIs(t, err, lock.ErrHeld)
	})
}

type recordingT struct {
	*testing.T
	logged []string
}

func (r *recordingT) Logf(format string, args ...any) {
	r.logged = append(r.logged, fmt.Sprintf(format, args...))
}

// Run-once work on a lock that the test has not given spec.remember works, but is reported.
func TestNew_OnceWithoutRemember(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		recorder := &recordingT{T: t}
		s := locktest.New(recorder, "implicit", "applied", "unused")
		s.Apply("applied", v1alpha1.DistLockSpec{Remember: 1})
		for _, name := range []string{"implicit", "implicit.key", "applied"} {
			fixture.Must(t, s.Client().Do(t.Context(), name, nothing, lock.Once("work")))
		}
		s.Close()
		if len(recorder.logged) != 1 || !strings.Contains(recorder.logged[0], `"implicit"`) {
			t.Errorf("logged %q", recorder.logged)
		}
	})
}

// The work per waiter, measured in allocated bytes, does not grow with their number, and they keep their order.
func TestServer_ManyWaiters(t *testing.T) {
	perWaiter := func(n int) (bytes uint64) {
		virtualtime.Run(t, func(t *testing.T) {
			s := locktest.New(t, "a")
			h, c, served := s.Hold("a"), s.Client(), []int(nil)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			results := make([]<-chan error, n)
			for i := range results {
				results[i] = background(func() error {
					return c.Do(t.Context(), "a", func(context.Context, *lock.Hold) error { served = append(served, i); return nil })
				})
				synctest.Wait()
			}
			if waiting := s.Status("a").Waiting; int(waiting) != n {
				t.Errorf("%d are waiting, want %d", waiting, n)
			}
			fixture.Must(t, h.Release(t.Context()))
			for _, result := range results {
				fixture.Must(t, <-result)
			}
			runtime.ReadMemStats(&after)
			if !slices.IsSorted(served) {
				t.Errorf("served in the order %v", served)
			}
			bytes = (after.TotalAlloc - before.TotalAlloc) / uint64(n)
		})
		return bytes
	}
	few, many := perWaiter(100), perWaiter(400)
	t.Logf("bytes per waiter: %d of 100, %d of 400", few, many)
	if many > few*3/2 {
		t.Error("the cost is not linear")
	}
}

// A write that its caller has left can still be on its way when a test with latency ends. The bubble must not deadlock.
func TestSimulate_WriteOutlivesTest(t *testing.T) {
	simulate(t, "slow write", func(t *testing.T, s *locktest.Server) {
		s.SetLatency(locktest.Latency{Write: func() time.Duration { return 30 * time.Second }})
		wantIs(t, s.Client().Do(canceledAfter(t, time.Second), "a", nothing), context.Canceled)
	})
}
