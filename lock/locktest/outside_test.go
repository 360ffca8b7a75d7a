package locktest_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A long queue keeps no request out that it serves in time.
func TestOutside_LongQueueThatMoves(t *testing.T) {
	simulate(t, "twenty waiters", func(t *testing.T, s *locktest.Server) {
		l := fastWrites.newSale(t, s, "mutex", 21)
		l.loop(20, 10*time.Second)
		advance(2 * time.Second)
		for range 5 {
			if !l.call(20, lock.Wait(saleTimeout)) {
				t.Error("a request has timed out")
			}
		}
		l.calls.Wait()
	})
}

// Requests with more time or with priority are served while the others fail.
func TestOutside_OtherRequestsDuringOverload(t *testing.T) {
	for name, opts := range map[string][]lock.Option{
		"no timeout": nil, "long timeout": {lock.Wait(time.Minute)}, "priority": {lock.Wait(saleTimeout), lock.Ahead(time.Minute)},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			l := newSale(t, s, "mutex", 3)
			l.calls.Go(func() { l.arrive(100, 8*time.Second) })
			advance(5 * time.Second)
			began := time.Now()
			if !l.call(0, opts...) || time.Since(began) > saleTimeout {
				t.Errorf("not served within %s", saleTimeout)
			}
			l.calls.Wait()
		})
	}
}

// A request that has waited outside the queue joins it as of its arrival.
func TestOutside_KeepsArrivalOrder(t *testing.T) {
	simulate(t, "the crowd leaves", func(t *testing.T, s *locktest.Server) {
		held, crowd := s.Hold("a"), s.Client()
		for range 50 {
			ctx, leave := context.WithCancel(t.Context())
			time.AfterFunc(5*time.Second, leave)
			background(func() error { return crowd.Do(ctx, "a", nothing) })
		}
		order := make(chan string, 2)
		request := func(name string, opts ...lock.Option) {
			background(func() error {
				return s.Client().Do(t.Context(), "a", func(context.Context, *lock.Hold) error { order <- name; return nil }, opts...)
			})
		}
		advance(time.Second)
		request("earlier", lock.Wait(10*time.Second))
		advance(2 * time.Second)
		if waiting := s.Status("a").Waiting; waiting != 50 {
			t.Errorf("%d waiters, want only the crowd", waiting)
		}
		request("later")
		advance(5 * time.Second)
		fixture.Must(t, held.Release(t.Context()))
		if first := <-order; first != "earlier" {
			t.Error("the later request was served first")
		}
		<-order
	})
}

// A request outside the queue does not sleep through the rest of its timeout while the lock is free.
func TestOutside_FreeShortlyBeforeTimeout(t *testing.T) {
	simulate(t, "readers behind a writer", func(t *testing.T, s *locktest.Server) {
		writer := s.Hold("a")
		var readers []<-chan error
		for range 30 {
			readers = append(readers, background(func() error {
				return s.Client().Do(t.Context(), "a", nothing, lock.Shared(), lock.Wait(2*time.Second))
			}))
			advance(10 * time.Millisecond)
		}
		advance(1200 * time.Millisecond)
		fixture.Must(t, writer.Release(t.Context()))
		wantNoErrors(t, concurrently(readers, func(result <-chan error) error { return <-result }))
	})
}

// Of simultaneous callers, only one runs, whether or not the key exists.
func TestTryDo_SimultaneousCallers(t *testing.T) {
	simulate(t, "three clients", func(t *testing.T, s *locktest.Server) {
		l := newSale(t, s, "mutex", 3)
		for _, key := range []string{"new", "existing"} {
			errs := concurrently(l.holders, func(h holder) error {
				return h.clients[0].TryDo(t.Context(), "a.key", func(context.Context, *lock.Hold) error { advance(saleWork); return nil })
			})
			if len(errs) != 2 {
				t.Fatalf("%d callers ran on the %s key", 3-len(errs), key)
			}
			for _, err := range errs {
				wantIs(t, err, lock.ErrHeld)
			}
			advance(5 * time.Second)
		}
	})
}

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
