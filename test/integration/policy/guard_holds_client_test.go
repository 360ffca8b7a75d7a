package policy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
	"github.com/distlock-dev/distlock/internal/testing/leftover"
	locks "github.com/distlock-dev/distlock/lock"
)

// program returns a client of package lock that runs in the caller's pod.
func (c *caller) program(t *testing.T) *locks.Client {
	t.Helper()
	t.Setenv("POD_NAMESPACE", c.pod.Namespace)
	t.Setenv("POD_NAME", c.pod.Name)
	t.Setenv("POD_UID", string(c.pod.UID))
	var holds leftover.Holds
	p, err := locks.NewClient(c.config, holds.Track())
	fixture.Must(t, err)
	t.Cleanup(func() {
		if err := holds.Close(context.WithoutCancel(t.Context()), p); err != nil {
			t.Error(err)
		}
	})
	return p
}

// startController runs the controller for a namespace until the test ends.
func startController(t *testing.T, namespace string) {
	t.Helper()
	account := rest.CopyConfig(adminConfig)
	account.Impersonate.UserName = v1alpha1.ControllerUser
	inprocess.Start(t, account, inprocess.Options{Namespaces: []string{namespace}})
}

// acquireAsync acquires a lock in the background, and returns the result.
func acquireAsync(t *testing.T, p *locks.Client, name string, options ...locks.Option) <-chan *locks.Hold {
	t.Helper()
	got := make(chan *locks.Hold, 1)
	go func() {
		defer close(got)
		h, err := p.Acquire(t.Context(), name, options...)
		if err != nil {
			t.Errorf("waiting for the lock: %v", err)
			return
		}
		got <- h
	}()
	return got
}

// releaseNext waits for a background acquisition, and releases its hold.
func releaseNext(t *testing.T, got <-chan *locks.Hold) {
	t.Helper()
	h := <-got
	if h == nil {
		t.FailNow() // asked has reported the error
	}
	fixture.Must(t, h.Release(t.Context()))
}

func awaitQueue(t *testing.T, l *v1alpha1.DistLock, waiting int) {
	t.Helper()
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error {
		if err := admin.Get(ctx, client.ObjectKeyFromObject(l), l); err != nil || len(l.Status.Queue) == waiting {
			return err
		}
		return fmt.Errorf("%d wait in the queue, want %d", len(l.Status.Queue), waiting)
	}))
}

// Applications in pods run one at a time under hold ownership.
func TestGuardHolds_ApplicationsInPods_Slow(t *testing.T) {
	ns := guardedNamespace(t)
	startController(t, ns)
	a, b := newCaller(t, ns, "a", holder).program(t), newCaller(t, ns, "b", holder).program(t)
	l := stored(t, ns, v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds, Remember: 3}, nil, nil)
	first, err := a.Acquire(t.Context(), l.Name, locks.Once("first"))
	fixture.Must(t, err)
	second := acquireAsync(t, b, l.Name)
	awaitQueue(t, l, 1)
	renewed := l.Status.Holders[0].RenewTime
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error {
		if err := admin.Get(ctx, client.ObjectKeyFromObject(l), l); err != nil || l.Status.Holders[0].RenewTime.After(renewed.Time) {
			return err
		}
		return errors.New("not renewed yet")
	}))
	third := acquireAsync(t, a, l.Name)
	awaitQueue(t, l, 2)
	fixture.Must(t, first.Complete(t.Context()))
	releaseNext(t, second)
	releaseNext(t, third)

	one, err := a.Acquire(t.Context(), l.Name, locks.Shared())
	fixture.Must(t, err)
	another, err := b.Acquire(t.Context(), l.Name, locks.Shared())
	fixture.Must(t, err)
	fixture.Must(t, one.Release(t.Context()))
	fixture.Must(t, another.Release(t.Context()))
}

// deniedWrites returns a channel that receives each denied write of a lock. Call it before program.
func (c *caller) deniedWrites() <-chan struct{} {
	refused := make(chan struct{}, 1)
	c.config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(r)
			if err == nil && r.Method == http.MethodPut && answer.StatusCode == http.StatusForbidden {
				select {
				case refused <- struct{}{}:
				default:
				}
			}
			return answer, err
		})
	})
	return refused
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A program may not expire a dead holder here, so it waits for the controller. Meanwhile it can use the remaining
// capacity.
func TestGuardHolds_ControllerExpiresDeadHolders_Slow(t *testing.T) {
	ns := guardedNamespace(t)
	me, dead := newCaller(t, ns, "me", holder), newCaller(t, ns, "dead", holder)
	refused, p := me.deniedWrites(), me.program(t)
	r := dead.request(v1alpha1.Exclusive)
	r.LeaseDurationSeconds = new(int32(3))
	alone := stored(t, ns, v1alpha1.DistLockSpec{LeaseDurationSeconds: 3}, []v1alpha1.Waiter{r}, nil)
	r.Mode = v1alpha1.Shared
	room := stored(t, ns, v1alpha1.DistLockSpec{Capacity: new(int32(2))}, []v1alpha1.Waiter{r}, nil)
	if _, err := p.TryAcquire(t.Context(), room.Name, locks.Permits(2)); !errors.Is(err, locks.ErrHeld) {
		t.Errorf("a lock without room: %v", err)
	}
	waiting := acquireAsync(t, p, alone.Name, locks.Lease(fixture.SteadyLease))
	<-refused // it has seen that the holder is dead
	if _, err := p.TryAcquire(t.Context(), room.Name, locks.Permits(2)); !errors.Is(err, locks.ErrHeld) {
		t.Errorf("a lock without room, whose holder is dead: %v", err)
	}
	h, err := p.TryAcquire(t.Context(), room.Name)
	fixture.Must(t, err)
	fixture.Must(t, h.Release(t.Context()))

	startController(t, ns)
	releaseNext(t, waiting)
}

// Only the controller adds claims to the queue, so a program can't acquire the lock with a claim that is not queued
// yet.
func TestGuardHolds_UnqueuedClientWaitsForController_Slow(t *testing.T) {
	ns := guardedNamespace(t)
	me, other := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder)
	refused, p := me.deniedWrites(), me.program(t)
	l := stored(t, ns, v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds}, []v1alpha1.Waiter{other.request(v1alpha1.Exclusive)}, nil)
	waiting := acquireAsync(t, p, l.Name)
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error {
		var claims v1alpha1.LockClaimList
		if err := admin.List(ctx, &claims, client.InNamespace(ns)); err != nil || len(claims.Items) == 1 {
			return err
		}
		return errors.New("no claim yet")
	}))
	writeOf(t, release(other, l))(l)
	fixture.Must(t, other.Status().Update(t.Context(), l))
	<-refused
	startController(t, ns)
	releaseNext(t, waiting)
}

// A user with the oversee verb can revoke a hold.
func TestGuardHolds_OverseerRevokes_Slow(t *testing.T) {
	ns := guardedNamespace(t)
	p, overseer := newCaller(t, ns, "me", holder).program(t), newCaller(t, ns, "", holder, overseerRole)
	l := stored(t, ns, v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds}, nil, nil)
	h, err := p.Acquire(t.Context(), l.Name)
	fixture.Must(t, err)
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error { // a renewal may intervene
		if err := overseer.Get(ctx, client.ObjectKeyFromObject(l), l); err != nil {
			return err
		}
		l.Status.Holders[0].RevokeTime = new(l.Status.Holders[0].RenewTime)
		return overseer.Status().Update(ctx, l)
	}))
	<-h.Lost()
	if err := context.Cause(h.Context()); !errors.Is(err, locks.ErrRevoked) {
		t.Error(err)
	}
}
