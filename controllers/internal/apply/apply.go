// Package apply updates Jobs and LockClaims to match what their lock says: it starts and
// suspends Jobs, and tells claims whether they hold the lock.
package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tell"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// retryAfterChange is how long until a change of a Job is tried again, after the API server
// refused it because the Job had changed, or could not be changed yet. Usually the watch
// shows the Job's next change earlier. This is for a change that was missed.
const retryAfterChange = time.Second

// Applier writes to Jobs and LockClaims. It is safe for concurrent use for different locks.
type Applier struct {
	*gather.Reader
	Tell    *tell.Teller
	Metrics *metrics.Collector
}

// Apply updates the Jobs and claims of a lock to match its stored status. If one fails, the
// others are updated all the same. It returns how long until it has to try again what was
// not possible yet.
func (a *Applier) Apply(ctx context.Context, g gather.Facts, effects protocol.Effects) (time.Duration, error) {
	withheld, errs := a.applyGroups(ctx, &g, effects)
	for _, h := range g.Lock.Status.Holders {
		switch queue.KindOf(h.Ref) {
		case queue.Job:
			if h.RevokeTime != nil || !withheld.Has(h.Owner) {
				errs = append(errs, a.applyToJob(ctx, &g, effects, h))
			}
		case queue.Claim:
			errs = append(errs, a.applyToClaim(ctx, &g, h))
		case queue.Other:
		}
	}
	errs = append(errs, a.letFinish(ctx, &g)...)
	errs = append(errs, a.suspendThoseWithoutLock(ctx, &g, effects.Waiting)...)
	errs = append(errs, a.tellClaimsWhy(ctx, &g, effects))
	for _, r := range effects.MultiLockReady {
		a.Contenders.NoteTold(g.Key, r.Ref.UID, true) // the lock that is not free says why
	}
	for _, r := range effects.GaveUp {
		errs = append(errs, a.giveUp(ctx, &g, r))
	}
	errs = append(errs, a.applyToHub(ctx, &g, effects)) // after giveUp, with which a withdrawal would conflict
	for _, h := range effects.ClaimsToDelete {
		errs = append(errs, a.deleteClaimFirst(ctx, &g, h))
	}
	for _, w := range effects.Abandoned {
		a.Contenders.Note(g.Key, w.Ref.UID, queue.Done) // the watch may lag
		errs = append(errs, a.deleteClaim(ctx, g.Claims[w.Ref.UID]))
	}
	for _, c := range g.ClaimsToDelete {
		errs = append(errs, a.deleteClaim(ctx, c))
	}
	for _, c := range g.ClaimsExpired {
		errs = append(errs, a.expireClaim(ctx, &g, c))
	}
	return SplitChanged(errs)
}

// SplitChanged separates the errors that only mean that a Job has changed since it was
// read. For these it returns when to try again.
func SplitChanged(errs []error) (time.Duration, error) {
	var again time.Duration
	var others []error
	for _, err := range errs {
		if errors.Is(err, gather.ErrChanged) {
			again = retryAfterChange
		} else {
			others = append(others, err)
		}
	}
	return again, errors.Join(others...)
}

// applyToJob resumes the Job of a hold or, if the hold was revoked, puts the Job back into
// the queue.
func (a *Applier) applyToJob(ctx context.Context, g *gather.Facts, e protocol.Effects, h v1alpha1.Hold) error {
	job := g.Jobs[h.Ref.UID]
	if job == nil {
		return nil
	}
	f := objects.FactsOf(job)
	switch {
	case !f.CanStart():
		return nil // it is ending; see also letFinish
	case f.CanResume(h) && protocol.IsMultiLock(f.Lock):
		return nil // see StartMultiLock
	case f.CanResume(h):
		slots, err := a.proveHold(ctx, g, h)
		if err != nil {
			return err
		}
		if err := a.resume(ctx, job, h, slots); err != nil {
			return err
		}
		a.Tell.Granted(*g, h)
		return nil
	case (protocol.State{Status: g.Lock.Status}).FailReason(h) != "":
		return a.failRevokedJob(ctx, g, job, h, e.SuccessorOf(h.Owner))
	case h.RevokeTime != nil && (!f.Suspended || !f.WasRequeuedAfter(h)):
		return a.requeueRevokedJob(ctx, g, job, f, h)
	}
	return nil
}

