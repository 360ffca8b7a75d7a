package reconciler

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
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const cannotCreate = "The controller can't create it: "

// findParent determines whether a missing lock is a key that must be created. It uses a live read, as
// protocol.LockForKey requires.
func (r *Reconciler) findParent(ctx context.Context, l *load) error {
	name := protocol.ParentOf(l.Key.Name)
	if name == "" {
		return r.suggestLock(ctx, l)
	}
	parent := &v1alpha1.DistLock{}
	err := r.Cluster.Live.Get(ctx, types.NamespacedName{Namespace: l.Key.Namespace, Name: name}, parent)
	if apierrors.IsNotFound(err) {
		err := r.suggestLock(ctx, l)
		if protocol.ParentOf(name) != "" {
			l.Remedy += ". If this is a per-key lock, its key can't contain a dot"
		}
		return err
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s/%s: %w", l.Key.Namespace, name, err)
	}
	allowed := func(namespace string) bool { return protocol.Allows(parent.Spec, l.Key.Namespace, namespace) }
	if !r.Index.AnyFrom(l.Key, allowed) {
		return nil
	}
	if l.KeyToCreate = protocol.LockForKey(parent, l.Key.Name); l.KeyToCreate == nil {
		l.Remedy += ", or set spec.perKey of DistLock " + name
	}
	return nil
}

// createKey creates a requested per-key lock and returns its snapshot. If the key limit or the API server rejects it,
// the lock stays missing and is retried soon.
func (r *Reconciler) createKey(ctx context.Context, s snapshot) (snapshot, error) {
	if full := r.Keys.Admit(s.Key); full != nil {
		s.Remedy = cannotCreate + full.Error()
		if err := r.rejectClients(ctx, s); err != nil {
			return s, err
		}
		return r.retryMissingLock(ctx, s)
	}
	err := r.Cluster.Client.Create(ctx, s.KeyToCreate)
	if err != nil {
		r.Keys.Cancel(s.Key)
	}
	switch {
	case err == nil:
		log.FromContext(ctx).V(1).Info("created a per-key lock", "lock", s.Key.String())
		return r.readNewKey(ctx, s.KeyToCreate)
	case apierrors.IsAlreadyExists(err):
		return s, ErrStale
	case IsRejection(err):
		log.FromContext(ctx).Error(err, "can't create a per-key lock; retrying soon", "lock", s.Key.String())
		s.Remedy = cannotCreate + err.Error()
		return r.retryMissingLock(ctx, s)
	default:
		return s, fmt.Errorf("creating DistLock %s: %w", s.Key, err)
	}
}

// readNewKey returns the snapshot of a key that was just created. It returns ErrStale if the key is already gone or held.
func (r *Reconciler) readNewKey(ctx context.Context, key *v1alpha1.DistLock) (snapshot, error) {
	l, err := r.readHolders(ctx, justCreated{r.Cluster.Live, key}, client.ObjectKeyFromObject(key))
	if err != nil {
		return snapshot{}, err
	}
	if l.KeyToCreate != nil || l.Lock != nil && l.Lock.Spec.Hub != nil && len(l.Lock.Status.Holders) > 0 { // its holds need a renewal
		return snapshot{}, ErrStale
	}
	return r.readWaiters(ctx, l)
}

// retryMissingLock schedules a retry. During an uninstall it clears the snapshot's lock, so that no running Job is
// stopped.
func (r *Reconciler) retryMissingLock(ctx context.Context, s snapshot) (snapshot, error) {
	s.recheckAfter(PollInterval)
	uninstalled, err := r.isUninstalled(ctx)
	if uninstalled {
		s.Lock = nil
	}
	return s, err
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
func (r *Reconciler) rejectClients(ctx context.Context, s snapshot) error {
	for _, claim := range queue.ByUID(s.Claims) {
		next := claim.DeepCopy()
		rejected := metav1.Condition{
			Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonTooManyKeys, Message: s.Remedy, ObservedGeneration: claim.Generation,
		}
		if claim.Spec.LeaseDurationSeconds == nil || !protocol.ClaimWaits(claim) || meta.IsStatusConditionFalse(claim.Status.Conditions, rejected.Type) {
			continue
		}
		meta.SetStatusCondition(&next.Status.Conditions, rejected)
		if err := r.Cluster.Client.Status().Update(ctx, next); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("writing the status of LockClaim %s/%s: %w", claim.Namespace, claim.Name, err)
		}
	}
	return nil
}

// followParent applies changes of a parent to its per-key lock, and then fails with ErrStale. It
// reports whether the lock is outdated but can't be updated yet.
func (r *Reconciler) followParent(ctx context.Context, s snapshot, planned protocol.Effects) (snapshot, error) {
	if protocol.ParentRef(s.Lock) == nil {
		return s, nil
	}
	next, err := inherit(ctx, r.Cluster.Client, s.Lock)
	// A write to the key doesn't conflict with an edit of the parent. A grant to a Job or bound claim, or an update of the
	// key, therefore needs a live read of the parent.
	if err != nil || next != nil || slices.ContainsFunc(planned.Granted, func(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds == nil }) {
		next, err = inherit(ctx, r.Cluster.Live, s.Lock)
	}
	if err != nil || next == nil {
		return s, err
	}
	if len(s.Lock.Status.Holders) > 0 && !equality.Semantic.DeepEqual(next.Spec.Hub, s.Lock.Spec.Hub) {
		s.State.Outdated = true
		return s, nil
	}
	switch err := r.updateKey(ctx, next); {
	case IsRejection(err):
		log.FromContext(ctx).Error(err, "can't update a per-key lock from its parent; retrying soon", "lock", s.Key.String())
		s.recheckAfter(PollInterval)
		s.State.Outdated = true
		return s, nil
	case err != nil:
		return s, fmt.Errorf("updating DistLock %s from its parent: %w", s.Key, err)
	}
	return s, ErrStale
}

