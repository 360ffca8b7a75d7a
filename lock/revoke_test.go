package lock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// A revoked holder learns of the revocation when it renews.
func TestRevoke_NoticedOnRenewal(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		h, err := newProgramWith(t, ns, clock).Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		revoke(t, l)
		clock.Jump(5*time.Second, 5*time.Second) // a renewal is due
		select {
		case <-h.Lost():
		case <-time.After(waitTimeout):
			t.Fatal("it never learned of it")
		}
		wantIs(t, context.Cause(h.Context()), lock.ErrRevoked)
		wantIs(t, h.Check(t.Context()), lock.ErrRevoked)
		fixture.Must(t, h.Release(t.Context()))
		fixture.Await(t, admin, l, "free", free)
	})
}

// The holder's watch from its wait is still open, and its next renewal is due in 20 seconds.
func TestRevoke_FormerWaiterNotifiedImmediately_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
	startController(t, ns)
	first, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	waiting := acquire(t, newProgram(t, ns), "ledger")
	fixture.Await(t, admin, l, "queued", queued(1))
	fixture.Must(t, first.Release(t.Context()))
	h := waiting.hold(t)
	revoke(t, l)
	select {
	case <-h.Lost():
	case <-time.After(12 * time.Second):
		t.Error("it does not know")
	}
	if err := h.Check(t.Context()); !errors.Is(err, lock.ErrRevoked) {
		t.Errorf("got %v", err)
	}
	fixture.Must(t, h.Release(t.Context()))
	untilNoClaims(t, ns)
}

// No controller is running, so the waiter acquires the lock with its own write.
func TestRevoke_AnyHolderNotifiedImmediately(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 12})
		p, q := newProgram(t, ns), newProgram(t, ns)
		first, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2) // it watches
		fixture.Must(t, first.Release(t.Context()))
		h := waiting.hold(t)
		q.behave(unreachable) // except for the open watch
		revoke(t, l)
		<-h.Lost()
		wantIs(t, context.Cause(h.Context()), lock.ErrRevoked)
		q.behave(nil)
	})
}
