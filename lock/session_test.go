package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// withSessions creates a namespace with a session parent and a controller.
func withSessions(t *testing.T) (ns string) {
	t.Helper()
	ns = namespace(t)
	startController(t, ns)
	spec := steady
	spec.PerKey = true
	lockIn(t, ns, "sessions", spec)
	return ns
}

func newSessionProgram(t *testing.T, ns string) *program {
	t.Helper()
	return newProgramOf(t, ns, []lock.ClientOption{lock.Sessions("sessions")})
}

// bound waits until the hold of a lock is bound to a session, and returns that.
func bound(t *testing.T, l *v1alpha1.DistLock) *v1alpha1.DistLock {
	t.Helper()
	l = fixture.Await(t, admin, l, "in a session", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].Ref != nil && l.Status.Holders[0].Ref.Kind == "DistLock"
	})
	return read(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: l.Namespace, Name: l.Status.Holders[0].Ref.Name}})
}

// Without a session, its lease would end the hold.
func TestSession_ReleaseRetriedAfterRejection_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	l := lockIn(t, ns, "ledger", steady)
	p := newProgramOf(t, ns, []lock.ClientOption{lock.Sessions("sessions")})
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	bound(t, l)
	var refusals atomic.Int32
	p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if req.Method == http.MethodPut && strings.Contains(req.URL.Path, "/distlocks/ledger/status") && refusals.Add(1) <= 2 {
			return answered(req, http.StatusUnprocessableEntity, nil), nil
		}
		return next.RoundTrip(req)
	})
	if err := h.Release(t.Context()); err == nil {
		t.Error("the rejection was not reported")
	}
	fixture.Await(t, admin, l, "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 })
}

// beats waits for so many heartbeats of a session.
func beats(t *testing.T, session *v1alpha1.DistLock, times int) {
	t.Helper()
	var last metav1.MicroTime
	fixture.Await(t, admin, session, "renewed so often", func(l *v1alpha1.DistLock) bool {
		if len(l.Status.Holders) == 1 && !l.Status.Holders[0].RenewTime.Equal(&last) {
			last = l.Status.Holders[0].RenewTime
			times--
		}
		return times < 0
	})
}

// A client renews one hold on behalf of all its holds.
func TestSession_RenewsOnlySessionLock_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	p := newSessionProgram(t, ns)
	var locks []*v1alpha1.DistLock
	var holds []*lock.Hold
	for i := range 20 {
		locks = append(locks, lockIn(t, ns, fmt.Sprint("ledger-", i), steady))
		h, err := p.Acquire(t.Context(), locks[i].Name)
		fixture.Must(t, err)
		holds = append(holds, h)
	}
	shared, err := p.Acquire(t.Context(), lockIn(t, ns, "shared", steady).Name, lock.Shared())
	fixture.Must(t, err)
	var session *v1alpha1.DistLock
	for _, l := range locks {
		session = bound(t, l)
	}
	before := map[string]string{}
	for _, l := range locks {
		before[l.Name] = read(t, l).ResourceVersion
	}
	beats(t, session, 4) // longer than a lease
	for i, l := range locks {
		if now := read(t, l).ResourceVersion; now != before[l.Name] {
			t.Errorf("%s was written", l.Name)
		}
		if left := holds[i].Left(); holds[i].Context().Err() != nil || left <= 0 || left > fixture.SteadyLease {
			t.Errorf("%s: %s left, %v", l.Name, left, context.Cause(holds[i].Context()))
		}
	}
	fixture.Must(t, holds[0].Check(t.Context()))
	fixture.Must(t, holds[0].Release(t.Context()))
	again, err := p.Acquire(t.Context(), locks[0].Name)
	fixture.Must(t, err)
	fixture.Must(t, errors.Join(again.Release(t.Context()), shared.Release(t.Context())))
	fixture.Must(t, p.shutDown(t.Context()))
	for _, l := range append(locks, session) {
		if now := read(t, l); !free(now) {
			t.Errorf("%s is held after Close: %+v", l.Name, now.Status)
		}
	}
	untilNoClaims(t, ns)
}

