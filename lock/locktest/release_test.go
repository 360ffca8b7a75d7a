package locktest_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A release reports a loss that the holder had not noticed, even if its first attempt was refused.
func TestRelease_ReportsLossAfterRefusal(t *testing.T) {
	for name, refusal := range map[string]network{"throttled": respond(http.StatusTooManyRequests, 1), "not connected": outages["refused"]} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			h := acquireEach(t, c, []string{"a"})[0]
			s.Expire("a")
			w.failInTurn(http.MethodPut, refusal)
			wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		})
	}
}

// Concurrent releases of one hold return by their deadlines during an outage.
func TestRelease_ConcurrentDuringOutage(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		h := acquireEach(t, c, []string{"a"})[0]
		w.fail(outages["silent"])
		first := background(func() error { return h.Release(within(t, 5*time.Second)) })
		synctest.Wait()
		wantUnavailable(t, time.Second, h.Release)
		advance(5 * time.Second)
		w.fail(nil)
		advance(time.Minute)
		if len(first) == 0 {
			t.Error("the first release has not returned")
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// A burst of slow releases delays no renewal, and is not reported as an outage.
func TestRelease_Burst(t *testing.T) {
	simulate(t, "session", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s, lock.Sessions("sessions"))
		names := createLocks(s, "l", 801)
		holds := acquireEach(t, c, names)
		advance(20 * time.Second)
		w.delay(2500 * time.Millisecond)
		errs := concurrently(holds[1:], func(h *lock.Hold) error { return h.Release(t.Context()) })
		advance(time.Minute)
		fixture.Must(t, causeOf(holds[0]))
		wantBusy(t, errs)
		for _, name := range names[1:] {
			if s.Held(name) {
				t.Fatalf("%s was never released", name)
			}
		}
	})
}

// A canceled request gives up its grant ahead of the client's other requests.
func TestWithdrawal_DuringBurst(t *testing.T) {
	simulate(t, "queued", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		s.Hold("a")
		w.delay(300 * time.Millisecond)
		background(func() error { return c.Do(t.Context(), "a", nothing, lock.Wait(3*time.Second)) })
		advance(2 * time.Second)
		names := createLocks(s, "l", 1000)
		go concurrently(names, func(name string) error { return c.Do(t.Context(), name, nothing) })
		advance(2 * time.Second)
		if len(s.Status("a").Queue) > 0 {
			t.Error("the canceled request is still queued")
		}
	})
}

// A release with a context that the release itself cancels is retried like any other, within its deadline.
func TestRelease_UsingHoldContext(t *testing.T) {
	for name, complete := range map[string]func(*testing.T, *lock.Client, func()) error{
		"of the hold": func(t *testing.T, c *lock.Client, throttle func()) error {
			h, err := c.Acquire(t.Context(), "a", lock.Once("work"))
			throttle()
			return errors.Join(err, h.Complete(h.Context()))
		},
		"of the callback": func(t *testing.T, c *lock.Client, throttle func()) error {
			return c.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error { throttle(); return h.Complete(ctx) }, lock.Once("work"))
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
			c, w := wiredClient(t, s, lock.Sessions("sessions"))
			fixture.Must(t, complete(t, c, func() {
				advance(20 * time.Second) // long enough to join the session
				w.fail(respond(http.StatusTooManyRequests, 1))
				time.AfterFunc(1500*time.Millisecond, func() { w.fail(nil) })
			}))
			wantRecorded(t, s, true)
		})
	}
	simulate(t, "with a deadline", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		h, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		w.fail(outages["silent"])
		ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		if err = h.Release(ctx); errors.Is(err, lock.ErrNotHeld) || time.Since(began) != 2500*time.Millisecond {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

// Releasing a hold that was lost reports that, even if the lock still stores it.
func TestRelease_ExpiredHoldStillInStatus(t *testing.T) {
	eachOutage(t, func(t *testing.T, s *locktest.Server, holder holder, board *switchboard) {
		h, err := holder.acquire(t.Context())
		fixture.Must(t, err)
		board.down.Store(true)
		<-h.Context().Done()
		board.down.Store(false)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		advance(time.Second)
		if s.Held("a") {
			t.Error("the lock is still held")
		}
	})
}

// A request that times out leaves the lock free, even if one of its writes has had no response.
func TestWithdrawal_AbortedWrite(t *testing.T) {
	simulate(t, "grant is never stored", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, hangUntilAborted)
		wantIs(t, c.Do(t.Context(), "a", nothing, lock.Wait(time.Second), lock.Lease(time.Hour)), context.DeadlineExceeded)
		fixture.Must(t, c.Close(within(t, 5*time.Second)))
		if s.Held("a") {
			t.Error("the lock is held")
		}
	})
	simulate(t, "claim for a new key is stored late", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		claim := make(chan []byte, 1)
		w.failInTurn(http.MethodPost, func(req *http.Request) (*http.Response, error) {
			body, err := io.ReadAll(req.Body)
			fixture.Must(t, err)
			claim <- body
			return hangUntilAborted(req)
		})
		wantIs(t, c.Do(t.Context(), "a.1", nothing, lock.Wait(time.Second), lock.Lease(time.Hour)), context.DeadlineExceeded)
		advance(time.Second)
		if code, response := callServer(t, s, http.MethodPost, "lockclaims", <-claim); code >= http.StatusBadRequest {
			t.Fatalf("storing the claim: %s", response)
		}
		fixture.Must(t, s.Client().Do(t.Context(), "a.1", nothing, lock.Wait(30*time.Second)))
	})
}
