package apply

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/tell"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// grantClaim tells a bound claim that it holds the lock. Call proveHold first.
func (a *Applier) grantClaim(ctx context.Context, c *v1alpha1.LockClaim, h v1alpha1.Hold, slots string) error {
	next := c.DeepCopy()
	next.Status.FencingToken, next.Status.Slot = h.FencingToken, slots
	message := fmt.Sprintf("holds DistLock %s with fencing token %d%s", c.Spec.LockName, h.FencingToken, tell.PermitsUnused(h, "spec.permits", c.Spec.Permits))
	if c.Spec.Once != "" {
		message += "; when the work has succeeded, annotate this LockClaim with distlock.dev/done=true, and wait for Granted=False before deleting it"
	}
	return a.setGrantedCondition(ctx, c, next, metav1.ConditionTrue, v1alpha1.ReasonGranted, message)
}

// refuseClaim tells a bound claim why it doesn't hold the lock.
func (a *Applier) refuseClaim(ctx context.Context, c *v1alpha1.LockClaim, reason, message string) error {
	return a.setGrantedCondition(ctx, c, c.DeepCopy(), metav1.ConditionFalse, reason, message)
}

// explainToClaim reports why a claim is waiting. A new message alone causes a write only for a pause or
// a hub's rejection, and only on the leader, because replicas can disagree.
func (a *Applier) explainToClaim(ctx context.Context, g *gather.Facts, w protocol.Request, reason, message string) error {
	c := g.Claims[w.Ref.UID]
	shown := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.GrantedCondition)
	single := !protocol.IsMultiLock(c.Spec.LockName) // several locks would overwrite each other's messages
	pauseMatters := single && (a.Told.Clear(c.UID, events.Paused) || g.Pause != nil)
	var err error
	if shown != nil && shown.Message != message && a.Leads() && (pauseMatters || w.AtHub.Why != "" && g.AtHub.Rejects(g.Key, w, a.Clock.Now())) {
		err = a.writeGrantedCondition(ctx, c.DeepCopy(), metav1.ConditionFalse, reason, message)
	} else {
		err = a.refuseClaim(ctx, c, reason, message)
	}
	if pauseMatters && (g.Pause != nil || err != nil) {
		a.Told.IsNew(c.UID, events.Paused) // update the message again after the pause
	}
	return err
}

// setGrantedCondition writes the Granted condition of a claim, if its status, its reason or
// the token has changed. The holder of a leased claim watches the lock itself, and is only
// told when it has several locks. The write fails if the claim has changed since it was read.
func (a *Applier) setGrantedCondition(ctx context.Context, before, next *v1alpha1.LockClaim, status metav1.ConditionStatus, reason, message string) error {
	watchesItself := before.Spec.LeaseDurationSeconds != nil && (status != metav1.ConditionTrue || !protocol.IsMultiLock(before.Spec.LockName))
	if watchesItself || before.DeletionTimestamp != nil {
		return nil
	}
	now := meta.FindStatusCondition(before.Status.Conditions, v1alpha1.GrantedCondition)
	if now != nil && now.Status == status && now.Reason == reason && before.Status.FencingToken == next.Status.FencingToken {
		return nil
	}
	if reason == v1alpha1.ReasonTooManyPermits {
		tell.LogRefused(ctx, types.NamespacedName{Namespace: next.Namespace, Name: next.Spec.LockName}, protocol.ClaimOwner(next.UID), protocol.ErrTooManyPermits)
	}
	return a.writeGrantedCondition(ctx, next, status, reason, message)
}

func (a *Applier) writeGrantedCondition(ctx context.Context, next *v1alpha1.LockClaim, status metav1.ConditionStatus, reason, message string) error {
	meta.SetStatusCondition(&next.Status.Conditions, metav1.Condition{
		Type: v1alpha1.GrantedCondition, Status: status, Reason: reason, Message: message, ObservedGeneration: next.Generation,
	})
	err := a.Client.Status().Update(ctx, next)
	if apierrors.IsConflict(err) {
		return fmt.Errorf("%w: %w", gather.ErrChanged, err)
	}
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("writing the status of LockClaim %s/%s: %w", next.Namespace, next.Name, err)
	}
	return nil
}

// deleteClaimFirst deletes the claim of a hold that is stale or has ended. The hold itself
// ends later: the deletion wakes the reconciler, which finds no claim that could join the
// queue again.
//
// The deletion can't depend on the lock's version. So a live read first makes sure that the
// hold is still the one that was judged, and was not renewed. Somebody's policy or webhook
// may refuse the deletion again and again. Then the claim's status says that its hold has
// ended, so it doesn't join the queue again either.
func (a *Applier) deleteClaimFirst(ctx context.Context, g *gather.Facts, h v1alpha1.Hold) error {
	lock := &v1alpha1.DistLock{}
	if err := a.Live.Get(ctx, g.Key, lock); err != nil {
		return fmt.Errorf("reading DistLock %s: %w", g.Key, err) // if the lock is gone, its claims wait for another one
	}
	a.Observe(lock)
	now, holds := protocol.State{Status: lock.Status}.Hold(h.Owner)
	if !holds || now.FencingToken != h.FencingToken || !now.RenewTime.Equal(&h.RenewTime) {
		return gather.ErrChanged
	}
	claim := g.Claims[h.Ref.UID]
	err := a.deleteClaim(ctx, claim)
	if err == nil || a.Seen.DeletedFor(claim.UID) < gather.GraceOfClaim {
		return err
	}
	next := claim.DeepCopy()
	next.Status.FencingToken = h.FencingToken
	return errors.Join(err, a.writeGrantedCondition(ctx, next, metav1.ConditionFalse, v1alpha1.ReasonLost, "the hold ended, and this LockClaim could not be deleted"))
}

// deleteClaim deletes a claim that was read for this lock. nil stands for one that is gone.
func (a *Applier) deleteClaim(ctx context.Context, c *v1alpha1.LockClaim) error {
	if c == nil {
		return nil
	}
	// The cache may never have had this claim, and then every later list would wait for its deletion in vain.
	err := a.Client.Delete(ctx, c.DeepCopy(), client.Preconditions{UID: &c.UID}, client.DisableReadYourWritesConsistency)
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return fmt.Errorf("deleting LockClaim %s/%s: %w", c.Namespace, c.Name, err)
	}
	return nil
}

// expireClaim deletes a claim that nobody has renewed. If somebody does that now, the deletion is
// refused.
func (a *Applier) expireClaim(ctx context.Context, g *gather.Facts, c gather.ExpiredClaim) error {
	err := a.Client.Delete(ctx, c.DeepCopy(), client.Preconditions{UID: &c.UID, ResourceVersion: &c.ResourceVersion}, client.DisableReadYourWritesConsistency)
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return gather.ErrChanged
	}
	if err != nil {
		return fmt.Errorf("deleting LockClaim %s/%s, which was not renewed: %w", c.Namespace, c.Name, err)
	}
	a.Events.Eventf(g.Lock, nil, corev1.EventTypeWarning, events.Expired, "Expire", "LockClaim %s %s", c.Name, c.Why)
	return nil
}
