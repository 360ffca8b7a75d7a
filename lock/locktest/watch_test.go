package locktest_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A waiter is granted the lock although its watches keep failing.
func TestWatch_Fails(t *testing.T) {
	for name, failure := range map[string]network{"with an error event": watchExpired, "at its start": respond(http.StatusInternalServerError, 0)} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, bystanders)
			holds := acquireEach(t, s.Client(), slices.Repeat([]string{"a"}, bystanders))
			c, w := wiredClient(t, s)
			w.failWatches(failure)
			request := startWaiter(t.Context(), c, "a")
			fixture.Must(t, holds[0].Release(t.Context()))
			request.granted(t)
		})
	}
}

// A holder releases while a waiter of the same client is still opening its watch.
func TestWatch_ReleaseWhileItOpens(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		h := acquireEach(t, c, []string{"a"})[0]
		w.failWatches(servedSlowly(s, 2*time.Second))
		next := startWaiter(t.Context(), c, "a")
		fixture.Must(t, h.Release(t.Context()))
		next.granted(t)
	})
}

// An observer that falls behind catches up with the last holder.
func TestWatch_SlowObserver(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		var last *lock.Hold
		for holders, err := range s.Client().Observe(within(t, time.Minute), "a") {
			fixture.Must(t, err)
			if last == nil {
				c := s.Client()
				for range 20 {
					fixture.Must(t, c.Do(t.Context(), "a", workFor(time.Millisecond)))
				}
				last = s.Hold("a")
			}
			if len(holders) == 1 && holders[0].Token == last.Token() {
				return
			}
		}
		t.Error("the observer has not seen the last holder")
	})
}

// Waiters that share a watch of all locks do not mistake another lock for their own.
func TestWatch_AllLocks(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		names := createLocks(s, "lock-", transport.MaxWatches+2)
		other, c := s.Client(), s.Client()
		restart := s.StopController() // so that the last change is that of another lock
		long := lock.Lease(time.Hour)
		for _, name := range names {
			startWaiter(t.Context(), other, name, long).granted(t)
		}
		for _, name := range names {
			fixture.Must(t, other.Do(t.Context(), "b", nothing))
			synctest.Wait()
			startWaiter(t.Context(), c, name, lock.Shared(), long)
		}
		last := names[len(names)-1]
		wantIs(t, c.TryDo(t.Context(), last, nothing), lock.ErrHeld)
		fixture.Must(t, other.Do(t.Context(), "b", nothing))
		synctest.Wait()
		wantIs(t, c.TryDo(t.Context(), last, nothing), lock.ErrHeld)
		key := startWaiter(t.Context(), c, "a.1") // it has no watch
		restart()
		key.granted(t)
	})
}

// A client whose role names its locks can wait for any number of them.
func TestWatch_OnlyNamedLocksAllowed(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		names := createLocks(s, "lock-", transport.MaxWatches+1)
		holds := acquireEach(t, s.Client(), names)
		c, w := wiredClient(t, s)
		w.delay(100 * time.Millisecond)
		w.failIf(func(req *http.Request) network {
			if isWatch(req) && !strings.Contains(req.URL.Query().Get("fieldSelector"), "metadata.name") {
				return deniedByRBAC
			}
			return nil
		})
		var last *waiter
		for _, name := range names {
			last = startWaiter(t.Context(), c, name, lock.Lease(time.Hour))
		}
		fixture.Must(t, holds[len(holds)-1].Release(t.Context()))
		last.granted(t)
	})
}

// A waiter with a long lease rarely polls. It replaces a watch that has failed, so that it does not leave its grant unused.
func TestWatch_ReplacedAfterFailure(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(watchExpired)
		request := startWaiter(t.Context(), c, "a", lock.Lease(time.Hour))
		w.fail(nil)
		advance(time.Minute)
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
}
