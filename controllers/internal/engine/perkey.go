package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const cannotCreate = "The controller can't create it: "

// createKey creates a requested per-key lock and gathers its facts. If the key limit or the API server,
// for example through a quota, rejects the lock, it stays missing and is retried soon.
func (r *Engine) createKey(ctx context.Context, g gather.Facts) (gather.Facts, error) {
	if g.Make == nil {
		return g, nil
	}
	if full := r.Keys.Admit(g.Key); full != nil {
		g.Remedy = cannotCreate + full.Error()
		if err := r.rejectClients(ctx, g); err != nil {
			return g, err
		}
		return r.leaveMissing(ctx, g)
	}
	err := r.Client.Create(ctx, g.Make)
	if err != nil {
		r.Keys.Cancel(g.Key)
	}
	switch {
	case err == nil:
		log.FromContext(ctx).V(1).Info("created a per-key lock", "lock", g.Key.String())
		if g, err = r.Gather(ctx, justCreated{r.Live, g.Make}, g.Key); err == nil && g.Make != nil {
			err = gather.ErrChanged
		}
		return g, err
	case apierrors.IsAlreadyExists(err):
		return g, gather.ErrChanged
	case apply.IsRejection(err):
		log.FromContext(ctx).Error(err, "can't create a per-key lock; retrying soon", "lock", g.Key.String())
		g.Remedy = cannotCreate + err.Error()
		return r.leaveMissing(ctx, g)
	default:
		return g, fmt.Errorf("creating DistLock %s: %w", g.Key, err)
	}
}

// leaveMissing schedules a retry. During an uninstall it clears g.Lock, so that no running Job is stopped.
func (r *Engine) leaveMissing(ctx context.Context, g gather.Facts) (gather.Facts, error) {
	g.LookAgainIn = protocol.Soonest(g.LookAgainIn, gather.UnwatchedPause)
	uninstalled, err := r.IsUninstalled(ctx)
	if uninstalled {
		g.Lock = nil
	}
	return g, err
}

// justCreated serves a lock from the response to its creation, which saves a read.
type justCreated struct {
	client.Reader
	lock *v1alpha1.DistLock
}

// Get implements client.Reader.
func (c justCreated) Get(ctx context.Context, key client.ObjectKey, into client.Object, opts ...client.GetOption) error {
	if lock, ok := into.(*v1alpha1.DistLock); ok && key == client.ObjectKeyFromObject(c.lock) {
		c.lock.DeepCopyInto(lock)
		return nil
	}
	return c.Reader.Get(ctx, key, into, opts...)
}

// rejectClients reports the key limit to leased claims, so that applications fail quickly. Jobs and
// other claims wait for the lock.
func (r *Engine) rejectClients(ctx context.Context, g gather.Facts) error {
	for _, claim := range queue.ByUID(g.Claims) {
		next := claim.DeepCopy()
		rejected := metav1.Condition{
			Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonTooManyKeys, Message: g.Remedy, ObservedGeneration: claim.Generation,
		}
		if claim.Spec.LeaseDurationSeconds == nil || !protocol.ClaimWaits(claim) || meta.IsStatusConditionFalse(claim.Status.Conditions, rejected.Type) {
			continue
		}
		meta.SetStatusCondition(&next.Status.Conditions, rejected)
		if err := r.Client.Status().Update(ctx, next); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("writing the status of LockClaim %s/%s: %w", claim.Namespace, claim.Name, err)
		}
	}
	return nil
}

