package locktest_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

func withPermits(s *locktest.Server, n int32) { s.Apply("a", v1alpha1.DistLockSpec{Capacity: &n}) }

// Goroutines that take free permits share their writes, and never conflict.
func TestBatch_FreePermits(t *testing.T) {
	simulate(t, "thirty", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 100)
		l := newSale(t, s, "mutex", 1)
		for range 30 {
			l.calls.Go(func() { l.call(0, lock.Wait(time.Second)) })
		}
		l.calls.Wait()
		if l.failed.Load() > 0 || l.conflicts.Load() > 0 || l.requests.Load() > 12 {
			t.Errorf("%d failures and %d conflicts in %d requests", l.failed.Load(), l.conflicts.Load(), l.requests.Load())
		}
	})
}

// Holds that end at almost the same time are released in one write.
func TestBatch_NearlySimultaneousReleases(t *testing.T) {
	simulate(t, "three", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 3)
		var writes atomic.Int64
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPut {
				writes.Add(1)
			}
			return next.RoundTrip(req)
		})
		end := time.Now().Add(time.Second)
		time.AfterFunc(time.Second/2, func() { writes.Store(0) })
		wantNoErrors(t, concurrently([]time.Duration{0, 300 * time.Microsecond, 600 * time.Microsecond}, func(later time.Duration) error {
			return c.Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
				<-time.After(time.Until(end) + later)
				return nil
			})
		}))
		if n := writes.Load(); n != 1 {
			t.Errorf("the releases took %d writes, want 1", n)
		}
	})
}

// secondWrite returns a client whose first write to a semaphore is in flight, so that requests which
// start now share the second. That write passes through intercept.
func secondWrite(t *testing.T, s *locktest.Server, intercept func(http.RoundTripper, *http.Request) (*http.Response, error)) *lock.Client {
	withPermits(s, 100)
	var writes atomic.Int64
	c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if req.Method == http.MethodPut {
			advance(100 * time.Millisecond)
			if writes.Add(1) == 2 {
				return intercept(next, req)
			}
		}
		return next.RoundTrip(req)
	})
	go acquireEach(t, c, []string{"a"})
	advance(time.Millisecond)
	return c
}

func loseResponse(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	if response, err := next.RoundTrip(req); err == nil {
		_ = response.Body.Close()
	}
	return outages["reset"](req)
}

// Whatever becomes of a batch, each caller that stays gets one hold. Those that leave before or during
// the write get none, and do not blame the API server.
func TestBatch_FaultsAndCancellation(t *testing.T) {
	for name, intercept := range map[string]func(http.RoundTripper, *http.Request) (*http.Response, error){
		"stored":        http.RoundTripper.RoundTrip,
		"lost response": loseResponse,
		"lost request":  func(_ http.RoundTripper, req *http.Request) (*http.Response, error) { return outages["silent"](req) },
		"rejected": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return respond(http.StatusForbidden, 0)(req)
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := secondWrite(t, s, intercept)
			request := func(timeout time.Duration) error {
				_, err := c.Acquire(t.Context(), "a", lock.Wait(timeout), lock.Lease(time.Hour))
				return err
			}
			leaving := make(chan []error, 1)
			go func() {
				leaving <- concurrently([]time.Duration{50 * time.Millisecond, 150 * time.Millisecond}, request)
			}()
			advance(time.Millisecond)
			wantNoErrors(t, concurrently([]time.Duration{time.Minute, time.Minute, time.Minute}, request))
			wantBusy(t, <-leaving)
			advance(20 * time.Second)
			if holders := s.Status("a").Holders; len(holders) != 4 {
				t.Errorf("%d holders, want 4", len(holders))
			}
		})
	}
}

// A batch without a response delays no renewal, and a release only briefly.
func TestBatch_StalledWrite(t *testing.T) {
	simulate(t, "semaphore", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 100)
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPut {
				copied, _ := req.GetBody()
				if body, _ := io.ReadAll(copied); bytes.Contains(body, []byte("stalls")) {
					return outages["silent"](req)
				}
			}
			return next.RoundTrip(req)
		})
		h := acquireEach(t, c, []string{"a"})[0]
		before := h.ValidUntil()
		advance(5*time.Second - time.Millisecond)
		background(func() error { return c.Do(t.Context(), "a", nothing, lock.Reason("stalls")) })
		advance(2 * time.Millisecond)
		if !h.ValidUntil().After(before) {
			t.Error("the renewal is late")
		}
		fixture.Must(t, h.Release(within(t, 100*time.Millisecond)))
	})
}

