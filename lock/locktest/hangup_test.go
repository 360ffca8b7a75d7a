package locktest_test

import (
	"context"
	"slices"
	"testing"
	"time"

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