// All holds of a dead process end with its session.
func TestSession_HoldsEndWithDeadProcess_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	p, other := newSessionProgram(t, ns), newProgram(t, ns)
	var holds []*lock.Hold
	for _, name := range []string{"waited-for", "ledger"} {
		l := lockIn(t, ns, name, steady)
		h, err := other.Acquire(t.Context(), name) // so that p has to wait, and has a LockClaim
		fixture.Must(t, err)
		acquired := make(chan *lock.Hold)
		go func() {
			h, err := p.Acquire(t.Context(), name)
			if err != nil {
				t.Error(err)
			}
			acquired <- h
		}()
		fixture.Await(t, admin, l, "waited for", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
		fixture.Must(t, h.Release(t.Context()))
		holds = append(holds, <-acquired)
		bound(t, l)
	}
	p.behave(unreachable)
	for i, name := range []string{"waited-for", "ledger"} {
		h, err := other.Acquire(t.Context(), name)
		fixture.Must(t, err)
		if !errors.Is(context.Cause(holds[i].Context()), lock.ErrLost) {
			t.Errorf("%s: the lock has another holder, and the cause is %v", name, context.Cause(holds[i].Context()))
		}
		fixture.Must(t, h.Release(t.Context()))
	}
	p.behave(nil)
	for _, h := range holds {
		if err := h.Release(t.Context()); !errors.Is(err, lock.ErrNotHeld) {
			t.Errorf("%s: got %v", h.Name(), err)
		}
	}
	// It gets another session.
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	bound(t, read(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}))
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, p.Close(t.Context()))
	untilNoClaims(t, ns)
}

// A holder in a session is notified of a revocation.
func TestSession_RevokeReachesHolder_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	p := newSessionProgram(t, ns)
	l, other := lockIn(t, ns, "ledger", steady), lockIn(t, ns, "other", steady)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	kept, err := p.Acquire(t.Context(), "other")
	fixture.Must(t, err)
	bound(t, other)
	session := bound(t, l)
	revoke(t, l)
	<-h.Lost()
	wantIs(t, context.Cause(h.Context()), lock.ErrRevoked)
	fixture.Must(t, h.Release(t.Context()))
	beats(t, session, 2)
	fixture.Must(t, errors.Join(kept.Check(t.Context()), kept.Release(t.Context())))
}

// A client with a stalled watch can't see a revocation, so its heartbeats stop counting. The controller ends the
// revoked hold only after the holder has stopped.
func TestSession_StalledWatchStopsHolder_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	p, other := newSessionProgram(t, ns), newProgram(t, ns)
	silent := make(chan struct{})
	p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if what := described(req); what != "WATCH distlocks" && (what != "GET distlocks" || !req.URL.Query().Has("fieldSelector")) {
			return next.RoundTrip(req)
		}
		answer, err := next.RoundTrip(req)
		if err == nil {
			answer.Body = stallingBody{answer.Body, silent, req.Context()}
		}
		return answer, err
	})
	l := lockIn(t, ns, "ledger", steady)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	session := bound(t, l)
	close(silent)
	beats(t, session, 1)
	revoke(t, l)
	taken, err := other.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	if h.Context().Err() == nil {
		t.Errorf("the lock has another holder, but the hold lasts for %s", h.Left())
	}
	fixture.Must(t, taken.Release(t.Context()))
	p.behave(nil)
	wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
}

// stallingBody is a response body that stops delivering data.
type stallingBody struct {
	io.ReadCloser
	silent <-chan struct{}
	ctx    context.Context //nolint:containedctx // of the request
}

// Read implements io.Reader.
func (b stallingBody) Read(to []byte) (int, error) {
	n, err := b.ReadCloser.Read(to)
	select {
	case <-b.silent:
		<-b.ctx.Done()
		return 0, b.ctx.Err()
	default:
		return n, err
	}
}

