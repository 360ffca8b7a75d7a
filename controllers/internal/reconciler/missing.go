package reconciler

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
func (l *loader) loadMissingLock(ctx context.Context) error {
	if !l.index.IsRequested(l.Key) {
		return nil
	}
	l.Lock = &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: l.Key.Namespace, Name: l.Key.Name}}
	l.State.Missing = true
	l.Remedy = diagnosis.MissingLockRemedy(l.Key.Name, nil)
	if l.index.AnyFrom(l.Key, func(string) bool { return true }) {
		if err := l.findParent(ctx); err != nil || l.KeyToCreate != nil { // creating a key fails during an uninstall
			return err
		}
	}
	uninstalled, err := isUninstalled(ctx, l.live)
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

// ordinaryLocks is the only value of OrdinaryIndex.
const ordinaryLocks = "true"

// OrdinaryIndex indexes the cached locks that are not per-key locks, so that they can be listed quickly.
const OrdinaryIndex = "distlock-ordinary"

// IsOrdinary computes the keys of OrdinaryIndex.
func IsOrdinary(o client.Object) []string {
	if protocol.ParentRef(o.(*v1alpha1.DistLock)) != nil {
		return nil
	}
	return []string{ordinaryLocks}
}

// suggestLock suggests a similar lock name. The suggestion is shown only in the lock's own namespace.
func (l *loader) suggestLock(ctx context.Context) error {
	var list v1alpha1.DistLockList
	if err := l.cache.List(ctx, &list, client.InNamespace(l.Key.Namespace), client.MatchingFields{OrdinaryIndex: ordinaryLocks},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return fmt.Errorf("listing the DistLocks in namespace %s: %w", l.Key.Namespace, err)
	}
	l.Remedy = diagnosis.MissingLockRemedy(l.Key.Name, diagnosis.Pointers(list.Items))
	return nil
}
