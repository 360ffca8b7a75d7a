package lock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Check confirms the hold with the API server.
func TestCheck_ReadsFromAPIServer(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	p.taken()
	fixture.Must(t, h.Check(t.Context()))
	if asked := p.taken(); count(asked, "GET distlocks") != 1 {
		t.Errorf("unexpected requests %q", asked)
	}
	p.behave(refuses)
	if err := h.Check(t.Context()); err == nil || errors.Is(err, lock.ErrLost) || h.Context().Err() != nil {
		t.Errorf("without a response: %v", err) // it is not known
	}
	p.behave(nil)
	takeAway(t, l)
	successor, err := q.TryAcquire(t.Context(), "ledger")
	fixture.Must(t, err)
	wantIs(t, h.Check(t.Context()), lock.ErrLost)
	wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	<-h.Lost()
	fixture.Must(t, successor.Check(t.Context()))
	p.taken()
	wantIs(t, h.Check(t.Context()), lock.ErrLost)
	if asked := p.taken(); len(asked) > 0 {
		t.Errorf("sent %q for a lost hold", asked)
	}
	fixture.Must(t, successor.Release(t.Context()))
	wantIs(t, successor.Check(t.Context()), lock.ErrNotHeld)
	wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
}

// Check notices that the lock was recreated.
func TestCheck_RecreatedLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	takeAway(t, l)
	fixture.Must(t, admin.Delete(t.Context(), l))
	wantIs(t, h.Check(t.Context()), lock.ErrLost)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	next, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	if next.Token() <= h.Token() {
		t.Errorf("token %d after %d", next.Token(), h.Token())
	}
	wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	fixture.Must(t, next.Check(t.Context()))
}

// A second release has no effect.
func TestRelease_Idempotent(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}) // no renewal is due meanwhile
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // it must be released all the same
		p.taken()
		var releases sync.WaitGroup
		for range 10 {
			releases.Go(func() {
				if err := h.Release(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		releases.Wait()
		successor, err := q.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		fixture.Must(t, h.Release(t.Context()))
		if asked := p.taken(); count(asked, "PUT distlocks/status") != 1 {
			t.Errorf("released with %q", asked)
		}
		fixture.Must(t, successor.Check(t.Context()))
		if now := read(t, l); len(now.Status.Holders) != 1 {
			t.Errorf("holders: %+v", now.Status.Holders)
		}
	})
}

// Release retries a write that the API server did not accept.
func TestRelease_RetriesRejectedWrite(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	fixture.Must(t, admin.Update(t.Context(), changed(read(t, l)))) // a conflict first
	p.behave(refuses)
	released := make(chan error, 1)
	go func() { released <- h.Release(t.Context()) }()
	p.awaitRequests(t, "GET distlocks", 2)
	p.behave(nil)
	fixture.Must(t, <-released)
	fixture.Await(t, admin, l, "free", free)
}

// changed returns a lock with an irrelevant change.
func changed(l *v1alpha1.DistLock) *v1alpha1.DistLock {
	l.Labels = map[string]string{"changed": time.Now().Format("150405.000000")}
	return l
}

// A waiter's claim goes with its hold, also when the hold has to be left to its lease.
func TestRelease_DeletesClaim(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p, q := newProgram(t, ns), newProgram(t, ns)
		first, err := p.Acquire(t.Context(), "ledger", lock.Lease(time.Minute))
		fixture.Must(t, err)
		waiting := acquire(t, q, "ledger")
		q.awaitRequest(t, "WATCH distlocks")
		enqueue(t, l)
		fixture.Must(t, first.Release(t.Context()))
		h := waiting.hold(t)
		q.behave(refuses)
		if err := h.Release(t.Context()); err == nil || errors.Is(err, lock.ErrNotHeld) {
			t.Errorf("released without an API server: %v", err)
		}
		q.behave(nil)
		untilNoClaims(t, ns)
		fixture.Must(t, h.Release(t.Context())) // it may be tried again
		fixture.Await(t, admin, l, "free", free)
	})
}

// The same owner with another token is another hold: a claim's may be granted again.
func TestRelease_KeepsOtherHoldOfSameOwner(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 9})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		leaseEnd := h.ValidUntil()
		edit(t, l, func(s *v1alpha1.DistLockStatus) {
			s.FencingToken++
			s.Holders[0].FencingToken++
		})
		select {
		case <-h.Lost(): // it cannot renew it
		case <-time.After(waitTimeout):
			t.Fatal("the holder continues with another hold's token")
		}
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		if left := time.Until(leaseEnd); left <= 0 { // it did not just wait for its end
			t.Errorf("it found out when %s were left", left)
		}
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		if got := read(t, l).Status.Holders; len(got) != 1 || got[0].FencingToken != h.Token()+1 {
			t.Errorf("got %+v", got)
		}
	})
}

// A late release does not affect another holder.
func TestRelease_LateDoesNotAffectNextHolder(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
		clock.Jump(66*time.Second, 0)
		next, err := q.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		now := read(t, l)
		if len(now.Status.Holders) != 1 || now.Status.Holders[0].Owner != next.Owner() || now.Status.Holders[0].FencingToken != next.Token() {
			t.Errorf("got %+v", now.Status)
		}
		fixture.Must(t, next.Check(t.Context()))
	})
}
