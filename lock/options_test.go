package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Invalid options are rejected.
func TestOptions_Invalid(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		p := newProgram(t, ns)
		for name, c := range map[string]struct {
			options []lock.Option
			says    string
		}{
			"no wait":                 {[]lock.Option{lock.Wait(0)}, "lock.Wait: 0s"},
			"a wait before now":       {[]lock.Option{lock.Wait(-time.Second)}, "lock.Wait: -1s"},
			"a short lease":           {[]lock.Option{lock.Lease(2 * time.Second)}, "lock.Lease: 2s"},
			"a long lease":            {[]lock.Option{lock.Lease(time.Hour + time.Second)}, "lock.Lease: 1h0m1s"},
			"half a second of lease":  {[]lock.Option{lock.Lease(3500 * time.Millisecond)}, "lock.Lease: 3.5s"},
			"a switch for a name":     {[]lock.Option{lock.Once("True")}, `lock.Once: "True": is not a switch`},
			"no permits":              {[]lock.Option{lock.Permits(0)}, "lock.Permits: 0"},
			"too many permits":        {[]lock.Option{lock.Permits(1_000_001)}, "lock.Permits: 1000001"},
			"permits of an exclusive": {[]lock.Option{lock.Permits(2), lock.Exclusive()}, "lock.Exclusive"},
		} {
			_, acquired := p.Acquire(t.Context(), "ledger", c.options...)
			_, tried := p.TryAcquire(t.Context(), "ledger", c.options...)
			done := p.Do(t.Context(), "ledger", func(context.Context, *lock.Hold) error { return nil }, c.options...)
			led := p.Lead(t.Context(), "ledger", func(context.Context, *lock.Hold) error { return nil }, c.options...)
			for _, err := range []error{acquired, tried, done, led} {
				if !errors.Is(err, lock.ErrInvalid) || !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: got %v, want an ErrInvalid that contains %q", name, err, c.says)
				}
			}
		}
		if asked := p.taken(); len(asked) > 0 {
			t.Errorf("unexpected requests %q", asked)
		}
	})
}

// Invalid lock names are rejected.
func TestOptions_InvalidLockNames(t *testing.T) {
	t.Parallel()
	p := newProgram(t, namespace(t))
	if _, err := p.Acquire(t.Context(), "Nightly_run"); err == nil || !strings.Contains(err.Error(), `"Nightly_run"`) {
		t.Errorf("got %v", err)
	}
	if _, err := lock.NewClient(controlPlane.Config(), lock.Namespace("no/namespace")); err == nil || !strings.Contains(err.Error(), "lock.Namespace") {
		t.Errorf("got %v", err)
	}
	if asked := p.taken(); len(asked) > 0 {
		t.Errorf("unexpected requests %q", asked)
	}
}

// A hold has the requested lease duration.
func TestOptions_LeaseDuration(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 30})
		p := newProgram(t, ns)
		for want, options := range map[time.Duration][]lock.Option{
			30 * time.Second: nil,
			time.Minute:      {lock.Lease(time.Minute)},
		} {
			h, err := p.Acquire(t.Context(), "ledger", options...)
			fixture.Must(t, err)
			stored := read(t, l).Status.Holders[0]
			if got := time.Duration(*stored.LeaseDurationSeconds) * time.Second; got != want || stored.Owner != h.Owner() || stored.FencingToken != h.Token() {
				t.Errorf("stored %+v for a lease of %s by %s with token %d", stored, want, h.Owner(), h.Token())
			}
			// A margin of a tenth before the end, and counted from a moment ago.
			if left := time.Until(h.ValidUntil()); left > want-want/10 || left < want/2 {
				t.Errorf("valid for %s of a lease of %s", left, want)
			}
			if h.Name() != "ledger" || h.Context().Err() != nil {
				t.Errorf("%s, %v", h.Name(), h.Context().Err())
			}
			fixture.Must(t, h.Release(t.Context()))
		}
	})
}

// Otherwise every request with permits would be granted.
func TestSemaphore_PermitsWithoutCapacity(t *testing.T) {
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	_, acquired := p.Acquire(t.Context(), "ledger", lock.Permits(2))
	_, tried := p.TryAcquire(t.Context(), "ledger", lock.Permits(2))
	for _, err := range []error{acquired, tried} {
		if err == nil || !strings.Contains(err.Error(), "lock.Permits: 2: DistLock ledger has no spec.capacity") {
			t.Errorf("got %v", err)
		}
	}
	for _, options := range [][]lock.Option{{lock.Permits(2), lock.Shared()}, {lock.Shared(), lock.Permits(2)}} {
		_, err := p.Acquire(t.Context(), "ledger", options...)
		fixture.Must(t, err)
	}
	for _, h := range read(t, l).Status.Holders {
		if h.Mode != v1alpha1.Shared || h.Permits != 2 {
			t.Errorf("holds %+v", h)
		}
	}
}

