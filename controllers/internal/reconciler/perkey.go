package reconciler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/keys"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// readParent returns the lock that would be the parent of a key, or nil if there is none.
func readParent(ctx context.Context, from client.Reader, key types.NamespacedName) (*v1alpha1.DistLock, error) {
	name := types.NamespacedName{Namespace: key.Namespace, Name: protocol.ParentOf(key.Name)}
	if name.Name == "" {
		return nil, nil
	}
	parent := &v1alpha1.DistLock{}
	err := from.Get(ctx, name, parent, client.DisableReadYourWritesConsistency)
	if notfound.IsObject(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading DistLock %s: %w", name, err)
	}
	return parent, nil
}

// inheritTokens raises the unused keys of a multi-lock request to the tokens of their parents (rule: fencing).
func (set lockSet) inheritTokens(ctx context.Context, live client.Reader) error {
	for i, lock := range set.Objects {
		if !protocol.IsUnusedKey(lock) {
			continue
		}
		parent, err := readParent(ctx, live, client.ObjectKeyFromObject(lock))
		if err != nil {
			return err
		}
		if parent != nil {
			set.States[i] = set.States[i].InheritToken(parent.Status.FencingToken)
		}
	}
	return nil
}

// keyWriter creates, updates and deletes per-key locks.
type keyWriter struct {
	cluster *Cluster
	keys    *keys.Index
	index   *queue.Index
	tracker *tracker.Tracker
}

// createKey creates a requested per-key lock and returns its snapshot. It returns ErrStale if the new lock is already
// gone.
func (r *Reconciler) createKey(ctx context.Context, s snapshot) (snapshot, error) {
	created, err := r.keys.create(ctx, s.KeyToCreate)
	if rejection, ok := errors.AsType[keyRejectedError](err); ok {
		return r.keys.handleRejection(ctx, s, rejection)
	}
	if err != nil {
		return s, err
	}
	if s, err = r.read(ctx, s.Key, fromResponse(created)); err == nil && s.KeyToCreate != nil {
		return s, ErrStale
	}
	return s, err
}

// keyRejectedError is why a per-key lock can't be created now.
type keyRejectedError struct {
	error
	atLimit bool // the controller's key limit or a quota was reached; otherwise a policy rejected the lock
}

// create creates a per-key lock and returns it. The error is a keyRejectedError if a limit or a policy prevents that.
func (w *keyWriter) create(ctx context.Context, lock *v1alpha1.DistLock) (*v1alpha1.DistLock, error) {
	key, created := client.ObjectKeyFromObject(lock), lock.DeepCopy()
	if err := w.keys.TryAdd(key); err != nil {
		return nil, keyRejectedError{err, true}
	}
	err := w.cluster.Client.Create(ctx, created)
	if err == nil {
		log.FromContext(ctx).V(1).Info("created a per-key lock", "lock", key.String())
		return created, nil
	}
	w.keys.Cancel(key)
	switch {
	case apierrors.IsAlreadyExists(err):
		return nil, ErrStale
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota"): // as the quota's admission plugin words it
		return nil, keyRejectedError{fmt.Errorf("%w; a key counts until it has been idle for %s, so raise the ResourceQuota, or lower --key-retention",
			err, w.keys.RetentionOf(key)), true}
	case IsRejection(err):
		log.FromContext(ctx).Error(err, "can't create a per-key lock; retrying soon", "lock", key.String())
		return nil, keyRejectedError{err, false}
	}
	return nil, fmt.Errorf("creating DistLock %s: %w", key, err)
}

// handleRejection returns the snapshot of a key that could not be created, and schedules a retry. During an uninstall
// it clears the snapshot's lock, so that no running Job is stopped.
func (w *keyWriter) handleRejection(ctx context.Context, s snapshot, rejection keyRejectedError) (snapshot, error) {
	s.Absent = diagnosis.Wait{Cause: diagnosis.CauseKeyNotCreated, Text: "the controller can't create it: " + rejection.Error()}
	if rejection.atLimit {
		if err := w.rejectLeasedClaims(ctx, s); err != nil {
			return s, err
		}
	}
	s.recheckAfter(PollInterval)
	uninstalled, err := isUninstalled(ctx, w.cluster.Live)
	if uninstalled {
		s.Lock = nil
	}
	return s, err
}

