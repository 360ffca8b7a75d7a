package lock_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// A withdrawal deletes the claim first, and then releases any hold that it got. In the other order, a grant in between
// would go unnoticed and last for the one-hour lease.
func TestWithdrawal_GrantedWhileLeaving(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	leaving := acquire(t, q, "ledger")
	fixture.Await(t, admin, l, "queued", queued(1))
	heldUp, letGo := held()
	q.behave(only("DELETE lockclaims", heldUp))
	leaving.cancel()
	q.awaitRequest(t, "DELETE lockclaims")
	fixture.Await(t, admin, l, "queued", queued(1)) // even if it was dequeued, because its claim exists
	fixture.Must(t, h.Release(t.Context()))
	fixture.Await(t, admin, l, "granted", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].Owner != h.Owner()
	})
	letGo()
	if got := leaving.result(t); got.err == nil {
		t.Fatal("it has the lock")
	}
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// The controller has not seen yet that the claim is gone, and grants the lock to it after the
// request has looked for the last time. With a lease of an hour the test would see that.
func TestWithdrawal_GrantedAfterLeaving(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		leaving := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2)
		fixture.Until(t, "following", func() bool { return q.settled("GET distlocks") })
		enqueue(t, l)
		late := read(t, l).Status.Queue[0]
		now := read(t, l)
		now.Status.Queue = nil
		fixture.Must(t, admin.Status().Update(t.Context(), now))
		fixture.Must(t, h.Release(t.Context()))
		q.once("GET distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			grant(t, l, late)
			return answer, err
		})
		leaving.cancel()
		if got := leaving.result(t); got.err == nil {
			t.Fatal("it has the lock")
		}
		fixture.Await(t, admin, l, "granted and free", func(l *v1alpha1.DistLock) bool { return l.Status.LastGranted == late.Owner && free(l) })
		untilNoClaims(t, ns)
	})
}

// grant grants the lock as the controller does.
func grant(t *testing.T, l *v1alpha1.DistLock, w v1alpha1.Waiter) {
	t.Helper()
	now := read(t, l)
	s, err := protocol.StateOf(now)
	fixture.Must(t, err)
	s, err = s.Grant(w, time.Now())
	fixture.Must(t, err)
	now.Status = s.Status
	fixture.Must(t, admin.Status().Update(t.Context(), now))
}

// The response to the claim's creation was lost, and the lock was granted to that claim.
func TestWithdrawal_UnobservedGrant(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		q.behave(lost("POST lockclaims", true))
		leaving := acquire(t, q, "ledger")
		q.awaitRequest(t, "POST lockclaims")
		fixture.Until(t, "stored", func() bool {
			enqueue(t, l)
			return len(read(t, l).Status.Queue) == 1
		})
		fixture.Must(t, h.Release(t.Context()))
		q.behave(nil)
		leaving.cancel()
		if got := leaving.result(t); got.err == nil {
			t.Fatal("it has the lock")
		}
		fixture.Await(t, admin, l, "free", free)
		untilNoClaims(t, ns)
	})
}

// Requests that give up at any instant, again and again, with an hour's lease: a hold that
// is left behind would stop them all.
func TestWithdrawal_CanceledAtAnyInstant_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	startController(t, ns)
	end := time.Now().Add(15 * time.Second)
	var all sync.WaitGroup
	var held, cut atomic.Int32
	for range 5 {
		p := newProgram(t, ns)
		all.Go(func() {
			for time.Now().Before(end) {
				h, err := acquireWithin(t, p, time.Duration(rand.IntN(250))*time.Millisecond)
				if err != nil {
					cut.Add(1)
					continue
				}
				held.Add(1)
				if err := h.Release(t.Context()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	t.Logf("%d were held, %d were cut", held.Load(), cut.Load())
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

func acquireWithin(t *testing.T, p *program, limit time.Duration) (*lock.Hold, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return p.Acquire(ctx, "ledger")
}
