package apply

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

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// hubBackoff is the pause before a hub is asked again whose tokens are too low. Meanwhile, other clusters
// can have the lock.
const hubBackoff = 20 * time.Second

// applyToHub asks the hub for the lock, for each that waits here, and gives up there what nobody here
// needs any more. If the hub refuses something, those that wait are told.
func (a *Applier) applyToHub(ctx context.Context, g *gather.Facts, e protocol.Effects) error {
	if !g.AtHub.Answers() {
		return nil
	}
	again, err := SplitChanged(a.writeToHub(ctx, g, e))
	if again == 0 && err == nil {
		return nil
	}
	if err != nil && g.AtHub.Hub.Trouble() == nil {
		g.AtHub.BackOff(g.Key, a.Clock.Now().Add(gather.UnwatchedPause), err)
	}
	return errors.Join(gather.ErrChanged, err)
}

func (a *Applier) writeToHub(ctx context.Context, g *gather.Facts, e protocol.Effects) []error {
	var errs []error
	waiting := make(map[types.UID]protocol.Request, len(e.Waiting))
	for _, w := range e.Waiting {
		waiting[w.Ref.UID] = w
		if !w.Running && g.AtHub.Claims[w.Ref.UID] == nil && g.AtHub.BackoffReason(g.Key, a.Clock.Now()) == nil {
			errs = append(errs, a.claimAtHub(ctx, g, w))
		}
	}
	for uid, c := range queue.ByUID(g.AtHub.Claims) {
		if w, waits := waiting[uid]; !waits || a.isBehind(g, w) || !g.State.CanServe(c, w) {
			errs = append(errs, a.releaseAtHub(ctx, g, uid, c))
		}
	}
	return errs
}

// claimAtHub asks the hub for the lock, for one that waits here.
func (a *Applier) claimAtHub(ctx context.Context, g *gather.Facts, w protocol.Request) error {
	// Another replica may have withdrawn a token that was too low before this one saw it.
	if w.RevokedToken != 0 && w.RevokedToken < g.State.Status.FencingToken && !g.HubHasReachedLocalToken() && !a.Seen.AllowRetry(w.Ref.UID, hubBackoff) {
		return nil
	}
	now, err := a.Server.Time(ctx)
	if err != nil {
		return err
	}
	var grace time.Duration
	if protocol.LostAfter(g.Lock.Spec, w.Ref) > 0 {
		job, err := a.LiveJob(ctx, w.Ref, g.Key.Namespace) // the cache doesn't have this field
		if err != nil || job == nil {
			return err
		}
		grace = time.Duration(ptr.Deref(job.Spec.Template.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)) * time.Second
	}
	return g.AtHub.Create(ctx, protocol.ClaimAtHub(g.Key, g.Lock.Spec, w, now.Sub(w.Since), grace, w.Skips))
}

// isBehind reports whether a request's hub token is too low to use. If the hub has not reached the
// last local token at all, it needs a raise, and the next attempt follows after a pause.
func (a *Applier) isBehind(g *gather.Facts, w protocol.Request) bool {
	if w.AtHub.Token == 0 {
		return false
	}
	why := g.State.CheckHubToken(w.AtHub.Token)
	if why != nil && !g.HubHasReachedLocalToken() {
		g.AtHub.BackOff(g.Key, a.Clock.Now().Add(hubBackoff), why)
	}
	return why != nil
}

