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

func keyed(ns, name string) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}
}

// A per-key lock is created for its first request.
func TestPerKey_CreatedOnFirstRequest(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p, other := newProgram(t, ns), newProgram(t, ns)
	tried, err := p.TryAcquire(t.Context(), "orders.1")
	fixture.Must(t, err)
	acquired, err := p.Acquire(t.Context(), "orders.2")
	fixture.Must(t, err)
	fixture.Must(t, p.Do(t.Context(), "orders.3", func(context.Context, *lock.Hold) error { return nil }))
	fixture.Must(t, p.Lead(t.Context(), "orders.4", func(context.Context, *lock.Hold) error { return nil }))
	for _, name := range []string{"orders.1", "orders.2"} {
		if _, err := other.TryAcquire(t.Context(), name); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	for _, h := range []*lock.Hold{tried, acquired} {
		fixture.Must(t, h.Release(t.Context()))
	}
	// Deleting a lock that the client has cached does not cause an error.
	fixture.Must(t, admin.Delete(t.Context(), keyed(ns, "orders.1")))
	again, err := p.TryAcquire(t.Context(), "orders.1")
	fixture.Must(t, err)
	if again.Token() <= tried.Token() {
		t.Errorf("token %d after %d", again.Token(), tried.Token())
	}
	fixture.Must(t, again.Release(t.Context()))
	untilNoClaims(t, ns)
}

// Many clients can request a new key at the same time.
func TestPerKey_ConcurrentFirstRequests(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	var (
		all                         sync.WaitGroup
		inside, runs, won, answered atomic.Int32
		allAnswered                 = make(chan struct{})
	)
	for i := range 20 {
		p := newProgram(t, ns)
		all.Go(func() {
			if i%2 == 0 {
				if err := p.Do(t.Context(), "orders.4711", func(context.Context, *lock.Hold) error {
					if inside.Add(1) > 1 {
						t.Error("two holds overlap")
					}
					runs.Add(1)
					inside.Add(-1)
					return nil
				}); err != nil {
					t.Error(err)
				}
				return
			}
			h, err := p.TryAcquire(t.Context(), "orders.4712")
			if answered.Add(1) == 10 {
				close(allAnswered)
			}
			if err == nil {
				won.Add(1)
				<-allAnswered
				err = h.Release(t.Context())
			}
			if err != nil && !errors.Is(err, lock.ErrHeld) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if runs.Load() != 10 || won.Load() != 1 {
		t.Errorf("%d runs; %d got the lock that they tried", runs.Load(), won.Load())
	}
	untilNoClaims(t, ns)
}

// A per-key lock that is deleted while it has a waiter is created again.
func TestPerKey_RecreatedForWaiter_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	l := lockIn(t, ns, "orders.4711", steady)
	holder, waiter := newProgram(t, ns), newProgram(t, ns)
	h, err := holder.Acquire(t.Context(), l.Name)
	fixture.Must(t, err)
	waiting := acquire(t, waiter, l.Name)
	waiter.awaitRequest(t, "WATCH distlocks")
	// The lock must be released and deleted in one step, because a held lock can't be deleted and a free one would be
	// acquired.
	heldUp, letGo := held()
	waiter.behave(heldUp)
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, admin.Delete(t.Context(), l))
	letGo()
	startController(t, ns)
	fixture.Must(t, waiting.hold(t).Release(t.Context()))
	untilNoClaims(t, ns)
}

// The lock has been created but not yet granted.
func TestPerKey_NewLockAcquiredImmediately(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns)
	tried := make(chan error, 1)
	go func() {
		h, err := p.TryAcquire(t.Context(), "orders.4711")
		if err == nil {
			err = h.Release(t.Context())
		}
		tried <- err
	}()
	p.awaitRequest(t, "POST lockclaims")
	lockIn(t, ns, "orders.4711", v1alpha1.DistLockSpec{})
	fixture.Must(t, <-tried)
	untilNoClaims(t, ns)
}

// Without a controller, the lock for a new key is not created.
func TestPerKey_NoController_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns)
	begun := time.Now()
	if _, err := p.TryAcquire(t.Context(), "orders.4711"); !errors.Is(err, lock.ErrNotMade) || errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrNoLock) {
		t.Errorf("TryAcquire: %v", err)
	}
	if d := time.Since(begun); d < 9*time.Second || d > time.Minute {
		t.Errorf("after %v", d)
	}
	if _, err := p.Acquire(t.Context(), "orders.4711", lock.Wait(10*time.Second)); !errors.Is(err, lock.ErrNotMade) || errors.Is(err, lock.ErrHeld) {
		t.Errorf("Acquire: %v", err)
	}
	untilNoClaims(t, ns)
	waiting := acquire(t, p, "orders.4711")
	startController(t, ns)
	fixture.Must(t, waiting.hold(t).Release(t.Context()))
}

// A key with a misspelled parent is reported as a missing lock.
func TestPerKey_MisspelledParent(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	lockIn(t, ns, "customers", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	for name, says := range map[string]string{"order.4711": "DistLock order exists", "orders.eu.1": "orders.b32--mv2s4mi", "customers.7": "DistLock customers exists and has spec.perKey"} {
		_, tried := p.TryAcquire(t.Context(), name)
		_, acquired := p.Acquire(t.Context(), name)
		for _, err := range []error{tried, acquired} {
			if !errors.Is(err, lock.ErrNoLock) || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
	if _, err := p.TryAcquire(t.Context(), "orders.4711", lock.Permits(2)); err == nil || !strings.Contains(err.Error(), "has no spec.capacity") {
		t.Errorf("permits: got %v", err)
	}
	untilNoClaims(t, ns)
}
