package locktest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// hangUntilAborted is a network that neither serves a request nor responds to it.
func hangUntilAborted(req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, context.Cause(req.Context())
}

// occupyWatches makes a client wait for as many locks as it can watch separately.
func occupyWatches(t *testing.T, s *locktest.Server, c *lock.Client) {
	for _, name := range createLocks(s, "watched-", transport.MaxWatches) {
		s.Hold(name, lock.Lease(time.Hour))
		background(func() error { return c.Do(t.Context(), name, nothing, lock.Lease(time.Hour)) })
	}
	advance(time.Second)
}

// A multi-lock waiter that loses its permissions fails, instead of blocking its caller.
func TestAcquireAll_PermissionsRemovedDuringWait(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		c, w := wiredClient(t, s)
		request := &waiter{done: background(func() error { return c.DoAll(t.Context(), []string{"a", "b"}, nothing) })}
		advance(time.Second)
		w.fail(deniedByRBAC)
		s.Outage()() // ends the watch
		if request.result(t) == nil {
			t.Error("the request was granted")
		}
	})
}

// A multi-lock request starts over if one of its keys is deleted before it has seen its hold.
func TestAcquireAll_KeyDeletedBeforeItIsSeen(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		deleteKey := sync.OnceFunc(func() { s.Delete("b.1") })
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if readsClaim(req) {
				defer deleteKey()
			}
			return next.RoundTrip(req)
		})
		fixture.Must(t, c.DoAll(t.Context(), []string{"a", "b.1"}, nothing, lock.Wait(time.Minute)))
	})
}

// A request for too many locks is invalid, whatever the API server would say.
func TestAcquireAll_MoreLocksThanAllowed(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		names := createLocks(s, "many-", protocol.MaxLocks+1)
		s.Outage()
		wantIs(t, s.Client().DoAll(t.Context(), names, nothing, lock.Wait(time.Second)), lock.ErrInvalid)
	})
}

// A short timeout is enough for a free lock, even if no controller corrects its count of waiters.
func TestShortTimeout_OutdatedCountOfWaiters(t *testing.T) {
	for name, held := range map[string]time.Duration{"free": 0, "about to be free": 20 * time.Millisecond} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.StopController()
			if held > 0 {
				h := s.Hold("a")
				time.AfterFunc(held, func() { _ = h.Release(t.Context()) })
			}
			editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Waiting = 100 })
			c := s.Client()
			_, err := c.Holders(t.Context(), "a")
			fixture.Must(t, err)
			fixture.Must(t, c.Do(t.Context(), "a", nothing, lock.Wait(200*time.Millisecond)))
		})
	}
}

// A request that expects a release by its own client joins the queue in time for another client's.
func TestShortTimeout_OtherClientReleases(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		withPermits(s, 2)
		other, c := s.Hold("a"), s.Client()
		for range 5 {
			fixture.Must(t, c.Do(t.Context(), "a", workFor(10*time.Millisecond)))
		}
		acquireEach(t, c, []string{"a"})
		time.AfterFunc(200*time.Millisecond, func() { _ = other.Release(t.Context()) })
		fixture.Must(t, c.Do(t.Context(), "a", nothing, lock.Wait(400*time.Millisecond)))
	})
}

// A client that waits for many locks still serves further requests within their timeouts.
func TestShortTimeout_AllWatchesInUse(t *testing.T) {
	simulate(t, "held lock", func(t *testing.T, s *locktest.Server) {
		h, c := s.Hold("a"), s.Client()
		occupyWatches(t, s, c)
		request := startWaiter(t.Context(), c, "a", lock.Wait(2*time.Second))
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
	simulate(t, "new keys", func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		occupyWatches(t, s, c)
		keys := make([]string, 100)
		for i := range keys {
			keys[i] = fmt.Sprint("b.", i)
		}
		wantNoErrors(t, concurrently(keys, func(key string) error { return c.Do(t.Context(), key, nothing, lock.Wait(2*time.Second)) }))
	})
}

// Recorded work is skipped without a wait, during which the holder's record could replace its own.
func TestRunOnce_RecordedWhileLockIsHeld(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
		fixture.Must(t, s.Client().Do(t.Context(), "a", nothing, lock.Once("first")))
		h := s.Hold("a", lock.Once("second"))
		request := startWaiter(t.Context(), s.Client(), "a", lock.Once("first"))
		fixture.Must(t, h.Complete(t.Context()))
		wantIs(t, request.result(t), lock.ErrAlreadyDone)
	})
}

