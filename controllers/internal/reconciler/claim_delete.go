package reconciler

// This file finds and deletes the LockClaims that their creators have left behind (rule: no orphans). Without it, the
// claim of a crashed script or client would keep its hold, or be granted the lock with no one to use it.
//
//   - An expired claim was not renewed in time, has reached its end time, or is the unused grant of a lost member.
//   - A dead waiter is a waiting leased claim whose client has stopped renewing.
//   - A leftover is a leased claim whose hold has ended, and which its client has not deleted.
//
// The stages find them before a decision, and deleteEnded deletes them afterwards. A creator can renew in between, so
// the deletion of an expired claim or a dead waiter is conditional on the version that was judged.

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/report"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// claimDeletionGrace is how long a client has to delete its claim after a leased hold has ended, before the controller
// does. It is also how long the controller retries a rejected deletion before it marks the claim as lost.
const claimDeletionGrace = 10 * time.Second

// expiredClaim is a claim to delete unless it is renewed first.
type expiredClaim struct {
	*v1alpha1.LockClaim
	Why string
}

func unrenewedClaim(c *v1alpha1.LockClaim, period time.Duration) expiredClaim {
	return expiredClaim{c, fmt.Sprintf("was not renewed within %.0f seconds", period.Seconds())}
}

// claimDeadlines is what the end times of a lock's claims imply.
type claimDeadlines struct {
	Pauses            []*v1alpha1.LockClaim // the claims that pause the lock
	EndedPauses       []*v1alpha1.LockClaim
	EndedReservations []expiredClaim
}

// readClaimDeadlines is the stage that compares the claims' end times with the API server's clock.
func readClaimDeadlines(ctx context.Context, in *reader, lock lockSnapshot, claims map[types.UID]*v1alpha1.LockClaim) (d claimDeadlines, err error) {
	d.Pauses, d.EndedPauses, err = findPauses(ctx, in, lock.Lock, claims)
	if err != nil {
		return d, err
	}
	d.EndedReservations, err = findEndedReservations(ctx, in, claims)
	return d, err
}

// renewalReader is the stage that finds the claims whose owners have stopped renewing them.
type renewalReader struct {
	tracker *tracker.Tracker
}

// findExpired returns the claims that were not renewed in time, and the grants that a lost member never used. It records
// each claim's renewal and each member's status in the tracker.
func (r *renewalReader) findExpired(ctx context.Context, in *reader, lock lockSnapshot, claims map[types.UID]*v1alpha1.LockClaim) (expired []expiredClaim) {
	for _, c := range queue.ByUID(claims) {
		if lockclaim.RenewalPeriod(c) == 0 || lockclaim.IsPause(c) {
			continue
		}
		left := protocol.UntilClaimExpires(c, r.tracker.RenewalAge(c))
		r.tracker.ObserveRenewal(c)
		if left > 0 {
			in.recheckAfter(left)
			continue
		}
		expired = append(expired, unrenewedClaim(c, lockclaim.RenewalPeriod(c)))
	}
	return append(expired, r.findUnusedGrants(ctx, in, lock, claims)...)
}

// maxDeadWaiters limits how many claims of dead waiters one reconcile deletes, because each deletion delays the next
// handover. The deletions trigger another reconcile.
const maxDeadWaiters = 16

// checkDeadWaiter reports whether the client of a waiting claim with a lease has stopped renewing. The decision must
// not see such a request, because its claim is deleted only afterwards.
func (s *queueScan) checkDeadWaiter(claim *v1alpha1.LockClaim) (dead bool) {
	silence, renews := s.tracker.ClientSilence(claim)
	left, expires := s.lock.State.UntilWaiterExpires(claim, silence)
	if !renews || !expires {
		return false
	}
	if left <= 0 && s.in.claimsAreBehind { // no read of this claim would show that its client has renewed another
		left = PollInterval
	}
	if left > 0 {
		s.in.recheckAfter(left)
		return false
	}
	if len(s.deadWaiters) < maxDeadWaiters {
		s.deadWaiters = append(s.deadWaiters, claim)
	}
	return true
}

// noteFinishedClaim records in the replica's memory that a leased claim's hold has ended, although its status does not
// say so. If the client does not delete the claim, the controller does after claimDeletionGrace.
func (s *queueScan) noteFinishedClaim(claim *v1alpha1.LockClaim) {
	s.index.MarkReleased(s.lock.Key, claim.UID)
	s.tracker.MarkEnded(claim.UID)
	if left := claimDeletionGrace - s.tracker.SinceEnded(claim.UID); left > 0 {
		s.in.recheckAfter(left)
	} else {
		s.leftoverClaims = append(s.leftoverClaims, claim)
	}
}

// deleteEnded deletes the claims of ended holds and of dead clients, expired claims and ended startup claims.
func (w *claimWriter) deleteEnded(ctx context.Context, d *decision) error {
	var errs []error
	for _, h := range d.Effects.ClaimsToDelete {
		errs = append(errs, w.deleteAfterHold(ctx, d, h))
	}
	for _, req := range d.Effects.Abandoned {
		w.replica.Index.MarkReleased(d.Key, req.Ref.UID) // the watch may lag
		errs = append(errs, w.deleteClaim(ctx, d.Claims[req.Ref.UID]))
	}
	for _, c := range d.ClaimsToDelete {
		errs = append(errs, w.deleteClaim(ctx, c))
	}
	for _, c := range d.EndedPauses { // a user can still move the end time
		errs = append(errs, w.deleteIfUnchanged(ctx, c, "has reached its end time"))
	}
	for _, c := range d.StartupsEnded {
		errs = append(errs, w.endStartup(ctx, d, c))
	}
	for _, c := range d.ClaimsExpired {
		errs = append(errs, w.expire(ctx, d, c))
	}
	errs = append(errs, w.expireDeadWaiters(ctx, d))
	return errors.Join(errs...)
}

