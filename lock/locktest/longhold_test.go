package locktest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// One long hold is no overload. A request that outlasts it is served, in its order.
func TestLongHold_QueueServesLaterRequests(t *testing.T) {
	const spacing = 120 * time.Millisecond // 70% of the capacity
	for _, kind := range []string{"mutex", "semaphore"} {
		for _, hold := range []time.Duration{1500 * time.Millisecond, 3 * time.Second, 8 * time.Second} {
			simulate(t, fmt.Sprint(kind, "/", hold), func(t *testing.T, s *locktest.Server) {
				l := newSale(t, s, kind, 3)
				// A stalled write after the release would rightly time out the requests that have little time left.
				s.SetLatency(locktest.Latency{Lag: 2 * time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }})
				for client := range l.holders {
					l.call(client)
				}
				held, err := s.Client().Acquire(t.Context(), "a", lock.Exclusive())
				fixture.Must(t, err)
				released := background(func() error {
					advance(hold)
					return held.Release(t.Context())
				})
				served := make([]time.Time, (hold+2*saleTimeout)/spacing)
				for i := range served {
					l.calls.Go(func() {
						if l.call(i, lock.Wait(saleTimeout)) {
							served[i] = time.Now()
						}
					})
					advance(spacing)
				}
				l.calls.Wait()
				fixture.Must(t, <-released)

				const resolution = int(time.Second/spacing) + 1
				firstInTime := max(int((hold-saleTimeout)/spacing)+3, 0)
				for i := firstInTime; i < len(served); i++ {
					arrival := time.Duration(i) * spacing
					if served[i].IsZero() {
						t.Errorf("the request at %s timed out", arrival)
					} else if i >= resolution && served[i].Before(served[i-resolution]) {
						t.Errorf("the request at %s passed one that was a second older", arrival)
					}
				}
			})
		}
	}
}

// A client with very short holds does not flood the queue while another holder keeps the lock.
func TestLongHold_BoundsClaims(t *testing.T) {
	for name, c := range map[string]struct {
		callsPerSecond  float64
		after           time.Duration
		claimsPerSecond int64 // at most
	}{
		"burst":     {callsPerSecond: 100, claimsPerSecond: 20},
		"long hold": {callsPerSecond: 12, after: 15 * time.Second, claimsPerSecond: 4},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			const seconds = 6
			l := newSale(t, s, "mutex", 3)
			l.work = 0
			for client := range l.holders {
				l.call(client)
			}
			s.Hold("a")
			l.arrive(c.callsPerSecond, c.after)
			l.claims.Store(0)
			l.arrive(c.callsPerSecond, seconds*time.Second)
			if claims := l.claims.Load(); claims > seconds*c.claimsPerSecond {
				t.Errorf("%d claims in %d seconds, want at most %d per second", claims, seconds, c.claimsPerSecond)
			}
			l.calls.Wait()
		})
	}
}
