package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// keepUnused is how long a lock that was made for a key stays when nobody uses it. Whoever asks
// for it again within this time finds it, and need not wait for the controller.
const keepUnused = time.Hour

// makeLock makes a lock for a key if somebody wants it. Then it fails with ErrChanged, because
// the lock has to be read. If the API server refuses the lock, for example because of a quota,
// those who want it are told, and it is tried again soon.
func (r *Engine) makeLock(ctx context.Context, g *gather.Facts) error {
	if g.Make == nil {
		return nil
	}
	err := r.Client.Create(ctx, g.Make)
	switch {
	case err == nil:
		log.FromContext(ctx).Info("made, because somebody wants it", "lock", g.Key.String())
		return gather.ErrChanged
	case apierrors.IsAlreadyExists(err):
		return gather.ErrChanged
	case apierrors.IsForbidden(err) || apierrors.IsInvalid(err):
		log.FromContext(ctx).Error(err, "can't make a lock that somebody wants; trying again soon", "lock", g.Key.String())
		g.Remedy = "the controller can't make it: " + err.Error()
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, gather.UnwatchedPause)
		return nil
	}
	return fmt.Errorf("making DistLock %s: %w", g.Key, err)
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
	switch err := r.Client.Update(ctx, next); {
	case apierrors.IsForbidden(err) || apierrors.IsInvalid(err):
		log.FromContext(ctx).Error(err, "can't update a per-key lock from its parent; retrying soon", "lock", g.Key.String())
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, gather.UnwatchedPause)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("updating DistLock %s from its parent: %w", g.Key, err)
	}
	return false, gather.ErrChanged
}

// inherit reads the parent of a per-key lock, and returns the result of protocol.FollowParent.
func inherit(ctx context.Context, from client.Reader, key *v1alpha1.DistLock) (*v1alpha1.DistLock, error) {
	parent, name := &v1alpha1.DistLock{}, types.NamespacedName{Namespace: key.Namespace, Name: protocol.ParentOf(key.Name)}
	if err := from.Get(ctx, name, parent, client.DisableReadYourWritesConsistency); client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("reading DistLock %s: %w", name, err)
	}
	return protocol.FollowParent(key, parent), nil
}

// removeUnused removes a lock that was made for a key, when nobody has used it for keepUnused.
// If somebody uses it meanwhile, it has changed, and the deletion is refused. It returns how
// long until it has to look again.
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
	if unused < keepUnused {
		return keepUnused - unused, nil
	}
	if err := r.keepToken(ctx, types.NamespacedName{Namespace: g.Key.Namespace, Name: parent.Name}, state.TokenToKeep()); err != nil {
		return 0, err
	}
	err = r.Client.Delete(ctx, g.Lock.DeepCopy(), client.Preconditions{UID: &g.Lock.UID, ResourceVersion: &g.Lock.ResourceVersion})
	switch {
	case apierrors.IsNotFound(err) || apierrors.IsConflict(err):
		return 0, nil // a watch shows why
	case err != nil:
		return 0, fmt.Errorf("removing DistLock %s, which nobody uses: %w", g.Key, err)
	}
	log.FromContext(ctx).Info("removed, because nobody has used it for a while", "lock", g.Key.String())
	return 0, nil
}

// keepToken notes a raised token in the parent of a lock before the lock is removed. The next
// lock of that name begins above it (see protocol.LockForKey).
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
