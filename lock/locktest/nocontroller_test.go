package locktest_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// freeWithDeadWaiter stops the controller, and leaves the lock a free with one waiter whose process has died.
func freeWithDeadWaiter(t *testing.T, s *locktest.Server, waiting int32) {
	t.Helper()
	s.Hold("a", lock.Lease(time.Hour))
	dead := s.Client()
	startWaiter(t.Context(), dead, "a")
	s.Partition(dead)
	s.StopController()
	editStatus(t, s, func(status *v1alpha1.DistLockStatus) {
		status.Holders = nil
		status.Waiting = waiting
	})
}

// Without the controller, a waiter grants the lock to the dead waiter ahead of it, and later expires that hold.
func TestNoController_DeadWaiterAhead(t *testing.T) {
	for name, c := range map[string]struct {
		waiting   int32
		losesRace bool
	}{
		"alone":                             {waiting: 1},
		"with more than the stored waiters": {waiting: 5},
		"another waiter grants it first":    {waiting: 1, losesRace: true},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			freeWithDeadWaiter(t, s, c.waiting)
			client, w := wiredClient(t, s)
			if c.losesRace {
				w.failInTurn(http.MethodPut, servedThen(s, respond(http.StatusConflict, 0)))
			}
			startWaiter(t.Context(), client, "a").granted(t)
		})
	}
}

// A client that has last seen the lock free does not take the grant of a waiter for its own.
func TestNoController_CachedLockHasGainedWaiter(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
		freeWithDeadWaiter(t, s, 1)
		wantIs(t, c.TryDo(t.Context(), "a", nothing), lock.ErrHeld)
	})
}

// A Shared waiter that may not grant the lock to the waiter ahead of it stays in the queue.
func TestNoController_PolicyDeniesHandover(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a", lock.Lease(time.Hour))
		writer := startWaiter(t.Context(), s.Client(), "a", lock.Lease(time.Hour)) // it polls rarely
		c, w := wiredClient(t, s)
		w.failMethod(http.MethodPut, deniedByPolicy)
		reader := startWaiter(t.Context(), c, "a", lock.Shared())
		restart := s.StopController()
		editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Holders = nil })
		advance(10 * time.Second)
		restart()
		fixture.Must(t, writer.granted(t).Release(t.Context()))
		reader.granted(t)
	})
}

// crashWithClaim lets a waiter grant itself the lock a without the controller, and then partitions it. It returns its claim.
func crashWithClaim(t *testing.T, s *locktest.Server, opts ...lock.Option) (claim string) {
	t.Helper()
	c, w := wiredClient(t, s)
	w.failIf(func(req *http.Request) network {
		if req.Method == http.MethodPost {
			claim = claimIn(req).Name
		}
		return nil
	})
	blocker := s.Hold("a", lock.Permits(3-len(s.Status("a").Holders)))
	request := startWaiter(t.Context(), c, "a", opts...)
	fixture.Must(t, blocker.Release(t.Context()))
	request.granted(t)
	w.fail(outages["refused"])
	return claim
}

// A client that expires a dead holder also deletes its claim, which would otherwise be granted the lock again.
func TestNoController_ExpiryDeletesClaim(t *testing.T) {
	for name, c := range map[string]struct {
		leases  []time.Duration // of the dead holders
		wait    time.Duration   // between the client's first look and its request
		slowFor time.Duration   // if not zero, its first write conflicts after this time
	}{
		"on a cached version":        {leases: []time.Duration{15 * time.Second}, wait: 20 * time.Second},
		"due during a conflict":      {leases: []time.Duration{15 * time.Second}, wait: 12 * time.Second, slowFor: 8 * time.Second},
		"another one is due by then": {leases: []time.Duration{25 * time.Second, 15 * time.Second}, wait: 22 * time.Second, slowFor: 8 * time.Second},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, 3)
			s.StopController()
			var claims []string
			for _, lease := range c.leases {
				claims = append(claims, crashWithClaim(t, s, lock.Lease(lease)))
			}
			client, w := wiredClient(t, s)
			_, err := client.Holders(t.Context(), "a")
			fixture.Must(t, err)
			advance(c.wait)
			if c.slowFor > 0 {
				w.failInTurn(http.MethodPut, after(c.slowFor, respond(http.StatusConflict, 0)))
			}
			_, err = client.TryAcquire(t.Context(), "a")
			fixture.Must(t, err)
			if code, _ := callServer(t, s, http.MethodGet, "lockclaims/"+claims[0], nil); code != http.StatusNotFound {
				t.Errorf("the dead holder's claim still exists; the holders are %v", s.Status("a").Holders)
			}
		})
	}
}

// A try-lock for a new key gives up, instead of waiting for the controller's return.
func TestNoController_TryLockOfNewKey(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.StopController()
		ctx := within(t, time.Minute)
		wantIs(t, s.Client().TryDo(ctx, "a.1", nothing), lock.ErrNotMade)
		fixture.Must(t, ctx.Err())
	})
}

// Without the controller, a client cannot see other waiters. Its endless turns still leave the lock free at times.
func TestNoController_LocalTurnsLetOthersIn(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.StopController()
		c, other := s.Client(), s.Client()
		ctx := within(t, time.Minute)
		for range 3 {
			go func() {
				for ctx.Err() == nil {
					_ = c.Do(ctx, "a", workFor(310*time.Millisecond), inTurns)
				}
			}()
		}
		advance(time.Second)
		for ctx.Err() == nil && other.TryDo(ctx, "a", nothing) != nil {
			advance(200 * time.Millisecond)
		}
		fixture.Must(t, ctx.Err())
		advance(time.Minute)
	})
}
