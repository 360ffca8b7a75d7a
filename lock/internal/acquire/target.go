package acquire

import (
	"cmp"
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file has the attempt on one lock: read it, decide, write if there is something to store, and repeat after a
// conflict. It runs for the first attempt of a single-lock request, and again for its polls. A grant that the client
// writes itself is "direct". On a "busy" lock, where the Shared holders of several clients keep conflicting, a Shared
// request that may wait instead creates a claim although there is room, and gives the controller until
// controllerDeadline to grant it.
//
// Two facts must survive each attempt. leaseStart never passes the write that has created the hold, so the holder counts its
// lease from no later than anyone else does (rule: the holder stops first). outcomeUnknown stays set while a write without a
// response might have created a hold, so the request either finds that hold or withdraws it (rule: lost replies).

// target is a request's state for one lock.
type target struct {
	request *request
	view    *view.View

	// leaseStart is an instant at which the hold did not exist yet (rule: the holder stops first).
	leaseStart clock.Instant
	seen       *v1alpha1.DistLock // the last version without the hold
	granted    *v1alpha1.Hold
	slot       string
	unusedKey  checkedKey

	outcomeUnknown     bool // a write based on seen might have been stored, or still be
	restrictedByPolicy bool // a policy lets only the controller expire holds and end cooldowns

	// controllerDeadline is when the request stops waiting for the controller to grant a lock that has room, or zero.
	controllerDeadline time.Time
}

func (t *target) now() clock.Instant { return t.request.backend.Now() }

// try acquires the lock if it is free. It skips the read if the cached version allows a grant.
func (t *target) try(ctx context.Context) outcome {
	t.leaseStart = t.now()
	if lock := t.view.Latest(); lock != nil && !t.prefersClaim(lock) {
		if d := t.decide(lock); d.isPlainGrant() {
			switch result, err := t.write(ctx, view.Grant, d); result {
			case stored:
				return outcome{state: granted}
			case rejected:
				return outcomeOf(err)
			case notApplied: // the batch can have read the lock
				return t.tryLive(ctx, t.leaseStart)
			case unsuccessful, leftAlone:
			}
		}
	}
	return t.tryLive(ctx, t.now())
}

// tryLive is try with a live read sent after the given instant. It rereads until the outcome of its
// writes is known (rule: lost replies).
func (t *target) tryLive(ctx context.Context, after clock.Instant) outcome {
	for delays := retry.Backoff(); ; {
		read, err := t.read(ctx, after)
		if err != nil {
			return outcomeOf(err)
		}
		if t.findGrant(read.Lock) {
			return outcome{state: granted}
		}
		t.leaseStart = read.Sent // the hold did not exist yet
		// A delayed write is conditional on the version in t.seen, so it cannot be stored once the lock has changed.
		t.outcomeUnknown = t.outcomeUnknown && t.seen.ResourceVersion == read.Lock.ResourceVersion
		t.seen = read.Lock
		o, result := t.tryFrom(ctx, read.Lock)
		// An earlier write has had no response, and can still be stored. It can grant even a version that is held, because
		// its batch can include the release. If the request created a claim now, it would get another owner name, and never
		// find that hold. So it keeps trying until the outcome is known.
		unsettled := t.outcomeUnknown && t.request.claim == nil && o.canWait()
		if result.isSettled() && !unsettled {
			return o
		}
		// If the batch has seen a later version, the next pass uses that at once. Otherwise it needs a new read.
		if result != notApplied || !view.IsOlder(read.Lock, cmp.Or(t.view.Latest(), read.Lock)) {
			after = t.now()
			retry.Sleep(ctx, delays.Step()/4)
		}
	}
}

// tryFrom is one attempt from one version. A request that must wait still stores a due expiry or
// handover. The outcome counts only if the result is settled.
func (t *target) tryFrom(ctx context.Context, lock *v1alpha1.DistLock) (outcome, writeResult) {
	d := t.decide(lock)
	if !t.mustWrite(ctx, lock, d) {
		return t.report(ctx, lock, d.denied), leftAlone
	}
	if err := t.checkUnusedKey(ctx, lock); err != nil {
		t.request.progress.BlockedBy(err)
		return outcome{state: pending}, leftAlone
	}
	t.request.backend.Requests.DeleteClaimOf(ctx, d.expired)
	result, err := t.write(ctx, view.Grant, d)
	switch {
	case result == rejected:
		return outcomeOf(err), result
	case !result.isSettled():
		return outcome{state: pending}, result
	case result == leftAlone && d.isPlainGrant() && t.isShared(lock) && !t.request.options.NoWait:
		// The controller has not acted, and a policy lets the client grant the lock only to a request without a claim.
		t.view.AvoidClaims()
		return outcomeOf(fmt.Errorf("%w: only the controller may grant its LockClaim", lockerr.ErrLost)), result
	case t.granted == nil: // the write granted the lock to others
		return t.report(ctx, cmp.Or(t.view.Latest(), lock), d.denied), result
	}
	if d.isPlainGrant() && t.request.claim != nil { // the controller should have done this
		t.view.RecordFallback()
	}
	return outcome{state: granted}, result
}

// prefersClaim reports whether the request should create a claim even if the lock has room.
func (t *target) prefersClaim(lock *v1alpha1.DistLock) bool {
	r := t.request
	if r.options.NoWait || r.claim != nil || t.outcomeUnknown {
		return false
	}
	return t.isBusy(lock)
}

// isBusy reports whether the request is a Shared one, for a lock whose writes the client leaves to the controller.
func (t *target) isBusy(lock *v1alpha1.DistLock) bool {
	return t.isShared(lock) && t.view.PrefersClaims()
}

func (t *target) isShared(lock *v1alpha1.DistLock) bool {
	return t.request.waiter(lock.Spec).Mode == v1alpha1.Shared
}

// mustWrite reports whether the request stores a decision itself. Otherwise there is nothing to store, or the controller
// will do that.
func (t *target) mustWrite(ctx context.Context, lock *v1alpha1.DistLock, d decision) bool {
	if d.denied != nil {
		t.controllerDeadline = time.Time{}
	}
	if d.isPlainGrant() {
		return !t.leaveToController(ctx, lock)
	}
	return d.next != nil
}

// leaveToController decides whether a request lets the controller grant a lock that has room, which it does in order
// and together with other changes. It starts a timer, after which the request assumes that there is no controller.
func (t *target) leaveToController(ctx context.Context, lock *v1alpha1.DistLock) bool {
	r := t.request
	if r.claim == nil && !t.prefersClaim(lock) {
		return false
	}
	r.progress.BlockedBy(fmt.Errorf("acquiring DistLock %s: %w", protocol.PrintableName(lock.Name), lockerr.ErrBusy))
	if r.claim == nil || t.controllerDeadline.IsZero() {
		t.controllerDeadline = time.Now().Add(t.view.ControllerWait(ctx, r.options.leaseOn(lock.Spec), 0))
		return true
	}
	return time.Now().Before(t.controllerDeadline)
}

// report turns the reason why a version was not granted, which may be nil, into the request's outcome and progress.
func (t *target) report(ctx context.Context, lock *v1alpha1.DistLock, denied error) outcome {
	switch {
	case denied == nil:
		return outcome{state: pending}
	case !protocol.IsContention(denied):
		return outcomeOf(denied)
	}
	r, held := t.request, lockerr.Held(lock, denied)
	r.progress.BlockedBy(held)
	return outcomeOf(cmp.Or(CheckNested(ctx, r.backend, lock, r.owner, r.options), error(held)))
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
	h := view.HoldOf(lock, t.request.owner)
	if h != nil {
		t.granted = h
		t.slot = protocol.SlotsOf(lock.Status, h.Owner)
		t.outcomeUnknown = false
	}
	return h != nil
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
