package reconciler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// hubBackoff is the retry delay after a hub has issued a token that is too low. Other clusters can use the lock
// meanwhile.
const hubBackoff = 20 * time.Second

// applyToHub creates a hub claim for each local waiter, and deletes the obsolete ones. Rejections are reported to the
// waiters.
func (r *Reconciler) applyToHub(ctx context.Context, d *decision, e protocol.Effects) error {
	if !d.Hub.Available() {
		return nil
	}
	again, err := splitStale(r.writeToHub(ctx, d, e))
	if again == 0 && err == nil {
		return nil
	}
	if err != nil && d.Hub.Hub.Err() == nil {
		d.Hub.BackOff(d.Key, r.Cluster.Clock.Now().Add(PollInterval), err)
	}
	return errors.Join(ErrStale, err)
}

func (r *Reconciler) writeToHub(ctx context.Context, d *decision, e protocol.Effects) []error {
	var errs []error
	waiting := make(map[types.UID]protocol.Request, len(e.Waiting))
	for _, w := range e.Waiting {
		waiting[w.Ref.UID] = w
		if !w.Running && d.Hub.Claims[w.Ref.UID] == nil && d.Hub.BackoffReason(d.Key, r.Cluster.Clock.Now()) == nil {
			errs = append(errs, r.claimAtHub(ctx, d, w))
		}
	}
	for uid, c := range queue.ByUID(d.Hub.Claims) {
		w, waits := waiting[uid]
		tooLow := d.checkHubToken(w)
		if tooLow != nil && !d.hubHasReachedLocalToken() { // the hub needs a raise
			d.Hub.BackOff(d.Key, r.Cluster.Clock.Now().Add(hubBackoff), tooLow)
		}
		if !waits || tooLow != nil || !d.State.CanServe(c, w) {
			errs = append(errs, r.releaseAtHub(ctx, d, uid, c))
		}
	}
	return errs
}

// claimAtHub creates the hub claim of a local waiter.
func (r *Reconciler) claimAtHub(ctx context.Context, d *decision, w protocol.Request) error {
	// Another replica may have withdrawn a token that was too low before this one saw it.
	if w.RevokedToken != 0 && w.RevokedToken < d.State.Status.FencingToken && !d.hubHasReachedLocalToken() && !r.Tracker.TakeRetry(w.Ref.UID, hubBackoff) {
		return nil
	}
	now, err := r.Server.Time(ctx)
	if err != nil {
		return err
	}
	var grace time.Duration
	if protocol.LostAfter(d.Stored.Spec, w.Ref) > 0 {
		job, err := r.liveJob(ctx, w.Ref, d.Key.Namespace) // the cache doesn't have this field
		if err != nil || job == nil {
			return err
		}
		grace = time.Duration(ptr.Deref(job.Spec.Template.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)) * time.Second
	}
	return d.Hub.Create(ctx, protocol.ClaimAtHub(d.Key, d.Stored.Spec, w, now.Sub(w.Since), grace, w.TryLock))
}

// checkHubToken returns an error if the hub has granted a request a token that is too low to use here.
func (s *snapshot) checkHubToken(w protocol.Request) error {
	if w.AtHub.Token == 0 {
		return nil
	}
	return s.State.CheckHubToken(w.AtHub.Token)
}

// hubHasReachedLocalToken reports whether a claim proves that the hub's next token is usable here.
func (s *snapshot) hubHasReachedLocalToken() bool {
	for _, c := range s.Hub.Claims {
		if c.Status.FencingToken >= s.State.Status.FencingToken {
			return true
		}
	}
	return false
}

// releaseAtHub deletes a hub claim, unless a local hold uses it.
//
// Another replica may be about to start a requester under the claim. Deleting it is safe only if the requester can no
// longer start, or the claim was never granted. Otherwise the requester is updated first, so that the start conflicts.
func (r *Reconciler) releaseAtHub(ctx context.Context, d *decision, uid types.UID, c *v1alpha1.LockClaim) error {
	holds := slices.ContainsFunc(d.Stored.Status.Holders, func(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.UID == uid })
	if holds || c.DeletionTimestamp != nil || protocol.AwaitsRecordAtHub(c) {
		return nil
	}
	requester, user, err := r.hubClaimRequester(ctx, d.Key, c)
	if err != nil {
		return err
	}
	switch protocol.DisposalOf(c, user) {
	case protocol.KeepClaim:
		return nil
	case protocol.WithdrawFirst:
		if err := r.withdraw(ctx, requester, c.Status.FencingToken); err != nil {
			return errors.Join(ErrStale, err) // retried without making other waiters back off
		}
	case protocol.DeleteClaim:
	}
	if err := r.confirmUnchanged(ctx, d); err != nil {
		return err
	}
	// A concurrent renewal makes the deletion fail without triggering a reconcile, so check again.
	return cmp.Or(deleteAtHub(ctx, d, d.Hub.Hub, c), ErrStale)
}

