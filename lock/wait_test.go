package lock_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// acquiring is an Acquire call in progress.
type acquiring struct {
	cancel context.CancelFunc
	done   chan acquired
}

type acquired struct {
	*lock.Hold
	err error
	at  time.Time
}

// acquire begins to Acquire; the test's end cancels it.
func acquire(t *testing.T, p *program, name string, options ...lock.Option) *acquiring {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	a := &acquiring{cancel, make(chan acquired, 1)}
	go func() {
		h, err := p.Acquire(ctx, name, options...)
		a.done <- acquired{h, err, time.Now()}
	}()
	return a
}

func (a *acquiring) result(t *testing.T) acquired {
	t.Helper()
	select {
	case got := <-a.done:
		return got
	case <-time.After(waitTimeout):
		t.Fatal("Acquire does not end")
		return acquired{}
	}
}

func (a *acquiring) hold(t *testing.T) *lock.Hold {
	t.Helper()
	got := a.result(t)
	if got.err != nil {
		t.Fatal(got.err)
	}
	return got.Hold
}

// eachHolds waits until each call has acquired the lock, and releases it immediately.
func eachHolds(t *testing.T, all []*acquiring) {
	t.Helper()
	released := make(chan error)
	for _, a := range all {
		go func() {
			got := a.result(t)
			if got.err == nil {
				got.err = got.Release(t.Context())
			}
			released <- got.err
		}()
	}
	for range all {
		fixture.Must(t, <-released)
	}
}

func (a *acquiring) stillWaits(t *testing.T) {
	t.Helper()
	select {
	case got := <-a.done:
		t.Fatalf("it got %v, %v, and should wait", got.Hold, got.err)
	default:
	}
}

// queued reports whether so many are in the stored queue.
func queued(n int) func(*v1alpha1.DistLock) bool {
	return func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == n }
}

// A request that times out leaves the queue.
func TestWait_TimeoutLeavesQueue(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	p := newProgram(t, ns)
	_, err = p.Acquire(t.Context(), "ledger", lock.Wait(5*time.Second))
	wantHeldBy(t, err, h)
	if !errors.Is(err, context.DeadlineExceeded) || t.Context().Err() != nil {
		t.Errorf("got %v", err)
	}
	fixture.Await(t, admin, l, "left", queued(0))
	untilNoClaims(t, ns)
	if asked := p.taken(); !slices.Contains(asked, "POST lockclaims") {
		t.Errorf("it never waited: %q", asked)
	}
}

// A canceled request leaves the queue.
func TestWait_CancellationLeavesQueue(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	waiting := acquire(t, newProgram(t, ns), "ledger")
	behind := acquire(t, newProgram(t, ns), "ledger")
	fixture.Await(t, admin, l, "queued", queued(2))
	waiting.cancel()
	got := waiting.result(t)
	wantHeldBy(t, got.err, h)
	if !errors.Is(got.err, context.Canceled) || errors.Is(got.err, context.DeadlineExceeded) {
		t.Errorf("got %v", got.err)
	}
	fixture.Await(t, admin, l, "left by one", queued(1))
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, behind.hold(t).Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// The context ends at each step of the acquisition.
func TestWait_CanceledAtAnyStep(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	holder, p := newProgram(t, ns), newProgram(t, ns)
	for _, when := range []string{"GET distlocks", "POST lockclaims", "WATCH distlocks", "PUT distlocks/status"} {
		for _, stored := range []bool{false, true} {
			h, err := holder.Acquire(t.Context(), "ledger")
			fixture.Must(t, err)
			if when == "PUT distlocks/status" { // of a lock that is free
				fixture.Must(t, h.Release(t.Context()))
			}
			p.taken()
			p.behave(lost(when, stored))
			waiting := acquire(t, p, "ledger")
			p.awaitRequest(t, when)
			p.behave(nil)
			waiting.cancel()
			if got := waiting.result(t); got.Hold != nil || !errors.Is(got.err, context.Canceled) {
				t.Errorf("%s: got %v, %v", when, got.Hold, got.err)
			}
			fixture.Must(t, h.Release(t.Context()))
			fixture.Await(t, admin, l, "free after "+when, free)
			untilNoClaims(t, ns)
		}
	}
}

// Without a response, the lock is not reported as held.
func TestWait_OutageIsNotErrHeld(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		p := newProgram(t, ns)
		p.behave(unreachable)
		if _, err := p.TryAcquire(t.Context(), "ledger"); err == nil || errors.Is(err, lock.ErrHeld) {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := p.Acquire(ctx, "ledger"); errors.Is(err, lock.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

// A HeldError gives the reason if the lock has no holder.
func TestWait_HeldErrorWithoutHolder(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "closed", v1alpha1.DistLockSpec{MinHoldSeconds: 3600})
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "closed")
	fixture.Must(t, err)
	fixture.Must(t, h.Release(t.Context()))
	_, err = q.TryAcquire(t.Context(), "closed")
	var held *lock.HeldError
	if !errors.As(err, &held) || held.Holder != "" || held.Error() != "DistLock closed: the lock is in cooldown; 0 waiting" {
		t.Errorf("got %v", err)
	}
	l := lockIn(t, ns, "wanted", v1alpha1.DistLockSpec{Capacity: new(int32(2))})
	l.Status.Holders = []v1alpha1.Hold{stored("reader", 0)}
	l.Status.Holders[0].Mode = v1alpha1.Shared
	l.Status.FencingToken = 1
	l.Status.Queue = []v1alpha1.Waiter{{Owner: "writer", Mode: v1alpha1.Exclusive, Permits: 1}}
	l.Status.Waiting = 7
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	_, err = q.TryAcquire(t.Context(), "wanted")
	if !errors.As(err, &held) || held.Waiting != 7 || held.Holder != "reader" {
		t.Errorf("got %v", err)
	}
}

// enqueue stores the LockClaims of a lock as its queue, in the
// controller's stead.
func enqueue(t *testing.T, l *v1alpha1.DistLock) {
	t.Helper()
	var claims v1alpha1.LockClaimList
	fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(l.Namespace)))
	slices.SortFunc(claims.Items, func(a, b v1alpha1.LockClaim) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	var waiters []v1alpha1.Waiter
	for _, c := range claims.Items {
		if c.Spec.LockName == l.Name && len(waiters) < v1alpha1.MaxQueue {
			waiters = append(waiters, protocol.ClaimWaiter(l.Spec, &c))
		}
	}
	edit(t, l, func(s *v1alpha1.DistLockStatus) { s.Queue = waiters })
}

// There is no controller to grant the lock in order. The waiter must find that out although
// others hold the lock between its reads.
func TestWait_NotStarvedByOtherClients(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := q.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, p, "ledger")
		p.awaitRequests(t, "GET distlocks", 2)
		fixture.Must(t, h.Release(t.Context()))
		fixture.Until(t, "granted to the one that waits", func() bool {
			if count(p.taken(), "GET distlocks") > 0 { // it has looked
				if h, err := q.TryAcquire(t.Context(), "ledger"); err == nil {
					fixture.Must(t, h.Release(t.Context()))
				}
			}
			return len(waiting.done) > 0
		})
		fixture.Must(t, waiting.hold(t).Release(t.Context()))
	})
}

