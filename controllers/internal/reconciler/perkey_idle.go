package reconciler

// Per-key locks are created on demand, and would accumulate without a cleanup. At the end of each successful reconcile,
// this file deletes a per-key lock that has been idle and unrequested for its retention time. Idle means that its
// status has nothing to lose but its token (see protocol.State.IsIdle).

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// deleteIfIdle deletes an idle per-key lock when it is due, and otherwise returns the time until then. A
// concurrent use changes the lock, which makes the deletion conflict.
func (w *keyWriter) deleteIfIdle(ctx context.Context, d *decision) (time.Duration, error) {
	parent := protocol.ParentRef(d.Stored)
	if parent == nil || d.State.Missing {
		return 0, nil
	}
	state, err := protocol.StateOf(d.Stored) // as it is stored now
	if err != nil {
		return 0, err
	}
	if !state.IsIdle() || w.index.IsRequested(d.Key) {
		w.tracker.MarkUsed(d.Stored.UID)
	}
	if !state.IsIdle() {
		return 0, nil // the watch reports when it is
	}
	if left := w.keys.RetentionOf(d.Key) - w.tracker.IdleFor(d.Stored.UID); left > 0 {
		return left, nil
	}
	if !protocol.IsKnownCopy(d.Stored) { // its settings may be a user's, and followParent has yet to detach it
		return 0, nil
	}
	if err := w.saveTokenInParent(ctx, types.NamespacedName{Namespace: d.Key.Namespace, Name: parent.Name}, state.TokenToKeep()); err != nil {
		return 0, err
	}
	err = w.cluster.Client.Delete(ctx, d.Stored.DeepCopy(), client.Preconditions{UID: &d.Stored.UID, ResourceVersion: &d.Stored.ResourceVersion})
	switch {
	case notfound.IsObject(err) || apierrors.IsConflict(err):
		return 0, nil // the watch reports the change
	case err != nil:
		return 0, fmt.Errorf("deleting idle DistLock %s: %w", d.Key, err)
	}
	log.FromContext(ctx).V(1).Info("deleted an idle per-key lock", "lock", d.Key.String())
	return 0, nil
}

// saveTokenInParent saves a raised token, which exceeds the lock's resourceVersion, in the parent before a key is
// deleted, so that the next lock with that name starts above it (see protocol.State.InheritToken).
func (w *keyWriter) saveTokenInParent(ctx context.Context, parent types.NamespacedName, token int64) error {
	if token == 0 {
		return nil
	}
	lock := &v1alpha1.DistLock{}
	if err := w.cluster.Live.Get(ctx, parent, lock); err != nil {
		return notfound.IgnoreObject(err) // without its parent the lock is removed anyway
	}
	before, err := protocol.StateOf(lock)
	if err != nil {
		return err
	}
	_, err = storeStatus(ctx, w.cluster.Client, lock, before.Raise(token))
	return err
}