// proveHold makes sure that a hold was there, and not revoked, after its Job or claim was
// read. Either this reconcile has written the hold itself, or a live read shows it. It
// returns the slots of the hold, separated by commas.
func (a *Applier) proveHold(ctx context.Context, g *gather.Facts, h v1alpha1.Hold) (slots string, err error) {
	lock := g.Lock
	if !g.Written {
		lock = &v1alpha1.DistLock{}
		if err := a.Live.Get(ctx, g.Key, lock); err != nil {
			return "", fmt.Errorf("proving that %s holds DistLock %s: %w", h.Owner, g.Key, err)
		}
	}
	if lock.UID != g.Lock.UID || !holdsUnrevoked(lock, h.Owner, h.FencingToken) {
		return "", gather.ErrChanged
	}
	return a.ProveAtHub(ctx, g, h)
}

// resume starts the Job and gives it its fencing token and slots, unless the Job has changed
// since it was read. The hold was proven after that. A revocation changes the Job's
// annotations before it ends the hold. So a resume that arrives late is refused.
//
// A Job that has run before has a start time. Kubernetes before 1.36 then doesn't allow
// changes to its pod template. So the start time is removed first, but only now that the
// Job holds the lock again. Without a start time, a Job that may still have pods would look
// like one that has never started.
func (a *Applier) resume(ctx context.Context, job *batchv1.Job, h v1alpha1.Hold, slots string) error {
	if job.Status.StartTime != nil {
		if err := a.patchJobStatus(ctx, job, append(objects.Unchanged(job, true), objects.Remove("/status/startTime"))); err != nil {
			return err
		}
	}
	return a.PatchJob(ctx, job, slices.Concat(objects.Unchanged(job, true), objects.SetHoldOfPods(job, objects.TokenText(h), slots),
		objects.JobPatch{objects.MarkPodsGated(job), objects.Set("/spec/suspend", false)}))
}

// suspendThoseWithoutLock suspends the Jobs that run without the lock. They are the first
// in the queue until their pods have ended, so nobody else gets the lock.
func (a *Applier) suspendThoseWithoutLock(ctx context.Context, g *gather.Facts, waiting []protocol.Request) []error {
	var errs []error
	for _, w := range waiting {
		if !w.Running {
			break // those that run come first
		}
		if job := g.Jobs[w.Ref.UID]; job != nil && objects.FactsOf(job).CanStart() {
			errs = append(errs, a.suspendStartedJob(ctx, job))
		}
	}
	return errs
}

func (a *Applier) suspendStartedJob(ctx context.Context, job *batchv1.Job) error {
	if !objects.FactsOf(job).Started {
		return nil // its next event comes when it has started
	}
	return a.PatchJob(ctx, job, append(objects.Unchanged(job, false), objects.Set("/spec/suspend", true)))
}

// applyToClaim tells the claim of a bound hold that it holds the lock, or that its hold was
// revoked.
func (a *Applier) applyToClaim(ctx context.Context, g *gather.Facts, h v1alpha1.Hold) error {
	claim := g.Claims[h.Ref.UID]
	if claim != nil && protocol.IsMultiLock(claim.Spec.LockName) && h.RevokeTime == nil {
		return nil // see StartMultiLock
	}
	if claim != nil && protocol.IsMultiLock(claim.Spec.LockName) && protocol.ClaimWaits(claim) { // a revoked reservation
		a.Tell.Revoked(*g, h)
		return a.withdrawFromClaim(ctx, claim, h.FencingToken)
	}
	if claim == nil || h.LeaseDurationSeconds != nil || claim.Spec.LeaseDurationSeconds != nil {
		return nil
	}
	if claim.Status.RevokedToken >= h.FencingToken || h.RevokeTime != nil && objects.ClaimReason(claim) == v1alpha1.ReasonRevoked {
		return nil
	}
	if h.RevokeTime != nil {
		if err := a.refuseClaim(ctx, claim, v1alpha1.ReasonRevoked, "the hold was revoked: stop, then delete this LockClaim"); err != nil {
			return err
		}
		a.Tell.Revoked(*g, h)
		return nil
	}
	if objects.ClaimIsGranted(claim, h.FencingToken) {
		return nil
	}
	slots, err := a.proveHold(ctx, g, h)
	if err != nil {
		return err
	}
	return a.grantClaim(ctx, claim, h, slots)
}

