package locktest_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// An overloaded mutex finishes most of its capacity of 11 sections per second although its callers hang up, also before
// their timeout. It also serves a caller that stays.
func TestHangUp_MutexKeepsServing(t *testing.T) {
	for name, opts := range map[string][]lock.Option{"no timeout": nil, "long timeout": {lock.Wait(30 * time.Second)}} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			w := &load.Workload{
				Clients: newSale(t, s, "mutex", 3).clients(), Lock: "a", Permits: 1, Options: opts, MinWork: saleWork,
				Timeout: saleTimeout, GiveUp: load.HangUp, WarmUp: 6 * time.Second, Period: 8 * time.Second,
			}
			patient := background(func() error {
				advance(w.WarmUp)
				return w.Clients[0].Do(canceledAfter(t, w.Period), "a", nothing)
			})
			r := w.Arrive(t.Context(), 30)
			fixture.Must(t, r.Err)
			fixture.Must(t, <-patient)
			if r.PerSecond < 8 {
				t.Errorf("%.1f sections finished per second", r.PerSecond)
			}
		})
	}
}

// If requests arrive at even intervals, an overloaded mutex can grant each one just before its caller hangs up. No wait
// is then canceled, so only a timeout that leaves time for the work keeps the mutex near its 17 sections per second.
func TestHangUp_TimeoutLeavesTimeForWork(t *testing.T) {
	const warmUp, period, interval = 10 * time.Second, 4 * time.Second, 40 * time.Millisecond
	simulate(t, "even intervals", func(t *testing.T, s *locktest.Server) {
		clients := fastWrites.newSale(t, s, "mutex", 3).clients()
		began := time.Now()
		var finished atomic.Int64
		work := func(ctx context.Context, _ *lock.Hold) error {
			if faults.Pause(ctx, saleWork) && time.Since(began) > warmUp {
				finished.Add(1)
			}
			return nil
		}
		var calls sync.WaitGroup
		defer calls.Wait()
		for i := 0; time.Since(began) < warmUp+period; i++ {
			ctx := canceledAfter(t, saleTimeout)
			calls.Go(func() {
				err := clients[i%len(clients)].Do(ctx, "a", work, lock.Wait(saleTimeout*3/4))
				timedOut := errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrBusy)
				if err != nil && !timedOut {
					t.Errorf("request %d: %v", i, err)
				}
				if ctx.Err() != nil {
					t.Errorf("request %d lasted until its caller hung up", i)
				}
			})
			advance(interval)
		}
		if perSecond := float64(finished.Load()) / period.Seconds(); perSecond < 12 {
			t.Errorf("%.1f sections finished per second", perSecond)
		}
	})
}

// While nobody gives up, a mutex counts all its waiters and serves them in order, whatever was canceled earlier.
func TestHangUp_LaterRequestsKeepOrder(t *testing.T) {
	const requests = 60
	for name, c := range map[string]struct {
		canceled int
		interval time.Duration
	}{
		"no cancellation":    {},
		"one errgroup":       {canceled: 20},
		"throughout a pause": {canceled: 20, interval: time.Second},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			client, resume := s.Client(), s.Pause("a")
			every(c.interval, c.canceled, func() error { return client.Do(canceledAfter(t, 20*time.Second), "a", nothing) })
			served := make(chan int, requests)
			for i := range requests {
				background(func() error {
					return client.Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
						served <- i
						return nil
					})
				})
				advance(10 * time.Millisecond)
			}
			advance(4 * time.Second)
			if n := s.Status("a").Waiting; n != requests {
				t.Errorf("status.waiting is %d", n)
			}
			resume()
			var order []int
			for range requests {
				order = append(order, <-served)
			}
			if !slices.IsSorted(order) {
				t.Errorf("the order was %v", order)
			}
		})
	}
}
