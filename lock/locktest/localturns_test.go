package locktest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// inTurns is a time slice that ends while startWaiter lets its second pass.
var inTurns = lock.LocalTurns(time.Second)

// A caller that gives up does not affect the client's other callers.
func TestLocalTurns_CallerGivesUp(t *testing.T) {
	simulate(t, "while the client is queued", func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c := s.Client()
		first := startWaiter(t.Context(), c, "a", inTurns)
		startWaiter(t.Context(), s.Client(), "a")
		wantIs(t, c.Do(t.Context(), "a", nothing, inTurns, lock.Wait(time.Second)), context.DeadlineExceeded)
		advance(time.Second)
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
	simulate(t, "while the client is outside a long queue", func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		other := s.Client()
		const others = 10
		for range others {
			startWaiter(t.Context(), other, "a")
		}
		c := s.Client()
		startWaiter(t.Context(), c, "a", inTurns, lock.Wait(1500*time.Millisecond))
		startWaiter(t.Context(), c, "a", inTurns)
		advance(5 * time.Second)
		if len(s.Status("a").Queue) != others+1 {
			t.Error("the patient caller is not in the queue")
		}
	})
	simulate(t, "while the next time slice is being confirmed", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		next := startWaiter(t.Context(), c, "a", inTurns, lock.Wait(1500*time.Millisecond))
		w.delay(time.Second)
		fixture.Must(t, turn.Release(t.Context()))
		wantIs(t, next.result(t), context.DeadlineExceeded)
		fixture.Must(t, s.Client().TryDo(t.Context(), "a", nothing))
	})
	simulate(t, "just as its turn starts", func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		caller := &watchedContext{Context: ctx}
		next := startWaiter(caller, c, "a", inTurns)
		caller.onUse.Store(new(func() { // the turn's hold inherits the caller's values
			cancel()
			advance(time.Millisecond)
		}))
		fixture.Must(t, turn.Release(t.Context()))
		if next.result(t) == nil {
			fixture.Must(t, next.hold.Release(t.Context()))
		}
		startWaiter(t.Context(), s.Client(), "a").granted(t)
	})
}

// watchedContext calls a function the next time that it is asked for a value.
type watchedContext struct {
	context.Context
	onUse atomic.Pointer[func()]
}

func (c *watchedContext) Value(key any) any {
	if f := c.onUse.Swap(nil); f != nil {
		(*f)()
	}
	return c.Context.Value(key)
}

// A client yields to another one after its time slice. Its remaining callers are served even if their claim is deleted.
func TestLocalTurns_ClaimDeletedAfterYield(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		other := startWaiter(t.Context(), s.Client(), "a")
		next := startWaiter(t.Context(), c, "a", inTurns)
		fixture.Must(t, turn.Release(t.Context()))
		h := other.granted(t)
		deleteClaim(t, s, queuedClaim(t, s, 0))
		advance(time.Minute)
		fixture.Must(t, h.Release(t.Context()))
		next.granted(t)
	})
}

// Turns do not bypass the cooldown of a lock.
func TestLocalTurns_Cooldown(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{MinHoldSeconds: 30})
		c := s.Client()
		began := time.Now()
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		next := startWaiter(t.Context(), c, "a", inTurns)
		fixture.Must(t, turn.Release(t.Context()))
		next.granted(t)
		if took := time.Since(began); took < 30*time.Second {
			t.Errorf("the second turn has started after %s", took)
		}
	})
}

// A revocation that only the check between two time slices reveals does not reach the next turn.
func TestLocalTurns_RevokedBetweenRenewals(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, _ := wiredClient(t, s)
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		next := startWaiter(t.Context(), c, "a", inTurns)
		s.Revoke("a")
		fixture.Must(t, turn.Release(t.Context()))
		fixture.Must(t, next.granted(t).Check(t.Context()))
	})
}

// At the end of a time slice, another client's waiter precedes the next local caller, however the lock shows it.
func TestLocalTurns_SliceEndsForUnseenWaiter(t *testing.T) {
	for name, hide := range map[string]func(*v1alpha1.DistLockStatus){
		"queued since the last renewal": func(*v1alpha1.DistLockStatus) {},
		"only listed":                   func(status *v1alpha1.DistLockStatus) { status.Waiting = 0 },
		"only counted":                  func(status *v1alpha1.DistLockStatus) { status.Queue = nil },
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c, _ := wiredClient(t, s)
			long := lock.Lease(time.Hour)
			turn := startWaiter(t.Context(), c, "a", inTurns, long).granted(t)
			other := startWaiter(t.Context(), s.Client(), "a")
			startWaiter(t.Context(), c, "a", inTurns, long)
			restart := s.StopController()
			editStatus(t, s, hide)
			released := background(func() error { return turn.Release(t.Context()) })
			advance(100 * time.Millisecond)
			restart()
			fixture.Must(t, <-released)
			other.granted(t)
		})
	}
}

// A caller without a timeout joins a long queue, although its client always has callers that are about to give up.
func TestLocalTurns_PatientAmongImpatientCallers(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		other := s.Client()
		const others = 10
		for range others {
			startWaiter(t.Context(), other, "a")
		}
		c := s.Client()
		impatient := lock.Wait(2500 * time.Millisecond)
		startWaiter(t.Context(), c, "a", inTurns, impatient)
		startWaiter(t.Context(), c, "a", inTurns)
		for range 10 {
			startWaiter(t.Context(), c, "a", inTurns, impatient)
		}
		if len(s.Status("a").Queue) != others+1 {
			t.Error("the patient caller is not in the queue")
		}
	})
}