// tellClaimsWhy tells the bound claims that wait why they do, and those whose hold has
// ended that they have lost it.
func (a *Applier) tellClaimsWhy(ctx context.Context, g *gather.Facts, effects protocol.Effects) error {
	var errs []error
	answer := func(requests []protocol.Request, reason, message string) {
		for _, w := range requests {
			c := g.Claims[w.Ref.UID]
			if c == nil {
				continue
			}
			err := a.explainToClaim(ctx, g, w, reason, whyRefused(g, w, c, message))
			a.Contenders.NoteTold(g.Key, c.UID, err == nil && (reason == v1alpha1.ReasonWaiting || w.Barred))
			errs = append(errs, err)
		}
	}
	if g.State.Missing {
		answer(effects.Waiting, v1alpha1.ReasonLockNotFound, fmt.Sprintf("DistLock %s does not exist in this namespace. %s", g.Key.Name, g.Remedy))
	} else {
		for i, w := range effects.Waiting {
			if c := g.Claims[w.Ref.UID]; c != nil && c.Spec.LeaseDurationSeconds == nil {
				answer(effects.Waiting[i:i+1], v1alpha1.ReasonWaiting, "waiting for DistLock "+g.Key.Name+": "+tell.WhyWaiting(*g, effects.WhyWaiting(w)))
			}
		}
	}
	answer(effects.MultiLockBlocked, v1alpha1.ReasonWaiting, "waiting until all its locks exist and are free at the same time")
	answer(effects.Deferred, v1alpha1.ReasonWaiting, "")
	answer(effects.Barred, v1alpha1.ReasonLockNotFound, tell.MissingToOthers)
	answer(effects.NeverFit, v1alpha1.ReasonTooManyPermits, "requests more permits than the capacity of DistLock "+g.Key.Name)
	for _, c := range queue.ByUID(g.Claims) {
		lost := objects.ClaimIsLost(c, g.Lock)
		if g.State.Missing && c.Status.FencingToken != 0 { // the lock may have been created and granted since it was read
			err := a.proveUnchanged(ctx, g)
			lost, errs = err == nil, append(errs, err)
		}
		if lost && c.Spec.LeaseDurationSeconds != nil && protocol.IsMultiLock(c.Spec.LockName) {
			errs = append(errs, a.deleteClaim(ctx, c))
		} else if lost {
			errs = append(errs, a.refuseClaim(ctx, c, v1alpha1.ReasonLost, "the hold ended: stop, then delete this LockClaim"))
		}
	}
	return errors.Join(errs...)
}

// whyRefused returns what a claim is told that doesn't hold the lock. message is for most.
func whyRefused(g *gather.Facts, w protocol.Request, c *v1alpha1.LockClaim, message string) string {
	switch {
	case w.Deferred != "" && !w.Barred:
		return "waiting for DistLock " + c.Spec.LockName + ": " + w.Deferred
	case w.MultiLock && g.InHub[c.UID] != "":
		return "can't acquire all its locks: DistLock " + g.InHub[c.UID] + " is a hub lock and can't be part of a multi-lock request"
	case errors.Is(g.WhyBarred(w), protocol.ErrNotTheHub):
		return "this cluster is not the hub of DistLock " + c.Spec.LockName + ": its spec.hub names hub " + g.Lock.Spec.Hub.Name
	case errors.Is(g.WhyBarred(w), protocol.ErrNoRemember):
		return "spec.once: " + protocol.ErrNoRemember.Error()
	case w.MultiLock && g.Pause != nil:
		return message + ": " + g.Key.Name + " is " + diagnosis.PauseText(g.Pause)
	case g.IsElsewhere(w):
		return "waiting for DistLock " + c.Spec.LockName + ": " + tell.WhyNotGranted(*g, w)
	}
	return message
}

// holdsUnrevoked reports whether an owner has the hold with this token, and the hold was
// not revoked.
func holdsUnrevoked(lock *v1alpha1.DistLock, owner string, token int64) bool {
	h, holds := protocol.State{Status: lock.Status}.Hold(owner)
	return holds && h.FencingToken == token && h.RevokeTime == nil
}
