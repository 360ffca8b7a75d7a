package lock_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// With an hour's lease no safety net catches the waiter: only its watch does.
func TestWatch_RestartedWhenExpired(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]handler{
		"in the watch": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			a := answered(req, http.StatusOK, http.Header{"Content-Type": []string{"application/json"}})
			a.Body = io.NopCloser(strings.NewReader(expired))
			return a, nil
		},
		"before the watch": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return answered(req, http.StatusGone, nil), nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
				p, q := newProgram(t, ns), newProgram(t, ns)
				h, err := p.Acquire(t.Context(), "ledger")
				fixture.Must(t, err)
				q.once("WATCH distlocks", answer)
				waiting := acquire(t, q, "ledger")
				q.awaitRequests(t, "WATCH distlocks", 2)
				enqueue(t, l)
				fixture.Must(t, h.Release(t.Context()))
				fixture.Must(t, waiting.hold(t).Release(t.Context()))
			})
		})
	}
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
