package lock_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Clients with overlapping sets of locks never work concurrently.
func TestMultiLock_MutualExclusion(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	for _, name := range []string{"a", "b", "c"} {
		lockIn(t, ns, name, v1alpha1.DistLockSpec{})
	}
	var inUse [3]atomic.Int32
	var last atomic.Int64
	var programs sync.WaitGroup
	for _, wants := range []string{"a,b", "b,a", "b,c", "c,a,b", "b"} {
		p := newProgram(t, ns)
		programs.Go(func() {
			for range 4 {
				h, err := p.AcquireAll(t.Context(), strings.Split(wants, ","), lock.Lease(fixture.SteadyLease))
				if err != nil {
					t.Errorf("%s: %v", wants, err)
					return
				}
				if before := last.Swap(h.Token()); h.Token() <= before { // all want b
					t.Errorf("%s: token %d after %d", wants, h.Token(), before)
				}
				for name := range strings.SplitSeq(wants, ",") {
					if n := inUse[name[0]-'a'].Add(1); n != 1 {
						t.Errorf("%d work with %s", n, name)
					}
				}
				if h.Name() != wants || h.Check(t.Context()) != nil {
					t.Errorf("holds %s, wants %s: %v", h.Name(), wants, h.Check(t.Context()))
				}
				for name := range strings.SplitSeq(wants, ",") {
					inUse[name[0]-'a'].Add(-1)
				}
				if err := h.Release(t.Context()); err != nil {
					t.Errorf("%s: %v", wants, err)
				}
			}
		})
	}
	programs.Wait()
	for _, name := range []string{"a", "b", "c"} {
		fixture.Await(t, admin, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}, "free", free)
	}
}

// A holder that loses one of its locks must stop.
func TestMultiLock_LosingOneStopsHolder_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "a", v1alpha1.DistLockSpec{})
	b := lockIn(t, ns, "b", v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(1))})
	h, err := newProgram(t, ns).AcquireAll(t.Context(), []string{"a", "b"}, lock.Lease(fixture.SteadyLease))
	fixture.Must(t, err)
	<-h.Lost()
	if cause := context.Cause(h.Context()); !errors.Is(cause, lock.ErrRevoked) {
		t.Errorf("lost because %v", cause)
	}
	fixture.Must(t, h.Release(t.Context()))
	fixture.Await(t, admin, b, "free", free)
}

// A multi-lock request reports that the controller is unavailable.
func TestMultiLock_ControllerUnavailable(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "a", v1alpha1.DistLockSpec{})
		lockIn(t, ns, "b", v1alpha1.DistLockSpec{})
		_, err := newProgram(t, ns).AcquireAll(t.Context(), []string{"a", "b"}, lock.Wait(5*time.Second))
		if errors.Is(err, lock.ErrHeld) || !strings.Contains(err.Error(), "controller is running") {
			t.Errorf("with free locks and no controller: %v", err)
		}
	})
}

// A multi-lock request reports why it acquired nothing.
func TestMultiLock_ErrorGivesReason(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "a", v1alpha1.DistLockSpec{})
	b := lockIn(t, ns, "b", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	held, err := p.Acquire(t.Context(), "b")
	fixture.Must(t, err)
	if _, err := p.AcquireAll(t.Context(), []string{"a", "b"}, lock.Wait(5*time.Second)); !errors.Is(err, lock.ErrHeld) {
		t.Errorf("while b is held: %v", err)
	}
	if _, err := p.AcquireAll(t.Context(), []string{"a", "missing"}); !errors.Is(err, lock.ErrNoLock) {
		t.Errorf("with a lock that is missing: %v", err)
	}
	for _, names := range [][]string{nil, {"a", "B"}} {
		if _, err := p.AcquireAll(t.Context(), names); err == nil {
			t.Errorf("%q are accepted", names)
		}
	}
	if _, err := p.AcquireAll(t.Context(), []string{"a", "b"}, lock.Permits(1)); err == nil {
		t.Error("permits are accepted")
	}
	fixture.Must(t, held.Release(t.Context()))
	fixture.Await(t, admin, b, "free", free)
}

// Transfers between two accounts succeed although single-lock callers always wait for both. The simulator checks how soon,
// in TestMultiLock_ServedWithinTimeout.
func TestDoAll_BusyLocks(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	busy, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for _, name := range []string{"a", "b"} {
		l := lockIn(t, ns, name, v1alpha1.DistLockSpec{})
		for range 4 {
			p := newProgram(t, ns)
			callers.Go(func() {
				for busy.Err() == nil {
					_ = p.Do(busy, name, func(ctx context.Context, _ *lock.Hold) error {
						working, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
						defer cancel()
						<-working.Done()
						return nil
					})
				}
			})
		}
		fixture.Await(t, admin, l, "busy", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) > 1 })
	}
	transfer := func(context.Context, *lock.Hold) error { return nil }
	// The collection delay is a tenth of the generous timeout. A priority leaves two seconds of it.
	ahead := lock.Ahead(waitTimeout/10 - 2*time.Second)
	fixture.Must(t, newProgram(t, ns).DoAll(t.Context(), []string{"a", "b"}, transfer, lock.Wait(waitTimeout), ahead))
}