// A client that writes continuously lets long holders renew, whichever client they belong to.
func TestBatch_LeavesLullsForRenewals(t *testing.T) {
	simulate(t, "empty sections", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(10)), LeaseDurationSeconds: 3})
		busy, w := wiredClient(t, s)
		other, otherWire := wiredClient(t, s)
		holds := append(acquireEach(t, busy, []string{"a"}), acquireEach(t, other, []string{"a"})...)
		w.delay(10 * time.Millisecond)
		otherWire.delay(11 * time.Millisecond)
		began := time.Now()
		wantNoErrors(t, concurrently(make([]int, 4), func(int) (err error) {
			for err == nil && time.Since(began) < 15*time.Second {
				err = busy.Do(t.Context(), "a", nothing)
			}
			return err
		}))
		wantNoErrors(t, concurrently(holds, causeOf))
	})
}

// One caller in a loop has no streak of combined writes, and still lets a more distant holder renew.
func TestBatch_LeavesLullForLateRenewal(t *testing.T) {
	simulate(t, "one caller", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(10)), LeaseDurationSeconds: 3})
		busy, w := wiredClient(t, s)
		other, otherWire := wiredClient(t, s)
		h := acquireEach(t, other, []string{"a"})[0]
		w.delay(10 * time.Millisecond)
		otherWire.delay(60 * time.Millisecond)
		for began := time.Now(); time.Since(began) < 7*time.Second; {
			fixture.Must(t, busy.Do(t.Context(), "a", nothing))
		}
		fixture.Must(t, causeOf(h))
	})
}

// A client that acquires a mutex in a loop lets the controller queue another client's waiter.
func TestBatch_LeavesLullForController(t *testing.T) {
	for name, callers := range map[string]int{"one caller": 1, "five callers": 5} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.SetLatency(locktest.Latency{Lag: 5 * time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }})
			w := &load.Workload{Clients: []*lock.Client{s.Client()}, Lock: "a", Timeout: time.Minute, Period: 8 * time.Second}
			done := background(func() error { return w.Loop(t.Context(), callers).Err })
			advance(4 * time.Second)
			if err := s.Client().Do(t.Context(), "a", nothing, lock.Wait(2*time.Second)); err != nil {
				t.Error(err)
			}
			fixture.Must(t, <-done)
		})
	}
}

// A release grants the lock to the client's next goroutine in the same write, with a greater token. That
// survives lost responses, and does not keep another client waiting.
func TestBatch_ReleaseGrantsNextTurn(t *testing.T) {
	simulate(t, "mutex", func(t *testing.T, s *locktest.Server) {
		var requests, sections, token, inside atomic.Int64
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			advance(5 * time.Millisecond)
			if requests.Add(1)%50 == 0 && req.Method == http.MethodPut {
				return loseResponse(next, req)
			}
			return next.RoundTrip(req)
		})
		section := func(_ context.Context, h *lock.Hold) error {
			defer inside.Add(-1)
			if inside.Add(1) > 1 || token.Swap(h.Token()) >= h.Token() {
				return errors.New("two sections overlap, or the token has not increased")
			}
			sections.Add(1)
			advance(5 * time.Millisecond)
			return nil
		}
		began := time.Now()
		other := background(func() error {
			advance(2 * time.Second)
			return s.Client().Do(t.Context(), "a", section, lock.Wait(time.Second))
		})
		wantNoErrors(t, concurrently(make([]int, 5), func(int) (err error) {
			for err == nil && time.Since(began) < 5*time.Second {
				err = c.Do(t.Context(), "a", section, lock.Wait(time.Second))
			}
			return err
		}))
		fixture.Must(t, <-other)
		if requests.Load() > sections.Load()*3/2 {
			t.Errorf("%d requests for %d sections", requests.Load(), sections.Load())
		}
	})
}

// The changes of a rejected batch are retried, even if the rejection took so long that it held up no other batch.
func TestBatch_SlowRejection(t *testing.T) {
	simulate(t, "no other writes", func(t *testing.T, s *locktest.Server) {
		c := secondWrite(t, s, func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			advance(time.Second)
			return respond(http.StatusForbidden, 0)(req)
		})
		wantNoErrors(t, concurrently(make([]int, 3), func(int) error {
			return c.Do(t.Context(), "a", nothing, lock.Wait(time.Minute))
		}))
	})
}
