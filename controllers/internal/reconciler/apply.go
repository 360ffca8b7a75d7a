package reconciler

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// staleRetryDelay is the retry delay after a Job update that was stale or premature. It is a fallback, because the
// Job's next change usually triggers a reconcile.
const staleRetryDelay = time.Second

// apply updates a lock's Jobs and claims to match its stored status. A failure doesn't stop the other updates. It
// returns when to retry those that were stale.
func (r *Reconciler) apply(ctx context.Context, d *decision) (time.Duration, error) {
	withheld, errs := r.applyGroups(ctx, d, d.Effects)
	for _, h := range d.Stored.Status.Holders {
		switch kind := queue.KindOf(h.Ref); {
		case kind == queue.Job && (h.RevokeTime != nil || !withheld.Has(h.Owner)):
			errs = append(errs, r.applyToJob(ctx, d, d.Effects, h))
		case kind == queue.Claim:
			errs = append(errs, r.applyToClaim(ctx, d, h))
		}
	}
	errs = append(errs, r.restoreStartTimes(ctx, d)...)
	errs = append(errs, r.suspendJobsWithoutLock(ctx, d, d.Effects.Waiting)...)
	errs = append(errs, errors.Join(r.reportWaitingClaims(ctx, d), r.endLostClaims(ctx, d)), r.restoreGrantTimes(ctx, d))
	for _, ready := range d.Effects.MultiLockReady {
		r.Index.SetReported(d.Key, ready.Ref.UID, true) // the lock that is not free reports why
	}
	for _, leaving := range d.Effects.GaveUp {
		errs = append(errs, r.giveUp(ctx, d, leaving))
	}
	errs = append(errs, r.applyToHub(ctx, d, d.Effects)) // after giveUp, with which a withdrawal would conflict
	return splitStale(append(errs, r.deleteEndedClaims(ctx, d)...))
}

// splitStale separates ErrStale from other errors, and converts it to a retry delay.
func splitStale(errs []error) (time.Duration, error) {
	var again time.Duration
	var others []error
	for _, err := range errs {
		if errors.Is(err, ErrStale) {
			again = staleRetryDelay
		} else {
			others = append(others, err)
		}
	}
	return again, errors.Join(others...)
}

// confirmHold verifies that a hold existed and was not revoked after its Job or claim was read, either because this
// reconcile wrote it or by a live read. It returns the hold's slots, separated by commas.
func (r *Reconciler) confirmHold(ctx context.Context, d *decision, h v1alpha1.Hold) (slots string, err error) {
	lock := d.Stored
	if !d.Written {
		lock = &v1alpha1.DistLock{}
		if err := r.Cluster.Live.Get(ctx, d.Key, lock); err != nil {
			return "", fmt.Errorf("proving that %s holds DistLock %s: %w", h.Owner, d.Key, err)
		}
	}
	if lock.UID != d.Stored.UID || !hasActiveHold(lock, h.Owner, h.FencingToken) {
		return "", ErrStale
	}
	return r.confirmHoldAtHub(ctx, d, h)
}

// hasActiveHold reports whether an owner has the hold with this token, and the hold was
// not revoked.
func hasActiveHold(lock *v1alpha1.DistLock, owner string, token int64) bool {
	h, holds := protocol.State{Status: lock.Status}.Hold(owner)
	return holds && h.FencingToken == token && h.RevokeTime == nil
}

// confirmUnchanged verifies that an unwritten decision was based on the current lock. The cache may contain a hold
// that has just ended.
func (r *Reconciler) confirmUnchanged(ctx context.Context, d *decision) error {
	if d.Written {
		return nil
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Cluster.Live.Get(ctx, d.Key, lock); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("reading DistLock %s: %w", d.Key, err)
	}
	if lock.ResourceVersion != d.Stored.ResourceVersion {
		return ErrStale
	}
	return nil
}

// Before the controller releases a hold whose owner has not started, it records the token in the
// owner. Another replica may be about to start the owner under that hold. If that replica read the
// owner earlier, its write conflicts. If it reads the owner later, it sees the revoked token.

// withdraw prevents a Job or claim that has not started from starting with this token or a lower one.
func (r *Reconciler) withdraw(ctx context.Context, requester objects.Requester, token int64) error {
	if claim, ok := requester.(objects.Claim); ok {
		return r.withdrawFromClaim(ctx, claim.LockClaim, token)
	}
	return r.withdrawFromJob(ctx, requester.(objects.Job).Job, token)
}

// withdrawFromJob prevents a suspended Job from starting with this token or a lower one.
func (r *Reconciler) withdrawFromJob(ctx context.Context, job *batchv1.Job, token int64) error {
	token = max(token, request.FromJob(job).RevokedToken)
	return r.PatchJob(ctx, job, append(objects.TestUnchanged(job, true), objects.SetAnnotation(v1alpha1.RevokedTokenAnnotation, strconv.FormatInt(token, 10))))
}

// withdrawFromClaim prevents a waiting claim from being granted this token or a lower one.
func (r *Reconciler) withdrawFromClaim(ctx context.Context, claim *v1alpha1.LockClaim, token int64) error {
	next := claim.DeepCopy()
	next.Status.RevokedToken = max(token, next.Status.RevokedToken)
	return r.writeGrantedCondition(ctx, next, metav1.ConditionFalse, v1alpha1.ReasonWaiting,
		fmt.Sprintf("waiting for DistLock %s again; fencing token %d was withdrawn before it was used", claim.Spec.LockName, next.Status.RevokedToken))
}
