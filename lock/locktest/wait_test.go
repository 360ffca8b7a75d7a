package locktest_test

import (
	"context"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/locktest"
)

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

// A waiter whose claim is being deleted creates another one, even if a finalizer keeps the old one.
func TestWait_TerminatingClaim(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		first := startWaiter(t.Context(), c, "a")
		startWaiter(t.Context(), s.Client(), "a")
		name := queuedClaim(t, s, 0)
		_, stored := callServer(t, s, http.MethodDelete, "lockclaims/"+name, nil)
		terminating := strings.Replace(string(stored), `"metadata":{`, `"metadata":{"deletionTimestamp":"2000-01-01T00:00:00Z",`, 1)
		w.failIf(func(req *http.Request) network {
			if readsClaim(req) && path.Base(req.URL.Path) == name {
				return respondWith(http.StatusOK, terminating)
			}
			return nil
		})
		advance(2 * time.Minute)
		if waiting := len(s.Status("a").Queue); waiting != 2 {
			t.Errorf("the queue has %d waiters, want 2", waiting)
		}
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
}

// The garbage collector deletes a claim whose owner is a pod in another cluster. The client still gets into the queue.
func TestWait_PodInAnotherCluster(t *testing.T) {
	inPod(t, "worker-0")
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPost {
				if claim := claimIn(req); len(claim.OwnerReferences) > 0 {
					defer deleteClaim(t, s, claim.Name)
				}
			}
			return next.RoundTrip(req)
		})
		startWaiter(t.Context(), c, "a")
		advance(time.Minute)
		if len(s.Status("a").Queue) != 1 {
			t.Error("the request is not in the queue")
		}
	})
}

// A request whose direct write was lost joins the queue, once another client has acquired the lock.
func TestWait_QueuesAfterLostWrite(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, after(1500*time.Millisecond, outages["reset"]))
		first := startWaiter(t.Context(), c, "a")
		h := s.Hold("a")
		advance(2 * time.Second)
		startWaiter(t.Context(), s.Client(), "a")
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
}

// A waiter finds its grant although its watch is silent and the client's other requests use every slot.
func TestWait_SaturatedClientWithSilentWatch(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(laggingWatch(s, time.Now().Add(time.Hour)))
		request := startWaiter(t.Context(), c, "a")
		w.failMethod(http.MethodPatch, deniedByRBAC) // a renewal of its claim would reveal a missed grant
		w.delay(3 * time.Second)
		for _, name := range createLocks(s, "other-", transport.MaxRequests+5) {
			go func() {
				for t.Context().Err() == nil {
					_, _ = c.Holders(t.Context(), name)
				}
			}()
		}
		advance(10 * time.Second)
		fixture.Must(t, h.Release(t.Context()))
		advance(time.Minute)
		request.granted(t)
	})
}

// A waiter that finds the lock free leaves the grant to a slow controller, which knows the earlier waiters.
func TestWait_SlowControllerKeepsOrder(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		restart := s.StopController()
		first := startWaiter(t.Context(), s.Client(), "a", lock.Lease(time.Minute))
		startWaiter(t.Context(), s.Client(), "a", lock.Lease(3*time.Second)) // it polls sooner
		fixture.Must(t, h.Release(t.Context()))
		advance(990 * time.Millisecond)
		restart()
		first.granted(t)
	})
}

// A waiter from a pod in another cluster keeps its turn, although the garbage collector deletes its claim a second late.
func TestWait_PodInAnotherClusterKeepsOrder(t *testing.T) {
	inPod(t, "worker-0")
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		first := startWaiter(t.Context(), faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPost {
				if claim := claimIn(req); len(claim.OwnerReferences) > 0 {
					time.AfterFunc(time.Second, func() { deleteClaim(t, s, claim.Name) })
				}
			}
			return next.RoundTrip(req)
		}), "a")
		advance(2 * time.Second)
		startWaiter(t.Context(), s.Client(), "a")
		advance(3 * time.Second)
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
}
