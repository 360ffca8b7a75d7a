package locktest_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A request that loses every race for a free lock does not blame the API server.
func TestTimeout_OnlyConflicts(t *testing.T) {
	for _, kind := range []string{"mutex", "turn"} {
		simulate(t, kind, func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			w.delay(10 * time.Millisecond)
			w.failIf(func(req *http.Request) network {
				return map[string]network{http.MethodPut: respond(http.StatusConflict, 0)}[req.Method]
			})
			_, err := holder{kind: kind, clients: []*lock.Client{c}}.acquire(t.Context(), lock.Wait(10*time.Second))
			wantIs(t, err, lock.ErrBusy, lock.ErrUnavailable, context.DeadlineExceeded)
		})
	}
}

// The time that a request needs to withdraw its last write does not turn the conflicts before it into an outage.
func TestTimeout_WriteAfterConflicts(t *testing.T) {
	for _, kind := range []string{"mutex", "turn"} {
		simulate(t, kind, func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			silentFrom := time.Now().Add(100 * time.Millisecond)
			w.failIf(func(req *http.Request) network {
				switch {
				case req.Method != http.MethodPut:
					return nil
				case time.Now().Before(silentFrom):
					return respond(http.StatusConflict, 0)
				}
				return outages["silent"]
			})
			_, err := holder{kind: kind, clients: []*lock.Client{c}}.acquire(t.Context(), lock.Wait(1400*time.Millisecond))
			wantIs(t, err, lock.ErrBusy)
			w.fail(nil)
		})
	}
}

// Callers that time out at any point of a handover get ErrHeld or ErrBusy.
func TestTimeout_DuringHandover(t *testing.T) {
	for _, kind := range []string{"mutex", "turn"} {
		simulate(t, kind, func(t *testing.T, s *locktest.Server) {
			l := fastWrites.newSale(t, s, kind, 3) // a single slow write can outlast these timeouts
			for i := range 300 {
				l.calls.Go(func() { l.call(i, lock.Wait(60*time.Millisecond+l.upTo(200*time.Millisecond))) })
				advance(l.upTo(60 * time.Millisecond))
			}
			l.calls.Wait()
			if l.failed.Load() == 0 {
				t.Error("no call has timed out")
			}
		})
	}
}

// A quorum request that times out while members have yet to respond leaves no hold behind. With the race detector, this
// also covers the goroutine that handles the late responses.
func TestTimeout_DuringQuorumRound(t *testing.T) {
	const latency = 5 * time.Millisecond
	slow := func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		advance(latency)
		return next.RoundTrip(req)
	}
	for attempt := range 150 {
		timeout := time.Duration(2+attempt%3) * latency // it ends just as the responses arrive
		simulate(t, timeout.String(), func(t *testing.T, s *locktest.Server) {
			members := []*locktest.Server{s, locktest.New(t, "a"), locktest.New(t, "a")}
			var clients []*lock.Client
			for _, member := range members {
				clients = append(clients, faultyClient(t, member, slow))
			}
			quorum, err := lock.NewQuorum(clients...)
			fixture.Must(t, err)
			if h, err := quorum.Acquire(t.Context(), "a", lock.Wait(timeout)); err == nil {
				fixture.Must(t, h.Release(t.Context()))
			}
			advance(5 * time.Second)
			for i, member := range members {
				if holders := member.Status("a").Holders; len(holders) > 0 {
					t.Errorf("member %d is still held: %v", i, holders)
				}
			}
		})
	}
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

// occupyWatches makes a client wait for as many locks as it can watch separately.
func occupyWatches(t *testing.T, s *locktest.Server, c *lock.Client) {
	for _, name := range createLocks(s, "watched-", transport.MaxWatches) {
		s.Hold(name, lock.Lease(time.Hour))
		background(func() error { return c.Do(t.Context(), name, nothing, lock.Lease(time.Hour)) })
	}
	advance(time.Second)
}