// followParent applies changes of a parent to its per-key lock, and then fails with ErrChanged. It
// reports whether the lock is outdated but can't be updated yet.
func (r *Engine) followParent(ctx context.Context, g *gather.Facts, planned protocol.Effects) (outdated bool, err error) {
	if protocol.MadeFor(g.Lock) == nil {
		return false, nil
	}
	next, err := inherit(ctx, r.Client, g.Lock)
	// A write to the key doesn't conflict with an edit of the parent, so the cache can't justify a
	// grant to a Job or a bound claim, nor an update.
	if err != nil || next != nil || slices.ContainsFunc(planned.Granted, func(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds == nil }) {
		next, err = inherit(ctx, r.Live, g.Lock)
	}
	if err != nil || next == nil {
		return false, err
	}
	if len(g.Lock.Status.Holders) > 0 && !equality.Semantic.DeepEqual(next.Spec.Hub, g.Lock.Spec.Hub) {
		return true, nil
	}
	switch err := r.updateKey(ctx, next); {
	case apply.IsRejection(err):
		log.FromContext(ctx).Error(err, "can't update a per-key lock from its parent; retrying soon", "lock", g.Key.String())
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, gather.UnwatchedPause)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("updating DistLock %s from its parent: %w", g.Key, err)
	}
	return false, gather.ErrChanged
}

// updateKey stores what a key inherits. next comes from the cache, which lacks most of its metadata.
func (r *Engine) updateKey(ctx context.Context, next *v1alpha1.DistLock) error {
	stored := &v1alpha1.DistLock{}
	if err := r.Live.Get(ctx, client.ObjectKeyFromObject(next), stored); err != nil {
		return err
	}
	stored.ResourceVersion, stored.Spec = next.ResourceVersion, next.Spec
	delete(stored.Annotations, v1alpha1.InheritedHubAnnotation)
	if hub := next.Annotations[v1alpha1.InheritedHubAnnotation]; hub != "" {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, v1alpha1.InheritedHubAnnotation, hub)
	}
	return r.Client.Update(ctx, stored)
}

// inherit reads the parent of a per-key lock, and returns the result of protocol.FollowParent.
func inherit(ctx context.Context, from client.Reader, key *v1alpha1.DistLock) (*v1alpha1.DistLock, error) {
	parent, name := &v1alpha1.DistLock{}, types.NamespacedName{Namespace: key.Namespace, Name: protocol.ParentOf(key.Name)}
	if err := from.Get(ctx, name, parent, client.DisableReadYourWritesConsistency); client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("reading DistLock %s: %w", name, err)
	}
	return protocol.FollowParent(key, parent), nil
}

// removeUnused deletes an idle per-key lock when it is due, and otherwise returns the time until then. A
// concurrent use changes the lock, which makes the deletion conflict.
func (r *Engine) removeUnused(ctx context.Context, g *gather.Facts) (time.Duration, error) {
	parent := protocol.MadeFor(g.Lock)
	if parent == nil || g.State.Missing {
		return 0, nil
	}
	state, err := protocol.StateOf(g.Lock) // as it is stored now
	if err != nil {
		return 0, err
	}
	unused := r.Seen.UnusedFor(g.Lock.UID, !state.IsIdle() || r.IsWanted(g.Key))
	if !state.IsIdle() {
		return 0, nil // the watch reports when it is
	}
	if left := r.Keys.RetentionOf(g.Key) - unused; left > 0 {
		return left, nil
	}
	if err := r.keepToken(ctx, types.NamespacedName{Namespace: g.Key.Namespace, Name: parent.Name}, state.TokenToKeep()); err != nil {
		return 0, err
	}
	err = r.Client.Delete(ctx, g.Lock.DeepCopy(), client.Preconditions{UID: &g.Lock.UID, ResourceVersion: &g.Lock.ResourceVersion})
	switch {
	case apierrors.IsNotFound(err) || apierrors.IsConflict(err):
		return 0, nil // the watch reports the change
	case err != nil:
		return 0, fmt.Errorf("deleting idle DistLock %s: %w", g.Key, err)
	}
	log.FromContext(ctx).V(1).Info("deleted an idle per-key lock", "lock", g.Key.String())
	return 0, nil
}

// keepToken saves a raised token in the parent before a key is deleted, so that the next lock with that
// name starts above it (see protocol.LockForKey).
func (r *Engine) keepToken(ctx context.Context, parent types.NamespacedName, token int64) error {
	if token == 0 {
		return nil
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Live.Get(ctx, parent, lock); err != nil {
		return client.IgnoreNotFound(err) // without its parent the lock is removed anyway
	}
	before, err := protocol.StateOf(lock)
	if err != nil {
		return err
	}
	_, err = r.store(ctx, lock, before.Raise(token))
	return err
}
