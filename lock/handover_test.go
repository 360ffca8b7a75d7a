package lock_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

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

// Where there is a controller, it grants the lock in order. If all that wait took the lock
// themselves, they would get in each other's way, and in the controller's.
func TestWait_FallsBackToDirectAcquisition(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 8})
		first, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p := newProgram(t, ns)
		reads := make(chan bool, 100) // whether it shows the lock free
		p.behave(only("GET distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			if err != nil {
				return nil, err
			}
			body, err := io.ReadAll(answer.Body)
			answer.Body = io.NopCloser(bytes.NewReader(body))
			reads <- !bytes.Contains(body, []byte(`"holders"`))
			return answer, err
		}))
		waiting := acquire(t, p, "ledger")
		<-reads // to try
		<-reads // after the watch began
		p.taken()
		fixture.Must(t, first.Release(t.Context()))
		h := waiting.hold(t)
		writes, free := count(p.taken(), "PUT distlocks/status"), 0
		for len(reads) > 0 {
			if <-reads {
				free++
			}
		}
		if free != 2 || writes != 1 {
			t.Errorf("%d reads and %d writes when it was free, want 2 and 1", free, writes)
		}
		if now := read(t, l); now.Status.Holders[0].Owner != h.Owner() {
			t.Errorf("holders: %+v", now.Status.Holders)
		}
		fixture.Must(t, h.Release(t.Context()))
		untilNoClaims(t, ns)
	})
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
