package acquire

import (
	"context"
	"errors"
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file implements the option Reentrant. It runs before an ordinary request, which would fail with ErrNested if the
// caller's own hold blocks it. If a hold that encloses the caller (see nested.go) is at least as strong as the request, the
// caller gets a second hold with the same token. Nothing is written, and releasing the second hold frees nothing.
//
// If the enclosing hold belongs to this process, the second one ends with it. A hold that is inherited from a Job or a
// command polls the lock instead (see lease.Inherit). It can therefore end after the enclosing one, or before it during
// an outage.

// Reenter returns a hold that shares an enclosing hold's token, or nil if no enclosing hold covers
// the request for all the locks.
func Reenter(ctx context.Context, b *backend.Backend, names []string, o Options) (*hold.Hold, error) {
	ctx, done, err := b.Begin(ctx, o.Wait)
	if err != nil {
		return nil, err
	}
	defer done()
	r := newRequest(b, o, &Progress{}, names...)
	var parts []*hold.Hold
	for _, t := range r.targets {
		part, err := t.reenter(ctx)
		if part != nil {
			parts = append(parts, part)
		}
		if part != nil && part.Token == parts[0].Token {
			continue
		}
		_ = hold.Each(parts, func(h *hold.Hold) error { return h.ReleaseWithin(ctx) })
		if err == nil || errors.Is(err, lockerr.ErrNoLock) {
			return nil, nil
		}
		return nil, r.progress.Explain(ctx, b, r.name, err)
	}
	return hold.Group(ctx, parts), nil
}

func (t *target) reenter(ctx context.Context) (*hold.Hold, error) {
	b, o := t.request.backend, t.request.options
	outer := slices.DeleteFunc(hold.Enclosing(ctx), func(h *hold.Hold) bool { return h.Domain != b.Domain || h.Name != t.view.Name })
	reenterOuter := func(lock *v1alpha1.DistLock) *hold.Hold {
		for _, h := range outer {
			if lock != nil && o.coveredBy(view.HoldOf(lock, h.Owner), lock.Spec) && h.Err() == nil {
				return h.Reenter(ctx)
			}
		}
		return nil
	}
	ofProcess := o.inherited(b)
	if h := reenterOuter(t.view.Latest()); h != nil || len(outer)+len(ofProcess[t.view.Name]) == 0 {
		return h, nil
	}
	read, err := t.read(ctx, t.now())
	if err != nil {
		return nil, err
	}
	if h := reenterOuter(read.Lock); h != nil {
		return h, nil
	}
	for _, stored := range inheritedHolds(ofProcess, read.Lock) {
		if o.coveredBy(&stored, read.Lock.Spec) && ofProcess.Include(read.Lock, stored) {
			return lease.Inherit(ctx, b, read, stored, o.leaseOn(read.Lock.Spec))
		}
	}
	return nil, nil
}

// coveredBy reports whether a stored hold, which may be nil, is at least as strong as the request.
func (o Options) coveredBy(stored *v1alpha1.Hold, spec v1alpha1.DistLockSpec) bool {
	if stored == nil || stored.RevokeTime != nil {
		return false
	}
	w := o.waiterOn(spec, "")
	enoughPermits := w.Mode == v1alpha1.Shared && w.Permits <= stored.Permits
	return stored.Mode == v1alpha1.Exclusive || enoughPermits
}
