package lock_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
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

// At the limit, a new key is rejected until an idle key is evicted.
func TestPerKey_LimitReached(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns, func(r *controllers.Reconciler) { r.MaxKeys = 2 })
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns).Client
	first := holdOn(t, p, "orders.1")
	holdOn(t, p, "orders.2", lock.Shared())
	lockIn(t, ns, "other", v1alpha1.DistLockSpec{})
	lockIn(t, ns, "another", v1alpha1.DistLockSpec{})
	fixture.Must(t, holdOn(t, p, "another,other").Release(t.Context())) // the controller has seen the keys by now
	for _, names := range [][]string{{"orders.3"}, {"other", "orders.3"}} {
		_, err := p.AcquireAll(t.Context(), names, lock.Wait(time.Minute))
		if !errors.Is(err, lock.ErrTooManyKeys) || !strings.Contains(err.Error(), "--max-keys") {
			t.Fatalf("%q: %v", names, err)
		}
	}
	holdOn(t, p, "orders.2", lock.Shared())
	fixture.Must(t, first.Release(t.Context()))
	fixture.Until(t, "admitted", func() bool { return p.Do(t.Context(), "orders.3", nothing) == nil })
}

// An idle key is deleted after the configured retention.
func TestPerKey_Retention(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns, func(r *controllers.Reconciler) { r.KeyRetention = time.Second })
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns).Client
	first := holdOn(t, p, "orders.1")
	fixture.Must(t, first.Release(t.Context()))
	fixture.Until(t, "deleted", func() bool {
		return apierrors.IsNotFound(admin.Get(t.Context(), types.NamespacedName{Namespace: ns, Name: "orders.1"}, &v1alpha1.DistLock{}))
	})
	wantEqual(t, "greater token", holdOn(t, p, "orders.1").Token() > first.Token(), true)
}

// A quota that allows no more keys is named in the error, with the remedy.
func TestPerKey_QuotaReached(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	full := corev1.ResourceList{"count/distlocks.distlock.dev": resource.MustParse("1")}
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "distlock"}, Spec: corev1.ResourceQuotaSpec{Hard: full}}
	fixture.Must(t, admin.Create(t.Context(), quota))
	quota.Status = corev1.ResourceQuotaStatus{Hard: full, Used: full} // as the quota controller would
	fixture.Must(t, admin.Status().Update(t.Context(), quota))
	fixture.Until(t, "the quota is enforced", func() bool {
		probe := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe"}}
		err := admin.Create(t.Context(), probe, client.DryRunAll)
		return err != nil && strings.Contains(err.Error(), "exceeded quota")
	})
	err := newProgram(t, ns).Do(t.Context(), "orders.1", nothing, lock.Wait(time.Minute))
	if !errors.Is(err, lock.ErrTooManyKeys) || !strings.Contains(err.Error(), "exceeded quota: distlock") || !strings.Contains(err.Error(), "raise the ResourceQuota") {
		t.Errorf("got %v", err)
	}
}

// createHeldKey creates a key that another client holds, in place of the controller.
func createHeldKey(t *testing.T, parent *v1alpha1.DistLock, name string) {
	t.Helper()
	key := protocol.LockForKey(parent, name)
	fixture.Must(t, admin.Create(t.Context(), key, fixture.AsImport))
	s, err := protocol.StateOf(key)
	fixture.Must(t, err)
	s, err = s.Grant(protocol.NewWaiter(key.Spec, "other", nil, nil, new(int32(3600)), nil), time.Now())
	fixture.Must(t, err)
	key.Status = s.Status
	fixture.Must(t, admin.Status().Update(t.Context(), key))
}

// A timeout quotes the rejection in the claim only while the key is missing, and matches what it would without the quote.
func TestPerKey_RejectionInTimeout(t *testing.T) {
	t.Parallel()
	const rejection = "the label team is required"
	for name, c := range map[string]struct {
		locks         []string
		created       string // after the rejection
		want, wantNot error
		wantQuote     bool
	}{
		"missing":                 {locks: []string{"orders.1"}, want: lock.ErrNotMade, wantNot: lock.ErrBusy, wantQuote: true},
		"other key answered":      {locks: []string{"orders.1"}, created: "orders.2", want: lock.ErrBusy, wantNot: lock.ErrNotMade, wantQuote: true},
		"created":                 {locks: []string{"orders.1"}, created: "orders.1", want: lock.ErrHeld, wantNot: lock.ErrNotMade},
		"multi-lock, two missing": {locks: []string{"orders.1", "orders.3"}, want: lock.ErrNotMade, wantNot: lock.ErrBusy, wantQuote: true},
		"multi-lock, created":     {locks: []string{"orders.1", "orders.3"}, created: "orders.1", want: lock.ErrHeld, wantNot: lock.ErrNotMade},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				parent := lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
				p := newProgram(t, ns)
				result, other := make(chan error, 1), make(chan error, 1)
				go func() {
					_, err := p.AcquireAll(t.Context(), c.locks, lock.Wait(30*time.Second))
					result <- err
				}()
				<-time.After(time.Second)
				var claims v1alpha1.LockClaimList
				fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
				claim := &claims.Items[0]
				lockclaim.SetCondition(claim, metav1.ConditionFalse, v1alpha1.ReasonLockNotFound, lockclaim.KeyRejectionMessage("orders.1", rejection))
				fixture.Must(t, admin.Status().Update(t.Context(), claim))
				go func() {
					_, err := p.Acquire(t.Context(), "orders.2", lock.Wait(25*time.Second))
					other <- err
				}()
				<-time.After(5 * time.Second)
				if c.created != "" {
					createHeldKey(t, parent, c.created)
				}
				if err := <-other; err == nil || strings.Contains(err.Error(), rejection) {
					t.Errorf("the request for another key: %v", err)
				}
				err := <-result
				if !errors.Is(err, c.want) || errors.Is(err, c.wantNot) || strings.Contains(err.Error(), rejection) != c.wantQuote {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