// A request for more permits than the capacity fails immediately.
func TestSemaphore_PermitsExceedCapacity(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "pool", v1alpha1.DistLockSpec{Capacity: new(int32(4))})
	p, q := newProgram(t, ns), newProgram(t, ns)
	if _, err := p.Acquire(t.Context(), "pool", lock.Permits(5)); err == nil || !strings.Contains(err.Error(), "pool has only 4") {
		t.Errorf("got %v", err)
	}
	h, err := p.Acquire(t.Context(), "pool", lock.Permits(3))
	fixture.Must(t, err)
	waiting := acquire(t, q, "pool", lock.Permits(2))
	q.awaitRequest(t, "WATCH distlocks")
	l = read(t, l)
	l.Spec.Capacity = new(int32(1))
	fixture.Must(t, admin.Patch(t.Context(), l, client.Merge))
	if got := waiting.result(t); got.err == nil || !strings.Contains(got.err.Error(), "pool has only 1") {
		t.Errorf("while it waits: %v", got.err)
	}
	fixture.Must(t, h.Release(t.Context()))
	untilNoClaims(t, ns)
}

// Readers share the lock, and a writer excludes all others.
func TestMode_ReadersShareAndWriterExcludes(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "table", v1alpha1.DistLockSpec{})
	a, b, c := newProgram(t, ns), newProgram(t, ns), newProgram(t, ns)
	first, err := a.TryAcquire(t.Context(), "table", lock.Shared())
	fixture.Must(t, err)
	second, err := b.TryAcquire(t.Context(), "table", lock.Shared())
	fixture.Must(t, err)
	if first.Token() >= second.Token() {
		t.Errorf("token %d after %d", second.Token(), first.Token())
	}
	_, err = c.TryAcquire(t.Context(), "table")
	wantHeldBy(t, err, first)
	fixture.Must(t, first.Release(t.Context()))
	_, err = c.TryAcquire(t.Context(), "table", lock.Exclusive())
	wantHeldBy(t, err, second)
	fixture.Must(t, second.Release(t.Context()))
	alone, err := c.TryAcquire(t.Context(), "table")
	fixture.Must(t, err)
	_, err = a.TryAcquire(t.Context(), "table", lock.Shared())
	wantHeldBy(t, err, alone)
	fixture.Must(t, alone.Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
}

// Holders share a semaphore according to their permits.
func TestSemaphore_SharedByPermits(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "pool", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
	startController(t, ns)
	a, b, c := newProgram(t, ns), newProgram(t, ns), newProgram(t, ns)
	two, err := a.Acquire(t.Context(), "pool", lock.Permits(2))
	fixture.Must(t, err)
	one, err := b.Acquire(t.Context(), "pool") // with a capacity: Shared, one permit
	fixture.Must(t, err)
	_, err = c.TryAcquire(t.Context(), "pool")
	wantHeldBy(t, err, two)
	waiting := acquire(t, c, "pool", lock.Permits(2))
	fixture.Await(t, admin, l, "queued", queued(1))
	behind := acquire(t, b, "pool")
	fixture.Await(t, admin, l, "queued", queued(2))
	fixture.Must(t, one.Release(t.Context())) // one permit is free; the head wants two
	waiting.stillWaits(t)
	behind.stillWaits(t)
	fixture.Must(t, two.Release(t.Context())) // both fit now, and are granted in that write
	x, y := waiting.hold(t), behind.hold(t)
	if x.Token() != y.Token() || x.Token() <= two.Token() {
		t.Errorf("tokens %d and %d after %d", x.Token(), y.Token(), two.Token())
	}
	if now := read(t, l); len(now.Status.Holders) != 2 {
		t.Errorf("holders: %+v", now.Status.Holders)
	}
	alone := acquire(t, a, "pool", lock.Exclusive())
	fixture.Await(t, admin, l, "queued", queued(1))
	fixture.Must(t, x.Release(t.Context()))
	alone.stillWaits(t)
	fixture.Must(t, y.Release(t.Context()))
	fixture.Must(t, alone.hold(t).Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}
