package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// createLocks creates n mutexes and returns their names.
func createLocks(s *locktest.Server, prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
		s.Apply(names[i], v1alpha1.DistLockSpec{})
	}
	return names
}

func acquireEach(t *testing.T, c *lock.Client, names []string, opts ...lock.Option) (holds []*lock.Hold) {
	for _, name := range names {
		h, err := c.Acquire(t.Context(), name, opts...)
		fixture.Must(t, err)
		holds = append(holds, h)
	}
	return holds
}

// concurrently calls f for all items, and returns the errors that are not nil.
func concurrently[T any](items []T, f func(T) error) (errs []error) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, item := range items {
		calls.Go(func() {
			if err := f(item); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	calls.Wait()
	return errs
}

func wantNoErrors(t *testing.T, errs []error) {
	t.Helper()
	if len(errs) > 0 {
		t.Errorf("%d errors, such as: %v", len(errs), errs[0])
	}
}

func causeOf(h *lock.Hold) error { return context.Cause(h.Context()) }

// wantBusy checks that calls have failed, and that none of them reports an outage.
func wantBusy(t *testing.T, errs []error) {
	t.Helper()
	if len(errs) == 0 {
		t.Error("no call has run out of time")
	}
	for _, err := range errs {
		if !errors.Is(err, lock.ErrBusy) || strings.Contains(err.Error(), "unavailable") {
			t.Fatalf("got %v", err)
		}
	}
}

// Renewals that are due together do not wait for each other.
func TestRenewal_SimultaneousRenewalsRunConcurrently(t *testing.T) {
	simulate(t, "slow", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		holds := acquireEach(t, c, createLocks(s, "l", 500))
		w.delay(2500 * time.Millisecond)
		advance(20 * time.Second)
		wantNoErrors(t, concurrently(holds, causeOf))
	})
}

// Failed renewals back off, honor Retry-After, and still recover late in the lease.
func TestRenewal_Backoff(t *testing.T) {
	for _, c := range []struct{ code, retryAfter, most int }{{503, 0, 9}, {503, 3, 5}, {429, 3, 5}, {429, 3600, 4}} {
		simulate(t, fmt.Sprint(c.code, "/", c.retryAfter), func(t *testing.T, s *locktest.Server) {
			client, w := wiredClient(t, s)
			h := acquireEach(t, client, []string{"a"})[0]
			var failed atomic.Int64
			w.failIf(func(*http.Request) network { failed.Add(1); return respond(c.code, c.retryAfter) })
			advance(time.Until(h.ValidUntil()) - 600*time.Millisecond)
			w.fail(nil)
			if failed.Load() > int64(c.most) {
				t.Errorf("%d requests, want at most %d", failed.Load(), c.most)
			}
			advance(time.Minute)
			fixture.Must(t, causeOf(h))
		})
	}
}

// One client with 2,000 holds and 2,000 waiters at 300 ms of latency loses no hold and reports no outage.
func TestLoad_HoldsAndWaiters_Weekly(t *testing.T) {
	simulate(t, "individual renewals", func(t *testing.T, s *locktest.Server) {
		const n = crowdSize
		var failures atomic.Int64
		c, w := wiredClient(t, s, lock.OnEvent(func(_ context.Context, e lock.Event) {
			if e.Err != nil && failures.Add(1) == 1 {
				t.Errorf("%s: %v", e.Kind, e.Err)
			}
		}))
		contended := createLocks(s, "contended", n)
		blocking := acquireEach(t, s.Client(), contended, lock.Lease(time.Hour))
		w.delay(300 * time.Millisecond)
		waited := make(chan []error)
		go func() {
			waited <- concurrently(contended, func(name string) error { return c.Do(t.Context(), name, nothing) })
		}()
		wantNoErrors(t, concurrently(createLocks(s, "held", n), func(name string) error { _, err := c.Acquire(t.Context(), name); return err }))
		advance(30 * time.Second)
		wantNoErrors(t, concurrently(blocking, func(h *lock.Hold) error { return h.Release(t.Context()) }))
		released := time.Now()
		wantNoErrors(t, <-waited)
		t.Logf("served %d waiters in %s; %d requests and %d failures in total", n, time.Since(released), w.requests.Load(), failures.Load())
		fixture.Must(t, c.Close(t.Context()))
	})
}
