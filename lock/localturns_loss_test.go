package lock_test

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// The first one ignores its context, and releases the lock when another program has it.
func TestLocalTurns_NoTurnAfterLoss_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", steady)
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 2, longTimeSlice)
	p.behave(unreachable)
	next := acquire(t, q, "ledger").hold(t)
	<-h.Lost()
	wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	all[0].stillWaits(t)
	p.behave(nil)
	wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	all[0].stillWaits(t)
	fixture.Must(t, next.Check(t.Context()))
	fixture.Must(t, next.Release(t.Context()))
	for _, a := range all {
		again := a.hold(t)
		if again.Token() <= next.Token() {
			t.Errorf("token %d after %d", again.Token(), next.Token())
		}
		fixture.Must(t, again.Release(t.Context()))
	}
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// No turn begins under a revoked hold.
func TestLocalTurns_NoTurnAfterRevoke(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	waiting := queueLocalWaiters(t, p, 1, longTimeSlice)[0]
	revoke(t, l)
	wantIs(t, h.Check(t.Context()), lock.ErrRevoked)
	<-h.Lost()
	fixture.Await(t, admin, l, "queued", queued(1))
	waiting.stillWaits(t) // until the first one has stopped
	fixture.Must(t, h.Release(t.Context()))
	again := waiting.hold(t)
	if again.Token() <= h.Token() {
		t.Errorf("token %d after %d", again.Token(), h.Token())
	}
	fixture.Must(t, again.Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
}

// A turn begins with at least half of the lease remaining.
func TestLocalTurns_TurnStartsWithHalfLease(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
		fixture.Must(t, err)
		for _, a := range queueLocalWaiters(t, p, 3, longTimeSlice) {
			clock.Jump(30*time.Second, 30*time.Second)
			fixture.Must(t, h.Release(t.Context()))
			h = a.hold(t)
			if h.Left() < 30*time.Second {
				t.Errorf("it began with %s", h.Left())
			}
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