// A callback that has completed its work succeeds, even if later work replaces the record before it returns.
func TestRunOnce_RecordReplacedAfterComplete(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
		c := s.Client()
		fixture.Must(t, c.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error {
			fixture.Must(t, h.Complete(ctx))
			return c.Do(t.Context(), "a", nothing, lock.Once("second")) //nolint:contextcheck // ctx has ended with the hold
		}, lock.Once("first")))
	})
}

// A holder can reenter its own hold during an outage.
func TestReentrant_DuringOutage(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		fixture.Must(t, c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
			defer s.Outage()()
			return c.Do(ctx, "a", nothing, lock.Reentrant())
		}))
	})
}

// A try-lock returns, even if it cannot learn whether it was granted.
func TestTryDo_NeverBlocks(t *testing.T) {
	simulate(t, "outage after a write", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, func(req *http.Request) (*http.Response, error) {
			w.fail(outages["reset"])
			return outages["reset"](req)
		})
		request := &waiter{done: background(func() error { return c.TryDo(t.Context(), "a", nothing) })}
		wantIs(t, request.result(t), lock.ErrUnavailable)
	})
	simulate(t, "each claim is deleted", func(t *testing.T, s *locktest.Server) {
		s.StopController()
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPost {
				defer deleteClaim(t, s, claimIn(req).Name)
			}
			return next.RoundTrip(req)
		})
		request := &waiter{done: background(func() error { return c.TryDo(t.Context(), "a.1", nothing) })}
		wantIs(t, request.result(t), lock.ErrUnavailable)
	})
}

// A client that may not write the lock is told so, instead of working under a hold that it cannot renew or release.
func TestTryDo_WritesAreForbidden(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failMethod(http.MethodPut, deniedByRBAC)
		if c.TryDo(t.Context(), "a", nothing) == nil {
			t.Error("the request was granted")
		}
	})
}

// A request that has not read the lock starts over if its grant expires before the response arrives.
func TestAcquire_CachedGrantExpiresInTransit(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
		w.failInTurn(http.MethodPut, servedSlowly(s, 8*time.Second))
		h := startWaiter(t.Context(), c, "a", lock.Lease(3*time.Second)).granted(t)
		fixture.Must(t, h.Check(t.Context()))
	})
}

// A waiter that a policy keeps from granting itself the lock waits for the controller to return.
func TestWait_PolicyLeavesGrantToController(t *testing.T) {
	for name, acquire := range map[string]func(context.Context, *lock.Client) (*lock.Hold, error){
		"waiter": func(ctx context.Context, c *lock.Client) (*lock.Hold, error) { return c.Acquire(ctx, "a.1") },
		"Shared try-lock of a new key": func(ctx context.Context, c *lock.Client) (*lock.Hold, error) {
			return c.TryAcquire(ctx, "a.1", lock.Shared())
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			restart := s.StopController()
			c, w := wiredClient(t, s)
			w.failMethod(http.MethodPut, deniedByPolicy)
			result := background(func() error {
				_, err := acquire(t.Context(), c)
				return err
			})
			advance(50 * time.Millisecond)
			s.Apply("a.1", v1alpha1.DistLockSpec{})
			advance(8 * time.Second)
			restart()
			fixture.Must(t, <-result)
		})
	}
}