// A turn needs at least half of the lease, so an older hold is renewed first. That renewal must keep the hold in its
// session.
func TestSession_LocalTurnsStayInSession_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	l, clock := lockIn(t, ns, "ledger", steady), &lock.Clock{}
	p := newProgramOf(t, ns, []lock.ClientOption{lock.Sessions("sessions"), lock.WithClock(clock)})
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	session := bound(t, l)
	waiting := queueLocalWaiters(t, p, 1, longTimeSlice)[0]
	beats(t, session, 1) // so that the session outlasts the jump
	fixture.Must(t, context.Cause(h.Context()))
	const jump = fixture.SteadyLease * 5 / 12
	clock.Jump(jump, jump)
	fixture.Must(t, h.Release(t.Context()))
	next := waiting.hold(t)
	if next.Token() != h.Token() {
		t.Errorf("token %d after %d: it was not passed on", next.Token(), h.Token())
	}
	if left := next.Left(); left > fixture.SteadyLease {
		t.Errorf("the hold would last for %s without its session", left)
	}
	fixture.Must(t, next.Release(t.Context()))
}

// The API server may reject binding a hold, as the policy distlock-guard-holds does.
func TestSession_IneligibleHoldRenewsItself_Slow(t *testing.T) {
	t.Parallel()
	ns := withSessions(t)
	p := newSessionProgram(t, ns)
	refused := make(chan struct{}, 100)
	p.behave(only("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		if bytes.Contains(body, []byte(`"kind":"DistLock","name":"sessions.`)) {
			refused <- struct{}{}
			return answered(req, http.StatusForbidden, nil), nil
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		return next.RoundTrip(req)
	}))
	l := lockIn(t, ns, "ledger", steady)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	select {
	case <-refused:
	case <-h.Lost():
		t.Fatal("the hold was lost before it tried to join a session")
	}
	fixture.Await(t, admin, l, "renewed for longer than a lease, or lost", func(l *v1alpha1.DistLock) bool {
		return free(l) || l.Status.Holders[0].RenewTime.Sub(l.Status.Holders[0].AcquireTime.Time) > fixture.SteadyLease+time.Second
	})
	fixture.Must(t, errors.Join(h.Check(t.Context()), h.Release(t.Context())))
}

// Holds renew individually if sessions are unavailable.
func TestSession_FallbackWithoutParent(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramOf(t, ns, []lock.ClientOption{lock.Sessions("sessions"), lock.WithClock(clock)}) // there is no such lock
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		for range 4 {
			renews(t, h, clock)
		}
		fixture.Must(t, errors.Join(h.Context().Err(), h.Release(t.Context())))
		var locks v1alpha1.DistLockList
		fixture.Must(t, admin.List(t.Context(), &locks, client.InNamespace(ns)))
		if len(locks.Items) != 1 {
			t.Errorf("there are %d locks", len(locks.Items))
		}
	})
}

// A session renews all holds with one write, and loses them together.
func TestSession_AcquiresInOneWriteAndLosesHoldsTogether(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "sessions", v1alpha1.DistLockSpec{PerKey: true})
		p := newSessionProgram(t, ns)
		var created sync.Once
		p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if name := path.Base(req.URL.Path); strings.HasPrefix(name, "sessions.") {
				created.Do(func() { lockIn(t, ns, name, v1alpha1.DistLockSpec{}) }) // as the controller would
			}
			return next.RoundTrip(req)
		})
		var holds []*lock.Hold
		for _, name := range []string{"a", "b", "c"} {
			l := lockIn(t, ns, name, v1alpha1.DistLockSpec{})
			h, err := p.Acquire(t.Context(), name)
			fixture.Must(t, err)
			bound(t, l)
			holds = append(holds, h)
		}
		<-time.After(time.Second)
		p.taken()
		<-time.After(time.Minute)
		if writes := count(p.taken(), "PUT distlocks/status"); writes != 12 {
			t.Errorf("%d writes in a minute, want one every five seconds", writes)
		}
		for _, h := range holds {
			fixture.Must(t, context.Cause(h.Context()))
		}
		p.behave(unreachable)
		<-time.After(14 * time.Second)
		for _, h := range holds {
			wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		}
	})
}

// A bound hold has no lease, and never ends by time.
func TestSession_BoundHoldNeverExpires(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		l.Status.Holders = []v1alpha1.Hold{stored("job/a/1", 0)}
		l.Status.FencingToken = 1
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		for range 2 {
			if _, err := p.TryAcquire(t.Context(), "ledger"); err == nil {
				t.Fatal("it was expired")
			}
			clock.Jump(24*time.Hour, 24*time.Hour)
		}
	})
}