// rejectLeasedClaims reports a limit on keys to leased claims, so that applications fail quickly. Jobs and
// other claims wait for the lock.
func (w *keyWriter) rejectLeasedClaims(ctx context.Context, s snapshot) error {
	for _, claim := range queue.ByUID(s.Claims) {
		shown := lockclaim.Condition(claim)
		isRejected := shown != nil && shown.Status == metav1.ConditionFalse
		if claim.Spec.LeaseDurationSeconds == nil || !lockclaim.IsWaiting(claim) || isRejected {
			continue
		}
		next := claim.DeepCopy()
		lockclaim.SetCondition(next, metav1.ConditionFalse, v1alpha1.ReasonTooManyKeys, s.Absent.Text)
		if err := w.cluster.Client.Status().Update(ctx, next); notfound.IgnoreObject(err) != nil {
			return fmt.Errorf("writing the status of LockClaim %s/%s: %w", claim.Namespace, claim.Name, err)
		}
	}
	return nil
}

// followParent copies a parent's changes to its per-key lock, and returns ErrStale if it did. If the lock can't be
// updated yet, the returned snapshot is marked as behind its parent. If the decided state is the first of an unused key, the
// snapshot inherits the parent's token (rule: fencing).
func (w *keyWriter) followParent(ctx context.Context, s snapshot, decided protocol.State, granted []v1alpha1.Hold) (snapshot, error) {
	if protocol.ParentRef(s.Lock) == nil {
		return s, nil
	}
	parent, err := readParent(ctx, w.cluster.Client, s.Key)
	mayDiffer := err != nil || (parent != nil && protocol.FollowParent(s.Lock, parent) != nil)
	grantsBoundHold := slices.ContainsFunc(granted, func(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds == nil })
	isFirstWrite := protocol.IsUnusedKey(s.Lock) && decided.Differs(s.State)
	// A change to the parent does not make a write to the key conflict, and a watch can stall or lose that change.
	if mayDiffer || grantsBoundHold || isFirstWrite {
		parent, err = readParent(ctx, w.cluster.Live, s.Key)
	}
	if err != nil || parent == nil {
		return s, err
	}
	if isFirstWrite {
		s.State = s.State.InheritToken(parent.Status.FencingToken)
	}
	next := protocol.FollowParent(s.Lock, parent)
	if next == nil {
		return s, nil
	}
	if len(s.Lock.Status.Holders) > 0 && !equality.Semantic.DeepEqual(next.Spec.Hub, s.Lock.Spec.Hub) {
		s.State.BehindParent = true
		return s, nil
	}
	switch err := w.update(ctx, next); {
	case IsRejection(err):
		log.FromContext(ctx).Error(err, "can't update a per-key lock from its parent; retrying soon", "lock", s.Key.String())
		s.recheckAfter(PollInterval)
		s.State.BehindParent = true
		return s, nil
	case err != nil:
		return s, fmt.Errorf("updating DistLock %s from its parent: %w", s.Key, err)
	}
	return s, ErrStale
}

// update stores what a key inherits. next comes from the cache, which lacks most of its metadata.
func (w *keyWriter) update(ctx context.Context, next *v1alpha1.DistLock) error {
	stored := &v1alpha1.DistLock{}
	if err := w.cluster.Live.Get(ctx, client.ObjectKeyFromObject(next), stored); err != nil {
		return err
	}
	stored.ResourceVersion = next.ResourceVersion
	stored.Spec = next.Spec
	delete(stored.Annotations, v1alpha1.InheritedHubAnnotation)
	if hub := next.Annotations[v1alpha1.InheritedHubAnnotation]; hub != "" {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, v1alpha1.InheritedHubAnnotation, hub)
	}
	return w.cluster.Client.Update(ctx, stored)
}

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

// saveTokenInParent saves a raised token in the parent before a key is deleted, so that the next lock with that
// name starts above it (see protocol.State.InheritToken).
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

// enqueueRequestedKeys enqueues the requested keys of a parent, which can now be created.
func (w *Watches) enqueueRequestedKeys(q workQueue, parent *v1alpha1.DistLock) {
	isForKey := func(name string) bool { return protocol.ParentOf(name) == parent.Name }
	for _, lock := range w.Replica.Index.Locks(parent.Namespace, isForKey) {
		enqueue(q, lock)
	}
}

// enqueueExistingKeys enqueues the existing keys of a parent, so that they inherit its changes.
func (w *Watches) enqueueExistingKeys(q workQueue, parent *v1alpha1.DistLock) {
	var locks v1alpha1.DistLockList
	err := w.Cluster.Client.List(context.Background(), &locks, client.InNamespace(parent.Namespace), client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	if err != nil { // the cache has not started, and will enqueue every lock when it does
		return
	}
	for i := range locks.Items {
		if owner := protocol.ParentRef(&locks.Items[i]); owner != nil && owner.UID == parent.UID {
			enqueue(q, client.ObjectKeyFromObject(&locks.Items[i]))
		}
	}
}
