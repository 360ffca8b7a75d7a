package lock_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Between the grant and the event lie 40 seconds of a lease of a minute, by the
// waiter's clock: it must not start before it has renewed.
func TestLateGrant_RenewedBeforeUse(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2) // the second is the one after the watch began
		enqueue(t, l)
		fixture.Until(t, "following", func() bool { return q.settled("GET distlocks") })
		q.taken()
		q.once("PUT distlocks/status", refuses) // and one error is no loss
		clock.Jump(40*time.Second, 40*time.Second)
		fixture.Must(t, h.Release(t.Context()))
		next := waiting.hold(t)
		if asked := q.taken(); count(asked, "PUT distlocks/status") < 2 {
			t.Errorf("it started after %q", asked)
		}
		if left := next.Left(); left < 40*time.Second || left > 54*time.Second {
			t.Errorf("it has %s left", left)
		}
	})
}

// The hold ended before its owner saw it. The owner waits again, and does not modify the next hold.
func TestLateGrant_ObservedAfterExpiry(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		late, other := &lock.Clock{}, &lock.Clock{}
		p, q, r := newProgram(t, ns), newProgramWith(t, ns, late), newProgramWith(t, ns, other)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2)
		enqueue(t, l)
		fixture.Until(t, "following", func() bool { return q.settled("GET distlocks") })
		heldUp, letGo := held()
		q.behave(heldUp) // the requests after the event
		late.Jump(70*time.Second, 70*time.Second)
		fixture.Must(t, h.Release(t.Context()))
		granted := read(t, l).Status.Holders[0]
		_, err = r.TryAcquire(t.Context(), "ledger")
		wantIs(t, err, lock.ErrHeld)
		other.Jump(70*time.Second, 0)
		third, err := r.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		letGo()
		q.awaitRequests(t, "WATCH distlocks", 2) // it waits again
		waiting.stillWaits(t)
		enqueue(t, l)
		fixture.Must(t, third.Check(t.Context()))
		fixture.Must(t, third.Release(t.Context()))
		next := waiting.hold(t)
		if next.Token() <= third.Token() || next.Owner() == granted.Owner {
			t.Errorf("%s with token %d after %d", next.Owner(), next.Token(), third.Token())
		}
		fixture.Must(t, next.Release(t.Context()))
		untilNoClaims(t, ns)
	})
}

// A live read shows that the hold has ended before the watch shows its grant. That read does not prove when the hold
// began.
func TestLateGrant_KnownToHaveEnded(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 6})
		other := &lock.Clock{}
		p, q, r := newProgram(t, ns), newProgram(t, ns), newProgramWith(t, ns, other)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		lags, catchUp := lagging()
		t.Cleanup(catchUp)
		q.behave(only("WATCH distlocks", lags))
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2)
		enqueue(t, l)
		fixture.Until(t, "following", func() bool { return q.settled("GET distlocks") })
		heldUp, letGo := held()
		q.behave(only("GET distlocks", heldUp))
		fixture.Must(t, h.Release(t.Context()))
		_, err = r.TryAcquire(t.Context(), "ledger")
		wantIs(t, err, lock.ErrHeld)
		other.Jump(7*time.Second, 0)
		third, err := r.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		q.taken()
		letGo()
		q.awaitRequest(t, "GET distlocks")
		fixture.Until(t, "read", func() bool { return q.settled("GET distlocks") })
		catchUp()
		fixture.Must(t, third.Release(t.Context()))
		if next := waiting.hold(t); next.Token() <= third.Token() {
			t.Errorf("it believes to hold the lock with token %d after %d", next.Token(), third.Token())
		}
	})
}

// The read that did not show the hold had a late response, so the lease counts from when it was sent.
func TestLateGrant_LeaseCountsFromLastRead(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		reads, served := 0, make(chan struct{})
		heldUp, letGo := held()
		q.behave(only("GET distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			reads++
			if reads == 2 { // one at a time; the first finds the lock held
				close(served)
				_, _ = heldUp(roundTripper(func(*http.Request) (*http.Response, error) { return nil, io.EOF }), req)
			}
			return answer, err
		}))
		waiting := acquire(t, q, "ledger")
		<-served
		enqueue(t, l)
		clock.Jump(15*time.Second, 15*time.Second)
		letGo()
		fixture.Must(t, h.Release(t.Context()))
		if left := waiting.hold(t).Left(); left > 39*time.Second {
			t.Errorf("it has %s left", left)
		}
	})
}
