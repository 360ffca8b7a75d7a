package lock_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Acquiring a free lock takes one write and no read.
func TestAcquire_FreeLockCostsOneWrite(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}) // no renewal is due meanwhile
		p := newProgram(t, ns)
		var last int64
		for round := range 5 {
			h, err := p.Acquire(t.Context(), "ledger")
			fixture.Must(t, err)
			acquired := p.taken()
			fixture.Must(t, h.Release(t.Context()))
			released := p.taken()
			if h.Token() <= last {
				t.Errorf("token %d after %d", h.Token(), last)
			}
			last = h.Token()
			if round == 0 {
				continue // it has to read once
			}
			if want := []string{"PUT distlocks/status"}; !slices.Equal(acquired, want) || !slices.Equal(released, want) {
				t.Errorf("acquired with %q and released with %q, want %q each", acquired, released, want)
			}
		}
	})
}

// The error for a held lock names its holder.
func TestAcquire_ErrorNamesHolder(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		h, err := newProgram(t, ns).TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		_, err = newProgram(t, ns).TryAcquire(t.Context(), "ledger")
		var held *lock.HeldError
		if !errors.As(err, &held) || !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("got %v", err)
		}
		if held.Holder != h.Owner() || held.Token != h.Token() || held.Lock != "ledger" || time.Since(held.Since) > waitTimeout {
			t.Errorf("got %+v", held)
		}
		if got := read(t, l).Status.Holders; len(got) != 1 || got[0].Owner != h.Owner() {
			t.Errorf("holders: %+v", got)
		}
	})
}

// Waiters acquire the lock in FIFO order.
func TestAcquire_FIFO(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	first, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	const n = 5
	got := make(chan *lock.Hold, n)
	for i := range n {
		p := newProgram(t, ns)
		go func() {
			h, err := p.Acquire(t.Context(), "ledger")
			if err != nil {
				t.Error(err)
			}
			got <- h
		}()
		fixture.Await(t, admin, l, "queued", queued(i+1))
	}
	var order []string
	for _, w := range read(t, l).Status.Queue {
		order = append(order, w.Owner)
	}
	fixture.Must(t, first.Release(t.Context()))
	last := first.Token()
	for i := range n {
		h := <-got
		if h.Owner() != order[i] || h.Token() <= last {
			t.Errorf("number %d: %s with token %d after %d, want %s", i, h.Owner(), h.Token(), last, order[i])
		}
		last = h.Token()
		fixture.Must(t, h.Release(t.Context()))
	}
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// untilNoClaims returns when all LockClaims of a namespace are gone.
func untilNoClaims(t *testing.T, ns string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var claims v1alpha1.LockClaimList
	for {
		fixture.Must(t, admin.List(ctx, &claims, client.InNamespace(ns)))
		if len(claims.Items) == 0 {
			return
		}
		w, err := admin.Watch(ctx, &v1alpha1.LockClaimList{}, client.InNamespace(ns), &client.ListOptions{Raw: listFrom(claims.ResourceVersion)})
		fixture.Must(t, err)
		<-w.ResultChan()
		w.Stop()
	}
}

// A lock that was never created cannot be acquired.
func TestAcquire_MissingLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	p := newProgram(t, ns)
	_, acquired := p.Acquire(t.Context(), "nightyl")
	_, tried := p.TryAcquire(t.Context(), "nightyl")
	done := p.Do(t.Context(), "nightyl", func(context.Context, *lock.Hold) error { return nil })
	led := p.Lead(t.Context(), "nightyl", func(context.Context, *lock.Hold) error { return nil })
	for _, err := range []error{acquired, tried, done, led} {
		if !errors.Is(err, lock.ErrNoLock) || errors.Is(err, lock.ErrHeld) || !strings.Contains(err.Error(), "nightyl in namespace "+ns) {
			t.Errorf("got %v", err)
		}
	}
	untilNoClaims(t, ns)
}
