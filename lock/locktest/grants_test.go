package locktest_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// wantStopsFirst fails if a holder with the default lease would work until others may expire its grant.
func wantStopsFirst(t *testing.T, h anyHold, granted time.Time) {
	t.Helper()
	if valid := h.ValidUntil().Sub(granted); valid >= v1alpha1.DefaultLeaseSeconds*time.Second {
		t.Errorf("the hold is valid for %s after its grant", valid)
	}
}

// A holder counts its lease from before the grant, however it learns of that.
func TestGrant_LeaseCountsFromBeforeIt(t *testing.T) {
	simulate(t, "another call reads the grant first", func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(laggingWatch(s, time.Now().Add(3500*time.Millisecond)))
		request := startWaiter(t.Context(), c, "a")
		fixture.Must(t, h.Release(t.Context()))
		granted := time.Now()
		advance(2 * time.Second)
		_, err := c.Holders(t.Context(), "a")
		fixture.Must(t, err)
		wantStopsFirst(t, request.granted(t), granted)
	})
	simulate(t, "its write conflicts with the grant", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, servedThen(s, after(3*time.Second, respond(http.StatusConflict, 0))))
		granted := time.Now()
		wantStopsFirst(t, startWaiter(t.Context(), c, "a").granted(t), granted)
	})
}

// A waiter does not start with a grant that is known to have ended, or that was revoked.
func TestGrant_EndedBeforeWatchDeliversIt(t *testing.T) {
	for name, end := range map[string]func(*locktest.Server, string){"expired": (*locktest.Server).Expire, "revoked": (*locktest.Server).Revoke} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			h := s.Hold("a")
			c, w := wiredClient(t, s)
			lag := map[string]time.Duration{"expired": 3 * time.Second, "revoked": 10 * time.Second}[name] // a poll finds the revoked hold
			w.failWatches(laggingWatch(s, time.Now().Add(lag)))
			request := startWaiter(t.Context(), c, "a")
			fixture.Must(t, h.Release(t.Context()))
			end(s, "a")
			_, err := c.Holders(t.Context(), "a")
			fixture.Must(t, err)
			fixture.Must(t, request.granted(t).Check(t.Context()))
		})
	}
}

// A failed request leaves the lock free, even if a grant to it is stored.
func TestGrant_FailedRequestFreesLock(t *testing.T) {
	simulate(t, "the first renewal is rejected", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, servedSlowly(s, 8*time.Second), respond(http.StatusBadRequest, 0))
		if _, err := c.Acquire(t.Context(), "a"); err == nil || s.Held("a") {
			t.Errorf("got the error %v and the holders %v", err, s.Status("a").Holders)
		}
	})
	simulate(t, "its write has had no response", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, outages["silent"])
		wantIs(t, c.Do(t.Context(), "a", nothing, lock.Wait(time.Second)), context.DeadlineExceeded)
		advance(2 * time.Second)
		fixture.Must(t, s.Client().TryDo(t.Context(), "a", nothing))
	})
	simulate(t, "its claim is stored seconds later", func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPost, func(req *http.Request) (*http.Response, error) {
			body, err := io.ReadAll(req.Body)
			if err != nil {
				return nil, err
			}
			time.AfterFunc(10*time.Second, func() { callServer(t, s, http.MethodPost, "lockclaims", body) })
			return outages["silent"](req)
		})
		wantIs(t, c.Do(t.Context(), "a", nothing, lock.Wait(time.Second)), context.DeadlineExceeded)
		fixture.Must(t, h.Release(t.Context()))
		advance(15 * time.Second)
		fixture.Must(t, s.Client().TryDo(t.Context(), "a", nothing))
	})
	simulate(t, "the response to the claim's deletion is lost", func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(laggingWatch(s, time.Now().Add(time.Hour)))
		request := startWaiter(t.Context(), c, "a", lock.Wait(2*time.Second))
		w.failInTurn(http.MethodDelete, servedThen(s, outages["reset"]))
		fixture.Must(t, h.Release(t.Context()))
		wantIs(t, request.result(t), context.DeadlineExceeded)
		advance(2 * time.Second)
		if s.Held("a") {
			t.Error("the lock is still held")
		}
	})
}

// A write that releases one caller's hold and grants the next is stored after its connection has failed. No hold is left
// without a caller.
func TestGrant_DelayedWriteWithRelease(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.delay(time.Millisecond)
		storeLate := func(req *http.Request) (*http.Response, error) {
			body, err := io.ReadAll(req.Body)
			if err != nil {
				return nil, err
			}
			w.failMethod(http.MethodPut, outages["refused"])
			restart := s.StopController() // its writes would make this one conflict
			time.AfterFunc(2*time.Second, func() {
				defer restart()
				callServer(t, s, http.MethodPut, "distlocks/a/status", body)
				w.fail(nil)
			})
			return outages["reset"](req)
		}
		time.AfterFunc(500*time.Millisecond, func() { w.failInTurn(http.MethodPut, storeLate) })
		wantNoErrors(t, concurrently(make([]int, 2), func(int) (err error) {
			for i := 0; i < 20 && err == nil; i++ {
				err = c.Do(t.Context(), "a", workFor(20*time.Millisecond), lock.Wait(10*time.Second))
			}
			return err
		}))
	})
}

// A request that expects its own client's release still joins the queue if that hold turns out to be long.
func TestGrant_StandbyBehindLongHold(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		wantNoErrors(t, concurrently(make([]int, 10), func(int) error { return c.Do(t.Context(), "a", workFor(10*time.Millisecond)) }))
		h := acquireEach(t, c, []string{"a"})[0]
		first := startWaiter(t.Context(), c, "a")
		advance(time.Second)
		startWaiter(t.Context(), s.Client(), "a")
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
}

// Run-once work and local turns exclude all other holders, even of a semaphore.
func TestGrant_OptionsThatImplyExclusive(t *testing.T) {
	for name, option := range map[string]lock.Option{"run-once": lock.Once("invoice"), "local turns": lock.LocalTurns(time.Second)} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(2)), Remember: 5})
			startWaiter(t.Context(), s.Client(), "a", option).granted(t)
			wantIs(t, s.Client().TryDo(t.Context(), "a", nothing), lock.ErrHeld)
		})
	}
}

// A later grant to the same owner does not continue a hold, because others can have held the lock in between.
func TestCheck_OwnerGrantedAgain(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		grantAgain(t, s)
		wantIs(t, h.Check(t.Context()), lock.ErrLost)
	})
}