// hubClaimRequester reads the Job or claim that a hub claim represents from the API server.
func (r *Reconciler) hubClaimRequester(ctx context.Context, lock types.NamespacedName, c *v1alpha1.LockClaim) (objects.Requester, protocol.HubClaimRequester, error) {
	ref, namespace := protocol.RepresentedBy(c)
	requester, err := r.liveRequester(ctx, ref, namespace)
	if requester == nil {
		return nil, protocol.HubClaimRequester{}, err
	}
	user := protocol.HubClaimRequester{Waiting: requester.AwaitsStart(), RevokedToken: requester.Request(v1alpha1.DistLockSpec{}).RevokedToken}
	if job, ok := requester.(objects.Job); ok {
		f := jobstate.Of(job.Job)
		canStart, suspended := f.CanStart(), f.Suspended
		user.Waiting = canStart && suspended
		user.Running = canStart && !suspended && slices.Contains(job.Locks(), lock)
	}
	return requester, user, nil
}

// deleteAtHub deletes a hub claim. If its run-once work has succeeded, it first marks the claim as done, and deletes
// it only after the hub has recorded that.
func deleteAtHub(ctx context.Context, d *decision, h *hub.Hub, c *v1alpha1.LockClaim) error {
	if c.Status.FencingToken == 0 || protocol.HasEndedAtHub(c) || d.Stored == nil || !(protocol.State{Status: d.Stored.Status}).HasDone(c.Spec.Once) {
		return h.Delete(ctx, c)
	}
	if protocol.ClaimIsDone(c) {
		return nil
	}
	return h.MarkDone(ctx, c.Name)
}

// cleanUpFormerHubs calls releaseAtFormerHubs, and returns the delay until the next call. A failure does not affect
// the lock.
func (r *Reconciler) cleanUpFormerHubs(ctx context.Context, d *decision) time.Duration {
	after, err := r.releaseAtFormerHubs(ctx, d)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't delete this cluster's claims at a hub; retrying soon")
		return PollInterval
	}
	return after
}

// releaseAtFormerHubs deletes a lock's claims at hubs that it no longer uses, because it has moved or was deleted. It
// skips the current hub under an alias. It returns when to check again.
func (r *Reconciler) releaseAtFormerHubs(ctx context.Context, d *decision) (time.Duration, error) {
	lives := ""
	if d.Stored != nil && d.Stored.Spec.Hub != nil {
		lives = d.Stored.Spec.Hub.Name
	}
	var again time.Duration
	var errs []error
	for _, other := range r.Hubs.Except(lives) {
		claims, err := other.Claims(ctx, d.Key)
		if err != nil || len(claims) == 0 {
			continue // the lock is enqueued when the hub recovers
		}
		live := &v1alpha1.DistLock{} // the cached lock may predate its move to this hub
		if err := r.Cluster.Live.Get(ctx, d.Key, live); client.IgnoreNotFound(err) != nil || live.Spec.Hub != nil && live.Spec.Hub.Name == other.Name {
			again, errs = PollInterval, append(errs, client.IgnoreNotFound(err))
			continue
		}
		for _, c := range queue.ByUID(claims) {
			if live.Spec.Hub != nil && live.Spec.Hub.Name == c.Annotations[v1alpha1.HubAnnotation] {
				continue
			}
			works, err := r.mayBeActive(ctx, c)
			if again = PollInterval; !works && err == nil {
				err = deleteAtHub(ctx, d, other, c)
			}
			errs = append(errs, err)
		}
	}
	return again, errors.Join(errs...)
}

// mayBeActive reports whether the local Job of a hub claim may have running pods, or its local LockClaim has been
// granted.
func (r *Reconciler) mayBeActive(ctx context.Context, c *v1alpha1.LockClaim) (bool, error) {
	ref, namespace := protocol.RepresentedBy(c)
	if queue.KindOf(ref) == queue.Job {
		return r.hasRunningPods(ctx, namespace, ref.UID)
	}
	claim, err := r.liveClaim(ctx, ref, namespace)
	return claim != nil && claim.Status.FencingToken != 0, err
}
