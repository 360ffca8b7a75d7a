package locktest_test

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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

// A request that acquires the lock while it waits outside the queue gets that hold, and does not wait for itself.
func TestOutside_GrantedWhileCountIsHigh(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		s.StopController()
		editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Waiting = 100 })
		request := startWaiter(t.Context(), s.Client(), "a", lock.Wait(3*time.Second))
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
}

// A request that has waited outside the queue of a busy lock is served once the queue is short.
func TestOutside_BusyLockWithRoom(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		restart := s.StopController()
		editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Waiting = 100 })
		_, err := u.Holders(t.Context(), "a")
		fixture.Must(t, err)
		request := startWaiter(t.Context(), u.Client, "a", lock.Wait(4500*time.Millisecond))
		advance(1700 * time.Millisecond)
		editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Waiting = 0 })
		restart()
		request.granted(t)
	})
}