// expireDeadWaiters first confirms that the lock has not changed. A client stops renewing its claim at the grant, which a
// stale version would not show.
func (w *claimWriter) expireDeadWaiters(ctx context.Context, d *decision) error {
	if len(d.DeadWaiters) == 0 {
		return nil
	}
	if err := confirmUnchanged(ctx, w.cluster.Live, d); err != nil {
		return err
	}
	var errs []error
	for _, c := range d.DeadWaiters {
		errs = append(errs, w.expire(ctx, d, unrenewedClaim(c, lockclaim.UnconfirmedPeriod)))
	}
	return errors.Join(errs...)
}

// deleteAfterHold deletes the claim of a stale or ended hold. The next reconcile ends the hold, once the claim can no
// longer rejoin the queue.
//
// A deletion can't be conditional on the lock's version, so a live read first verifies that the hold was not renewed.
// If admission rejects the deletion, the claim's status records the end of the hold, which keeps it out of the queue.
func (w *claimWriter) deleteAfterHold(ctx context.Context, d *decision, h v1alpha1.Hold) error {
	lock := &v1alpha1.DistLock{}
	if err := w.cluster.Live.Get(ctx, d.Key, lock); err != nil {
		return fmt.Errorf("reading DistLock %s: %w", d.Key, err) // the claims of a deleted lock wait for its replacement
	}
	w.replica.observeLock(lock)
	now, holds := protocol.State{Status: lock.Status}.Hold(h.Owner)
	if !holds || now.FencingToken != h.FencingToken || !now.RenewTime.Equal(&h.RenewTime) {
		return ErrStale
	}
	claim := d.Claims[h.Ref.UID]
	err := w.deleteClaim(ctx, claim)
	if err == nil || isStale(err) {
		return err
	}
	w.replica.Tracker.MarkEnded(claim.UID)
	if w.replica.Tracker.SinceEnded(claim.UID) < claimDeletionGrace {
		return err
	}
	next := claim.DeepCopy()
	next.Status.FencingToken = h.FencingToken
	return errors.Join(err, w.writeGrantedCondition(ctx, next, metav1.ConditionFalse, v1alpha1.ReasonLost, "the hold ended, and this LockClaim could not be deleted"))
}

// deleteClaim deletes a claim from the snapshot. It ignores nil, and returns ErrStale if the claim is already gone.
func (w *claimWriter) deleteClaim(ctx context.Context, c *v1alpha1.LockClaim) error {
	if c == nil {
		return nil
	}
	// Don't wait for the cache to show this deletion. It may never have had the claim, and every later list would block.
	err := w.cluster.Client.Delete(ctx, c.DeepCopy(), client.Preconditions{UID: &c.UID}, client.DisableReadYourWritesConsistency)
	if notfound.IsObject(err) || apierrors.IsConflict(err) {
		return noteStaleWrite(w.replica.Tracker, c, err)
	}
	if err != nil {
		return fmt.Errorf("deleting LockClaim %s/%s: %w", c.Namespace, c.Name, err)
	}
	return nil
}

// deleteIfUnchanged deletes a claim, or returns ErrStale if it has changed, for example by a renewal or extension.
func (w *claimWriter) deleteIfUnchanged(ctx context.Context, c *v1alpha1.LockClaim, why string) error {
	err := w.cluster.Client.Delete(ctx, c.DeepCopy(), client.Preconditions{UID: &c.UID, ResourceVersion: &c.ResourceVersion}, client.DisableReadYourWritesConsistency)
	if notfound.IsObject(err) || apierrors.IsConflict(err) {
		return noteStaleWrite(w.replica.Tracker, c, err)
	}
	if err != nil {
		return fmt.Errorf("deleting LockClaim %s/%s, which %s: %w", c.Namespace, c.Name, why, err)
	}
	return nil
}

// expire deletes an expired claim, and reports the expiry.
func (w *claimWriter) expire(ctx context.Context, d *decision, c expiredClaim) error {
	if err := w.deleteIfUnchanged(ctx, c.LockClaim, c.Why); err != nil {
		return err
	}
	w.warnStartingPod(c.LockClaim)
	lead := ""
	if c.Namespace == d.Key.Namespace { // other namespaces' users are not disclosed
		lead = report.Lead(lockclaim.AttributionOf(c.LockClaim), w.cluster.Clock.Now())
	}
	w.cluster.Events.Eventf(d.Stored, nil, corev1.EventTypeWarning, events.Expired, "Expire", "%sLockClaim %s %s, and has expired", lead, c.Name, c.Why)
	return nil
}

// warnStartingPod warns on the pod of an expired startup claim, if that pod was starting under the lock.
func (w *claimWriter) warnStartingPod(c *v1alpha1.LockClaim) {
	startup, isStartup := lockclaim.StartupOf(c)
	if !isStartup || c.Status.FencingToken == 0 || lockclaim.IsInterrupted(c) {
		return
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: startup.Pod, UID: startup.UID}}
	w.cluster.Events.Eventf(pod, nil, corev1.EventTypeWarning, events.Expired, "Expire",
		"The hold of DistLock %s expired after %s (--for), before pod %s was Ready, so the next pod can start concurrently",
		c.Spec.LockName, lockclaim.HoldFor(c), pod.Name)
}
