package reconciler

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// missingLockSnapshot describes a lock that does not exist.
type missingLockSnapshot struct {
	KeyToCreate *v1alpha1.DistLock // set if it is a requested per-key lock
	Remedy      string             // what a user can do about it
}

// loadMissingLock loads the requests for a lock that does not exist. They wait, and a Job that is running is
// suspended.
func (r *Reconciler) loadMissingLock(ctx context.Context, l *load) error {
	if !r.IsRequested(l.Key) {
		return nil
	}
	l.Lock = &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: l.Key.Namespace, Name: l.Key.Name}}
	l.State.Missing = true
	l.Remedy = diagnosis.MissingLockRemedy(l.Key.Name, nil)
	if r.Index.AnyFrom(l.Key, func(string) bool { return true }) {
		if err := r.findParent(ctx, l); err != nil || l.KeyToCreate != nil { // creating a key fails during an uninstall
			return err
		}
	}
	uninstalled, err := r.isUninstalled(ctx)
	if uninstalled {
		l.Lock, l.State.Missing = nil, false
	}
	return err
}

// missingLockWaiters returns the number of waiters if the lock does not exist, and zero otherwise.
func (s *snapshot) missingLockWaiters(e protocol.Effects) int {
	if !s.State.Missing {
		return 0
	}
	return len(e.Waiting) + len(e.MultiLockBlocked) + s.Observed.MoreWaiting
}

// IsRequested reports whether a Job or claim names a lock, and still matters to it.
func (r *Reconciler) IsRequested(lock types.NamespacedName) bool {
	_, waiting := r.Index.Position(lock, "")
	return waiting > 0 || len(r.Index.MultiLockWaiters(lock, 1)) > 0 || len(r.Index.NeedingCheck(lock)) > 0
}

// ordinaryLocks is the only value of OrdinaryIndex.
const ordinaryLocks = "true"

// OrdinaryIndex indexes the cached locks that are not per-key locks, of which there can be many more.
const OrdinaryIndex = "distlock-ordinary"

// IsOrdinary computes the keys of OrdinaryIndex.
func IsOrdinary(o client.Object) []string {
	if protocol.ParentRef(o.(*v1alpha1.DistLock)) != nil {
		return nil
	}
	return []string{ordinaryLocks}
}

// suggestLock suggests a similar lock name. The suggestion is shown only in the lock's own namespace.
func (r *Reconciler) suggestLock(ctx context.Context, l *load) error {
	var list v1alpha1.DistLockList
	if err := r.Cluster.Client.List(ctx, &list, client.InNamespace(l.Key.Namespace), client.MatchingFields{OrdinaryIndex: ordinaryLocks},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return fmt.Errorf("listing the DistLocks in namespace %s: %w", l.Key.Namespace, err)
	}
	l.Remedy = diagnosis.MissingLockRemedy(l.Key.Name, diagnosis.Pointers(list.Items))
	return nil
}