// A waiter uses its grant at once, although the client's other requests have a backlog that outlasts the lease.
func TestWait_GrantDuringBacklog(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		request := startWaiter(t.Context(), c, "a")
		w.failIf(func(req *http.Request) network {
			if strings.Contains(req.URL.Path, "/other-") {
				return servedSlowly(s, 8*time.Second)
			}
			return nil
		})
		var backlog sync.WaitGroup
		defer backlog.Wait()
		for _, name := range createLocks(s, "other-", 3*transport.MaxRequests) {
			backlog.Go(func() { _, _ = c.Holders(t.Context(), name) })
		}
		advance(6 * time.Second)
		fixture.Must(t, h.Release(t.Context()))
		released := time.Now()
		request.granted(t)
		if unused := time.Since(released); unused > time.Second {
			t.Errorf("the lock was unused for %s", unused)
		}
	})
}

// After an outage of the controller, a client again lets the waiters beyond the stored queue go first.
func TestRefill_AwaitedAgainAfterOutage(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		observe := func() {
			_, err := c.Holders(t.Context(), "a")
			fixture.Must(t, err)
		}
		emptyStoredQueue := func() {
			editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Waiting = 1 })
		}
		restart := s.StopController()
		emptyStoredQueue()
		observe()
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
		restart()

		h := s.Hold("a")
		queued := startWaiter(t.Context(), s.Client(), "a")
		observe()
		fixture.Must(t, h.Release(t.Context()))
		holder := queued.granted(t)

		restart = s.StopController()
		first := startWaiter(t.Context(), s.Client(), "a")
		emptyStoredQueue()
		fixture.Must(t, holder.Release(t.Context()))
		observe()
		time.AfterFunc(100*time.Millisecond, restart)
		startWaiter(t.Context(), c, "a")
		first.granted(t)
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

// Requests for new keys that another client was granted do not hold up the requests for further keys.
func TestNewKeys_GrantedToAnotherClient(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		other, c := s.Client(), s.Client()
		for _, client := range []*lock.Client{other, c} {
			for i := range 4 { // a client's initial limit
				go func() { _, _ = client.Acquire(t.Context(), fmt.Sprint("b.", i)) }()
			}
			advance(10 * time.Millisecond)
		}
		restart()
		fixture.Must(t, c.Do(t.Context(), "b.further", nothing, lock.Wait(3*time.Second)))
	})
}

// A client's second request for a new key goes before a later one of another client.
func TestNewKeys_SecondRequestKeepsPosition(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		c := s.Client()
		first := background(func() error { return c.Do(t.Context(), "b.1", nothing) })
		advance(time.Second)
		second := startWaiter(t.Context(), c, "b.1")
		startWaiter(t.Context(), s.Client(), "b.1")
		restart()
		fixture.Must(t, <-first)
		second.granted(t)
	})
}

// A request does not pass an earlier one for a new key, even if the client has seen the key appear.
func TestNewKeys_KeyObservedMeanwhile(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		c := s.Client()
		for i := range 4 { // the client's initial limit
			startWaiter(t.Context(), c, fmt.Sprint("b.", i))
		}
		first := startWaiter(t.Context(), c, "b.late")
		s.Apply("b.late", v1alpha1.DistLockSpec{})
		_, err := c.Holders(t.Context(), "b.late")
		fixture.Must(t, err)
		startWaiter(t.Context(), c, "b.late")
		restart()
		first.granted(t)
	})
}

// The long queue of a deleted key does not keep a later request from having the key created again.
func TestNewKeys_DeletedKeyHadLongQueue(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h, other, c := s.Hold("b.1"), s.Client(), s.Client()
		for range 20 {
			background(func() error { return other.Do(t.Context(), "b.1", nothing) })
		}
		advance(time.Second)
		_, err := c.Holders(t.Context(), "b.1")
		fixture.Must(t, err)
		fixture.Must(t, h.Release(t.Context()))
		advance(30 * time.Second)
		s.Delete("b.1")
		fixture.Must(t, c.Do(t.Context(), "b.1", nothing, lock.Wait(2*time.Second)))
	})
}