// updateKey stores what a key inherits. next comes from the cache, which lacks most of its metadata.
func (r *Reconciler) updateKey(ctx context.Context, next *v1alpha1.DistLock) error {
	stored := &v1alpha1.DistLock{}
	if err := r.Cluster.Live.Get(ctx, client.ObjectKeyFromObject(next), stored); err != nil {
		return err
	}
	stored.ResourceVersion, stored.Spec = next.ResourceVersion, next.Spec
	delete(stored.Annotations, v1alpha1.InheritedHubAnnotation)
	if hub := next.Annotations[v1alpha1.InheritedHubAnnotation]; hub != "" {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, v1alpha1.InheritedHubAnnotation, hub)
	}
	return r.Cluster.Client.Update(ctx, stored)
}

// inherit reads the parent of a per-key lock, and returns the result of protocol.FollowParent.
func inherit(ctx context.Context, from client.Reader, key *v1alpha1.DistLock) (*v1alpha1.DistLock, error) {
	parent, name := &v1alpha1.DistLock{}, types.NamespacedName{Namespace: key.Namespace, Name: protocol.ParentOf(key.Name)}
	if err := from.Get(ctx, name, parent, client.DisableReadYourWritesConsistency); client.IgnoreNotFound(err) != nil {
		return nil, fmt.Errorf("reading DistLock %s: %w", name, err)
	}
	return protocol.FollowParent(key, parent), nil
}

// deleteIdleKey deletes an idle per-key lock when it is due, and otherwise returns the time until then. A
// concurrent use changes the lock, which makes the deletion conflict.
func (r *Reconciler) deleteIdleKey(ctx context.Context, d *decision) (time.Duration, error) {
	parent := protocol.ParentRef(d.Stored)
	if parent == nil || d.State.Missing {
		return 0, nil
	}
	state, err := protocol.StateOf(d.Stored) // as it is stored now
	if err != nil {
		return 0, err
	}
	if !state.IsIdle() || r.IsRequested(d.Key) {
		r.Tracker.MarkUsed(d.Stored.UID)
	}
	if !state.IsIdle() {
		return 0, nil // the watch reports when it is
	}
	if left := r.Keys.RetentionOf(d.Key) - r.Tracker.IdleFor(d.Stored.UID); left > 0 {
		return left, nil
	}
	if err := r.saveTokenInParent(ctx, types.NamespacedName{Namespace: d.Key.Namespace, Name: parent.Name}, state.TokenToKeep()); err != nil {
		return 0, err
	}
	err = r.Cluster.Client.Delete(ctx, d.Stored.DeepCopy(), client.Preconditions{UID: &d.Stored.UID, ResourceVersion: &d.Stored.ResourceVersion})
	switch {
	case apierrors.IsNotFound(err) || apierrors.IsConflict(err):
		return 0, nil // the watch reports the change
	case err != nil:
		return 0, fmt.Errorf("deleting idle DistLock %s: %w", d.Key, err)
	}
	log.FromContext(ctx).V(1).Info("deleted an idle per-key lock", "lock", d.Key.String())
	return 0, nil
}

// saveTokenInParent saves a raised token in the parent before a key is deleted, so that the next lock with that
// name starts above it (see protocol.LockForKey).
func (r *Reconciler) saveTokenInParent(ctx context.Context, parent types.NamespacedName, token int64) error {
	if token == 0 {
		return nil
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Cluster.Live.Get(ctx, parent, lock); err != nil {
		return client.IgnoreNotFound(err) // without its parent the lock is removed anyway
	}
	before, err := protocol.StateOf(lock)
	if err != nil {
		return err
	}
	_, err = r.store(ctx, lock, before.Raise(token))
	return err
}

// enqueueRequestedKeys enqueues the requested keys of a parent, which can now be created.
func (r *Reconciler) enqueueRequestedKeys(q workQueue, parent *v1alpha1.DistLock) {
	isForKey := func(name string) bool { return protocol.ParentOf(name) == parent.Name }
	for _, lock := range r.Index.Locks(parent.Namespace, isForKey) {
		enqueue(q, lock)
	}
}

// enqueueExistingKeys enqueues the existing keys of a parent, so that they inherit its changes.
func (r *Reconciler) enqueueExistingKeys(q workQueue, parent *v1alpha1.DistLock) {
	var locks v1alpha1.DistLockList
	err := r.Cluster.Client.List(context.Background(), &locks, client.InNamespace(parent.Namespace), client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	if err != nil { // the cache has not started, and will enqueue every lock when it does
		return
	}
	for i := range locks.Items {
		if owner := protocol.ParentRef(&locks.Items[i]); owner != nil && owner.UID == parent.UID {
			enqueue(q, client.ObjectKeyFromObject(&locks.Items[i]))
		}
	}
}
