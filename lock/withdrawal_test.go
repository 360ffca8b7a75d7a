package lock_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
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

// A watch fails to start. Its waiters can still leave, and no other call is blocked.
func TestWatch_StallDoesNotBlockOthers_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	p, q := newProgram(t, ns), newProgram(t, ns)
	all := make([]*acquiring, 52)
	for i := range all { // the last ones share the watch on all locks
		name := fmt.Sprintf("ledger-%d", i)
		lockIn(t, ns, name, v1alpha1.DistLockSpec{})
		_, err := p.Acquire(t.Context(), name, lock.Lease(time.Hour))
		fixture.Must(t, err)
		if i == 48 {
			fixture.Until(t, "settled", func() bool { return q.settled("GET distlocks") })
			q.behave(only("WATCH distlocks", unreachable))
		}
		all[i] = acquire(t, q, name, lock.Lease(time.Hour))
		q.awaitRequests(t, "WATCH distlocks", min(i+1, 49))
	}
	for _, i := range []int{0, 48, 51} {
		began := time.Now()
		all[i].cancel()
		all[i].result(t)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("waiter %d left after %s", i, took)
		}
		all[i] = nil
	}
	for _, a := range all {
		if a != nil {
			a.cancel()
			a.result(t)
		}
	}
}

// Where many wait in one process, they share a watch that began before. If a waiter missed what
// happens between its read and its part in the watch, it would wait for an hour.
func TestWatch_SharedWatchDeliversEveryChange_Slow(t *testing.T) {
	ns := namespace(t)
	p, q := newProgram(t, ns), newProgram(t, ns)
	lease := lock.Lease(time.Hour)
	const n = 50 // two more than have a watch of their own
	all := make([]*acquiring, n)
	var last *v1alpha1.DistLock
	var holds []*lock.Hold
	served := make(chan struct{})
	heldUp, letGo := held()
	for i := range all {
		name := fmt.Sprintf("ledger-%d", i)
		last = lockIn(t, ns, name, v1alpha1.DistLockSpec{})
		h, err := p.Acquire(t.Context(), name, lease)
		fixture.Must(t, err)
		holds = append(holds, h)
		q.taken()
		if i == n-1 {
			reads := 0
			q.behave(only("GET distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
				answer, err := next.RoundTrip(req)
				reads++
				if reads == 2 { // one to try, and one after it takes part
					close(served)
					_, _ = heldUp(roundTripper(func(*http.Request) (*http.Response, error) { return nil, io.EOF }), req)
				}
				return answer, err
			}))
			all[i] = acquire(t, q, name, lease)
			<-served
			break
		}
		all[i] = acquire(t, q, name, lease)
		q.awaitRequests(t, "GET distlocks", 2)
		fixture.Until(t, "settled", func() bool { return q.settled("GET distlocks") })
	}
	if watches := count(q.taken(), "WATCH distlocks"); watches != 0 {
		t.Errorf("the last one began %d watches", watches)
	}
	enqueue(t, last)
	fixture.Must(t, holds[n-1].Release(t.Context()))
	q.behave(nil)
	letGo()
	all[n-1].hold(t)
	for _, a := range all[:n-1] {
		a.stillWaits(t)
		a.cancel()
	}
	for _, a := range all[:n-1] {
		a.result(t)
	}
	fixture.Must(t, p.shutDown(t.Context()))
	fixture.Must(t, q.shutDown(t.Context()))
	untilNoGoroutines(t)
}

// A Role that names some locks does not allow a watch on all of them.
func TestWatch_FallsBackToOneWatchPerLock_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	p, q := newProgram(t, ns), newProgram(t, ns)
	q.behave(only("WATCH distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if !strings.Contains(req.URL.Query().Get("fieldSelector"), "metadata.name=") {
			return answered(req, http.StatusForbidden, nil), nil
		}
		return next.RoundTrip(req)
	}))
	const n = 52
	locks, holds, all := make([]*v1alpha1.DistLock, n), make([]*lock.Hold, n), make([]*acquiring, n)
	for i := range all {
		locks[i] = lockIn(t, ns, fmt.Sprintf("ledger-%d", i), v1alpha1.DistLockSpec{})
		var err error
		holds[i], err = p.Acquire(t.Context(), locks[i].Name, lock.Lease(time.Hour))
		fixture.Must(t, err)
		all[i] = acquire(t, q, locks[i].Name, lock.Lease(time.Hour)) // its next poll is far off
	}
	q.awaitRequests(t, "WATCH distlocks", n+1)
	q.awaitRequests(t, "GET distlocks", 2*n) // one to try, and one after the watch began
	fixture.Until(t, "settled", func() bool { return q.settled("GET distlocks") && q.settled("POST lockclaims") })
	for i := range all {
		enqueue(t, locks[i])
		fixture.Must(t, holds[i].Release(t.Context()))
		fixture.Must(t, all[i].hold(t).Release(t.Context()))
	}
}
