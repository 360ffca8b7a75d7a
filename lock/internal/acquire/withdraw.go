package acquire

import (
	"context"
	"errors"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file cleans up after a request that has failed, timed out or been canceled. Giving up races with the grant: the
// controller or a releasing holder can grant the claim while the client is deleting it, and a write that the client has
// aborted can still be stored. Nobody would use or release such a hold, so it could block the lock until its lease expires.
//
// The "withdrawal" of a request is unrelated to the controller's withdrawal of a token. It deletes the claim first, so that
// the request cannot rejoin the queue. It then reads each lock, and removes the request's hold or queue entry. On a busy
// Shared lock, it gives the controller a chance to do that beforehand. If a claim might have existed, it repeats the removal
// in the background to catch "late arrivals": a grant by a writer that has not seen the deletion yet, or a claim whose
// aborted creation is stored after all.

const (
	// lateGrantWindow is how long a writer that has not yet seen a claim's deletion can still grant it.
	lateGrantWindow = time.Second
	// lateClaimWindow is how long a claim can still be stored after its creation was aborted.
	lateClaimWindow = time.Minute
)

var (
	errCheckAgain = errors.New("the request might still be granted")
	errAbsent     = errors.New("there is nothing to remove")
)

// withdraw removes every trace of a failed request, including the leases that it has started. It
// waits as long as retry.ForCleanup allows, and then continues in the background.
//
//nolint:contextcheck // cleanup outlives the call
func (r *request) withdraw(ctx context.Context, started []*lease.Lease) {
	b, timeout := r.backend, backend.CleanupTimeout
	for _, l := range started {
		_ = l.Hold.End(hold.ErrReleased)
		b.Untrack(l.Hold)
	}
	if t := r.targets[0]; r.claimName == "" {
		if !t.outcomeUnknown && t.granted == nil {
			return
		}
		timeout = 2 * r.options.leaseOn(t.seen.Spec) // a stored hold has expired by then
	}
	throughClaim := ctx.Err() != nil && r.withdrawsThroughClaim()
	waiting, stopWaiting := retry.ForCleanup(ctx)
	defer stopWaiting()
	done := b.Cleanup(b.Lifetime, timeout, func(ctx context.Context) error {
		if throughClaim {
			throughClaim = false // a retry skips this step
			r.withdrawThroughClaim(ctx, stopWaiting)
		}
		err := r.remove(transport.Urgent(ctx)) // it can be a release
		if err == nil && r.claimName != "" {
			r.removeLateArrivals()
		}
		return err
	})
	retry.Await(waiting, done)
}

// isShared reports whether the request is for a Shared hold of a single lock, which it must have seen.
func (r *request) isShared() bool {
	t := r.targets[0]
	return len(r.targets) == 1 && t.isShared(t.seen)
}

// withdrawsThroughClaim reports whether the request is for a busy Shared lock, whose writes are left to the controller.
func (r *request) withdrawsThroughClaim() bool {
	return r.claim != nil && r.isShared() && r.targets[0].view.PrefersClaims()
}

// withdrawThroughClaim states that the request will use no grant, calls stated, and gives the controller time to act.
//
// Under overload, the requests that give up are those that the controller is about to grant. Deleting their claims
// would leave holds that only direct writes can release, and those would keep the controller from writing.
func (r *request) withdrawThroughClaim(ctx context.Context, stated func()) {
	b, t, began := r.backend, r.targets[0], time.Now()
	ctx, cancel := retry.Either(transport.Urgent(ctx), b.Open) // Close does not wait for the controller
	defer cancel()
	if _, err := b.Requests.AnnotateClaim(ctx, r.claimName, lockclaim.Release(lockclaim.AnyToken), retry.RequestTimeout); err != nil {
		return
	}
	stated()
	retry.Sleep(ctx, t.view.ControllerWait(ctx, r.options.leaseOn(t.seen.Spec), time.Since(began)))
}

// removeLateArrivals repeats the removal in the background. Close does not wait for a late claim.
func (r *request) removeLateArrivals() {
	b, t := r.backend, r.targets[0]
	window, lifetime, since := lateGrantWindow, b.Lifetime, b.Now()
	version := t.view.Version()
	if r.claim == nil {
		window, lifetime = lateClaimWindow, b.Open
	}
	b.Cleanup(lifetime, backend.CleanupTimeout, func(ctx context.Context) error {
		switch elapsed := b.Now().Observed(since); {
		case r.claim == nil, slices.ContainsFunc(r.targets, (*target).isStillQueued):
		case r.withdrawsThroughClaim(): // a lock with many holders is expensive to read
			retry.Sleep(ctx, lateGrantWindow-elapsed)
		default: // few passes, because under overload many requests make them
			retry.Sleep(ctx, min(lateGrantWindow/25+2*elapsed, lateGrantWindow-elapsed))
		}
		isUnchanged := t.view.Version() == version
		if err := r.remove(ctx); err != nil {
			return err
		}
		if b.Now().Observed(since) < window {
			return errCheckAgain
		}
		if isUnchanged && r.claim != nil && r.isShared() && t.view.Latest() != nil {
			t.removeSlowGrant(version)
		}
		return nil
	})
}

// removeSlowGrant keeps repeating the removal in the background, until the lock has changed from a version that was read
// after the claim's deletion. A slow write of the controller can still replace that version, but conflicts with any
// later one. Close does not wait for it.
func (t *target) removeSlowGrant(version int64) {
	b := t.request.backend
	b.Cleanup(b.Open, retry.RequestTimeout, func(ctx context.Context) error {
		for isUnchanged := true; isUnchanged; {
			retry.Sleep(ctx, lateGrantWindow)
			isUnchanged = t.view.Version() == version
			if err := t.remove(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// isStillQueued reports whether the next handovers would grant the withdrawn request.
func (t *target) isStillQueued() bool {
	lock := t.view.Latest()
	return lock != nil && slices.ContainsFunc(lock.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == t.request.owner })
}

// remove deletes the claim, and then releases whatever was granted to it in the meantime.
func (r *request) remove(ctx context.Context) error {
	if err := r.deleteClaim(ctx); err != nil {
		return err
	}
	var errs []error
	for _, t := range r.targets {
		errs = append(errs, t.remove(ctx))
	}
	return errors.Join(errs...)
}

// deleteClaim first looks up a claim whose creation has an unknown outcome, because its UID names the hold.
func (r *request) deleteClaim(ctx context.Context) error {
	if r.claimName == "" || !r.claimDeleted.IsZero() {
		return nil
	}
	if r.claim == nil {
		claim, err := r.backend.Requests.GetClaim(ctx, r.claimName)
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		r.adopt(claim)
	}
	err := r.backend.Requests.DeleteClaim(ctx, r.claimName, r.claim.UID)
	if err == nil {
		r.claimDeleted = time.Now()
	}
	return err
}

func (t *target) remove(ctx context.Context) error {
	read, err := t.view.Read(ctx, t.now())
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	before, err := protocol.StateOf(read.Lock)
	if err != nil {
		return nil //nolint:nilerr // such a lock cannot have been granted
	}
	if _, err := t.without(read.Lock, before); err != nil {
		return ignoreAbsent(err)
	}
	result := t.view.Commit(ctx, view.Change{Kind: view.Withdrawal, Conn: t.request.backend.Requests, Timeout: retry.RequestTimeout, Apply: t.without})
	if result.Err == nil && view.HoldOf(result.Stored, t.request.owner) != nil {
		return errCheckAgain
	}
	return ignoreAbsent(result.Err)
}

func ignoreAbsent(err error) error {
	if errors.Is(err, errAbsent) {
		return nil
	}
	return err
}

// without returns the lock without the request. A delayed write of the request can succeed as long as
// the lock is unchanged. In that case, without repeats the write, so the delayed one conflicts and the
// next pass releases the hold. It returns errAbsent if there is nothing to remove.
func (t *target) without(lock *v1alpha1.DistLock, before protocol.State) (protocol.State, error) {
	owner := t.request.owner
	if h, ok := before.Hold(owner); ok {
		return before.Leave(owner).Release(owner, h.FencingToken, 0, t.now().Wall)
	}
	if t.outcomeUnknown && t.seen.ResourceVersion == lock.ResourceVersion {
		if d := t.decideOn(lock, before); d.next != nil {
			return *d.next, nil
		}
		return before, errCheckAgain // the write included a release, whose retry changes the lock
	}
	// In a crowded queue, the controller removes many waiters with one write. A later pass checks that.
	position, waiting := protocol.PositionIn(lock.Status, owner)
	leftToController := position > 1 && waiting >= protocol.Limits{}.MinStoredQueue() && time.Since(t.request.claimDeleted) < positionDelay
	if position == 0 || leftToController {
		return before, errAbsent
	}
	return before.Leave(owner), nil
}