// A request polls its claim less often than the lock.
func TestWait_PollsClaimLessOftenThanLock(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name               string
		allStored, doubted bool
		want               int // in 16 reads
	}{
		{"it may wait behind the stored queue", false, false, 1},
		{"all that wait are stored", true, false, 4},
		{"its position is uncertain", false, true, 4},
	} {
		looks := 0
		for reads := range 16 {
			if lock.ClaimIsDue(reads+1, c.allStored, c.doubted) {
				looks++
			}
		}
		if looks != c.want {
			t.Errorf("%s: it looks %d times in 16 reads, not %d", c.name, looks, c.want)
		}
	}
}

// It may have been granted the lock, and lost it, without seeing either.
func TestWait_PollsClaimAfterWatchEnds_Slow(t *testing.T) {
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	_, err := p.Acquire(t.Context(), "ledger", lock.Lease(time.Minute))
	fixture.Must(t, err)
	var mu sync.Mutex
	var watched io.Closer
	q.behave(only("WATCH distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		answer, err := next.RoundTrip(req)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			watched = answer.Body
		}
		return answer, err
	}))
	const n = 20 // four more than are stored
	for range n {
		acquire(t, q, "ledger")
	}
	fixture.Await(t, admin, l, "queued", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 16 && l.Status.Waiting == n })
	q.awaitRequest(t, "WATCH distlocks")
	fixture.Until(t, "watching", func() bool { return q.settled("WATCH distlocks") })
	q.taken()
	mu.Lock()
	fixture.Must(t, watched.Close())
	mu.Unlock()
	q.awaitRequest(t, "GET lockclaims")
	if reads := count(q.taken(), "GET distlocks"); reads > 17 { // some for the next watch, and then each has looked four times
		t.Errorf("they looked for their claims after %d reads", reads)
	}
}

// A client pauses its watch during a release. The lock can return to its waiters before the release gets its response.
func TestWait_WokenDespiteUnansweredRelease(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	between := acquire(t, q, "ledger")
	fixture.Await(t, admin, l, "queued", queued(1))
	next := acquire(t, p, "ledger")
	fixture.Await(t, admin, l, "queued", queued(2))
	p.awaitRequest(t, "WATCH distlocks")
	fixture.Must(t, h.Check(t.Context())) // its release starts from the last version
	p.behave(lost("PUT distlocks/status", true))
	released := make(chan error, 1)
	go func() { released <- h.Release(t.Context()) }()
	fixture.Must(t, between.hold(t).Release(t.Context()))
	hold := next.hold(t)
	select {
	case err := <-released:
		t.Errorf("it was woken after the release had ended: %v", err)
	default:
	}
	p.behave(nil)
	fixture.Must(t, hold.Release(t.Context()))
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

// A waiter gets ErrNoLock if the lock is deleted.
func TestWait_LockDeleted(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		holder, waiter := newProgram(t, ns), newProgram(t, ns)
		h, err := holder.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, waiter, "ledger")
		waiter.awaitRequest(t, "WATCH distlocks")
		// The lock must be released and deleted in one step, because a held lock can't be deleted and a free one would
		// be acquired.
		heldUp, letGo := held()
		waiter.behave(heldUp)
		fixture.Must(t, h.Release(t.Context()))
		fixture.Must(t, admin.Delete(t.Context(), l))
		letGo()
		if got := waiting.result(t); !errors.Is(got.err, lock.ErrNoLock) {
			t.Errorf("got %v", got.err)
		}
		untilNoClaims(t, ns)
	})
}

// A waiter gives up when it loses its permissions.
func TestWait_PermissionRemoved(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		_, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "GET distlocks", 2)
		q.behave(forbids)
		fixture.Until(t, "given up", func() bool {
			clock.Jump(10*time.Millisecond, 0)
			return len(waiting.done) > 0
		})
		if got := waiting.result(t); !apierrors.IsForbidden(got.err) {
			t.Errorf("got %v", got.err)
		}
	})
}