// releaseAtHub deletes a claim at the hub, unless somebody here holds the lock with it.
//
// Nobody must be started under it after that, and another replica may be about to do so: it saw the claim
// before. So the Job or LockClaim must be one that can't start any more, or the claim one that was never
// granted the lock. Otherwise the Job or LockClaim is changed first, and its start is refused then.
func (a *Applier) releaseAtHub(ctx context.Context, g *gather.Facts, uid types.UID, c *v1alpha1.LockClaim) error {
	holds := slices.ContainsFunc(g.Lock.Status.Holders, func(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.UID == uid })
	if holds || c.DeletionTimestamp != nil || protocol.AwaitsRecordAtHub(c) {
		return nil
	}
	requester, user, err := a.UserOfHubClaim(ctx, g.Key, c)
	if err != nil {
		return err
	}
	switch protocol.DisposalOf(c, user) {
	case protocol.KeepClaim:
		return nil
	case protocol.WithdrawFirst:
		if err := a.Withdraw(ctx, requester, c.Status.FencingToken); err != nil {
			return errors.Join(gather.ErrChanged, err) // retried without making other waiters back off
		}
	case protocol.DeleteClaim:
	}
	if err := a.proveUnchanged(ctx, g); err != nil {
		return err
	}
	// A concurrent renewal defeats the deletion without waking the lock, so check again.
	return cmp.Or(deleteAtHub(ctx, g, g.AtHub.Hub, c), gather.ErrChanged)
}

// deleteAtHub deletes a claim at a hub. If the lock here remembers that its work has succeeded, it tells the
// hub instead. The claim is deleted when the hub has noted that: then it has lost its hold.
func deleteAtHub(ctx context.Context, g *gather.Facts, h *hub.Hub, c *v1alpha1.LockClaim) error {
	if c.Status.FencingToken == 0 || protocol.IsOverAtHub(c) || g.Lock == nil || !(protocol.State{Status: g.Lock.Status}).HasDone(c.Spec.Once) {
		return h.Delete(ctx, c)
	}
	if protocol.ClaimIsDone(c) {
		return nil
	}
	return h.Done(ctx, c.Name)
}

// ReleaseAtFormerHubs deletes the claims for a lock at the hubs where it does not live: it may have moved, or it
// was deleted, for example with its namespace, while pods still run. If this cluster knows one hub by two names,
// it sees the claims of the lock's hub under the other name, too, and leaves them alone. It returns how long until
// it has to look again.
func (a *Applier) ReleaseAtFormerHubs(ctx context.Context, g *gather.Facts) (time.Duration, error) {
	lives := ""
	if g.Lock != nil && g.Lock.Spec.Hub != nil {
		lives = g.Lock.Spec.Hub.Name
	}
	var again time.Duration
	var errs []error
	for _, other := range a.Hubs.Others(lives) {
		claims, err := other.Claims(ctx, g.Key)
		if err != nil || len(claims) == 0 {
			continue // if the hub does not answer, the lock is woken when it does
		}
		live := &v1alpha1.DistLock{} // the cache may show the lock as it was before it moved to this hub
		if err := a.Live.Get(ctx, g.Key, live); client.IgnoreNotFound(err) != nil || live.Spec.Hub != nil && live.Spec.Hub.Name == other.Name {
			again, errs = gather.UnwatchedPause, append(errs, client.IgnoreNotFound(err))
			continue
		}
		for _, c := range queue.ByUID(claims) {
			if live.Spec.Hub != nil && live.Spec.Hub.Name == c.Annotations[v1alpha1.HubAnnotation] {
				continue
			}
			works, err := a.mayWork(ctx, c)
			if again = gather.UnwatchedPause; !works && err == nil {
				err = deleteAtHub(ctx, g, other, c)
			}
			errs = append(errs, err)
		}
	}
	return again, errors.Join(errs...)
}

// mayWork reports whether the Job for which a claim at a hub stands has pods that may run, or whether the
// LockClaim does that was told that it has the lock.
func (a *Applier) mayWork(ctx context.Context, c *v1alpha1.LockClaim) (bool, error) {
	ref, namespace := protocol.StandsFor(c)
	if queue.KindOf(ref) == queue.Job {
		return a.HasPods(ctx, namespace, ref.UID)
	}
	claim, err := a.LiveClaim(ctx, ref, namespace)
	return claim != nil && claim.Status.FencingToken != 0, err
}
