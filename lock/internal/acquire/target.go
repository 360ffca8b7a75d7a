package acquire

import (
	"cmp"
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// target is a request's state for one lock.
type target struct {
	request *request
	view    *view.View

	// leaseStart is an instant at which the hold did not exist yet (rule: the holder stops first).
	leaseStart clock.Instant
	seen       *v1alpha1.DistLock // the last version without the hold
	granted    *v1alpha1.Hold
	slot       string

	outcomeUnknown bool // a write based on seen might have been stored, or still be
	guarded        bool // a policy lets only the controller expire holds and end cooldowns
	wasFree        bool // at the last live read
}

func (t *target) now() clock.Instant { return t.request.backend.Now() }

// try acquires the lock if it is free. It skips the read if the cached version allows a grant.
func (t *target) try(ctx context.Context) error {
	t.leaseStart = t.now()
	if lock := t.view.Latest(); lock != nil {
		if d := t.decide(lock); d.denied == nil && d.expired == nil {
			done, err := t.write(ctx, view.Grant, d)
			if done {
				return err
			}
			if errors.Is(err, errSuperseded) { // the batch can have read the lock
				return t.tryLive(ctx, t.leaseStart)
			}
		}
	}
	return t.tryLive(ctx, t.now())
}

// tryLive is try with a live read sent after the given instant. It rereads until the outcome of its
// writes is known (rule: lost replies).
func (t *target) tryLive(ctx context.Context, after clock.Instant) error {
	for delays := retry.Backoff(); ; {
		read, err := t.read(ctx, after)
		if err != nil {
			return err
		}
		if t.findGrant(read.Lock) {
			return nil
		}
		t.leaseStart = read.Sent // the hold did not exist yet
		t.outcomeUnknown = t.outcomeUnknown && t.seen.ResourceVersion == read.Lock.ResourceVersion
		t.seen = read.Lock
		done, err := t.tryFrom(ctx, read.Lock)
		// A delayed batch can still grant a version that is held, and a claim would change the owner.
		unsettled := t.outcomeUnknown && t.request.claim == nil && mustWait(err)
		if done && !unsettled {
			return err
		}
		if !errors.Is(err, errSuperseded) || !view.IsOlder(read.Lock, cmp.Or(t.view.Latest(), read.Lock)) {
			after = t.now()
			retry.Sleep(ctx, delays.Step()/4)
		}
	}
}

// tryFrom is one attempt from one version. A request that must wait still stores a due expiry or
// handover. done is false if the lock must be reread.
func (t *target) tryFrom(ctx context.Context, lock *v1alpha1.DistLock) (done bool, err error) {
	d := t.decide(lock)
	if d.denied != nil {
		t.wasFree = false
	}
	plainGrant := d.next != nil && d.denied == nil && d.expired == nil
	deferred := plainGrant && t.defersToController()
	if d.next == nil || deferred {
		return true, t.report(ctx, lock, d.denied)
	}
	t.request.backend.Requests.DeleteClaimOf(ctx, d.expired)
	done, err = t.write(ctx, view.Grant, d)
	if done && err == nil && t.granted == nil { // the write granted the lock to others
		err = t.report(ctx, cmp.Or(t.view.Latest(), lock), d.denied)
	}
	return done, err
}

// defersToController reports whether a queued request leaves a free lock to the controller, which
// grants it in order. A lock that is free at two consecutive reads has no controller.
func (t *target) defersToController() bool {
	first := !t.wasFree
	t.wasFree = true
	return t.request.claim != nil && first
}

// report turns the reason why a version was not granted into the request's error and progress.
func (t *target) report(ctx context.Context, lock *v1alpha1.DistLock, denied error) error {
	if !protocol.IsContention(denied) {
		return cmp.Or(denied, errPending)
	}
	r, held := t.request, lockerr.Held(lock, denied)
	r.progress.BlockedBy(held)
	return cmp.Or(CheckNested(ctx, r.backend, lock, r.owner, r.options), error(held))
}

// read reads the lock. It retries through an outage only if the request is queued or might hold the lock.
func (t *target) read(ctx context.Context, after clock.Instant) (*view.Snapshot, error) {
	r := t.request
	for loop := retry.NewLoop(); ; {
		read, err := t.view.Read(ctx, after)
		r.progress.recordRequest(ctx, err)
		switch {
		case err == nil:
			return read, nil
		case apierrors.IsNotFound(err):
			t.outcomeUnknown = false
			return nil, lockerr.NoLock(r.backend.Namespace, t.view.Name)
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case r.claim == nil && retry.Rejected(err), loop.Permanent(err, t.now().Mono):
			return nil, err
		case r.claim == nil && (!t.outcomeUnknown || t.now().Elapsed(t.leaseStart) > r.options.leaseOn(t.seen.Spec)):
			return nil, lockerr.Unavailable(err)
		}
		retry.Sleep(ctx, loop.Delay(err))
	}
}

// findGrant reports whether a version of the lock has the request's hold, and records it.
func (t *target) findGrant(lock *v1alpha1.DistLock) bool {
	granted := view.HoldOf(lock, t.request.owner)
	if granted != nil {
		t.granted = granted
		t.slot = protocol.SlotsOf(lock.Status, granted.Owner)
		t.outcomeUnknown = false
	}
	return granted != nil
}

func (t *target) startLease(ctx context.Context) (*lease.Lease, error) {
	r := t.request
	if t.view.HasDone(r.options.Once) { // recorded by the holder that handed the lock over
		return nil, t.alreadyDone()
	}
	return lease.Start(ctx, r.backend, lease.Grant{
		View: t.view, Stored: *t.granted, Slot: t.slot, Once: r.options.Once, Start: t.leaseStart,
		Claim: r.claim, Sessions: r.options.Sessions, Role: r.options.Role,
	})
}
