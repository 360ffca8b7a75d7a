package reconciler

// Jobs and claims can request a lock that does not exist: its name is misspelled, it has not been created yet, it was
// deleted, or it is a per-key lock that is created on demand. When a live read does not find the lock, this file builds
// a snapshot with a Missing state, in which nothing is granted or stored. The reconcile then continues as usual, so the
// waiters are told why they wait and can time out, and a running Job is suspended.
//
// An uninstall deletes every lock too. It must not stop running Jobs, so there is then nothing to decide.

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

// missingLock returns the snapshot of a lock that does not exist. Its requests wait, and a Job that is running is
// suspended.
func missingLock(key types.NamespacedName) lockSnapshot {
	return lockSnapshot{
		Key:   key,
		Lock:  &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}},
		State: protocol.State{Missing: true},
	}
}

// readMissing returns the snapshot of a lock that was not found. There is nothing to decide if the lock has no
// requests, or during an uninstall.
func (r *lockReader) readMissing(ctx context.Context, in *reader) (lockSnapshot, error) {
	if !r.replica.Index.IsRequested(in.key) {
		return lockSnapshot{Key: in.key}, nil
	}
	lock, err := r.explainMissing(ctx, in)
	if err != nil || lock.KeyToCreate != nil { // creating a key fails during an uninstall
		return lock, err
	}
	uninstalled, err := isUninstalled(ctx, in.live)
	if uninstalled {
		return lockSnapshot{Key: in.key}, nil
	}
	return lock, err
}

// explainMissing returns a missing lock with either the key to create or an explanation for its waiters.
func (r *lockReader) explainMissing(ctx context.Context, in *reader) (lockSnapshot, error) {
	lock := missingLock(in.key)
	lock.State.Limits = in.limits
	lock.Absent = lockNotFound(in.key.Name, nil)
	if !r.replica.Index.AnyFrom(in.key, func(string) bool { return true }) {
		return lock, nil
	}
	parent, err := readParent(ctx, in.live, in.key) // a client can grant the key before it has followed a change
	if err != nil {
		return lock, err
	}
	if parent == nil {
		lock.Absent, err = suggestLock(ctx, in)
		return lock, err
	}
	allowed := func(namespace string) bool { return protocol.Allows(parent.Spec, in.key.Namespace, namespace) }
	if !r.replica.Index.AnyFrom(in.key, allowed) {
		return lock, nil
	}
	lock.KeyToCreate = protocol.LockForKey(parent, in.key.Name)
	if lock.KeyToCreate == nil {
		lock.Absent, err = suggestLock(ctx, in, parent)
	}
	return lock, err
}

// missingLockWaiters returns the number of waiters if the lock does not exist or is a parent, and zero otherwise.
func (s *snapshot) missingLockWaiters(e protocol.Effects) (waiters int) {
	if s.State.Missing {
		return len(e.Waiting) + len(e.MultiLockBlocked) + s.Observed.MoreWaiting
	}
	for _, r := range e.Ineligible {
		if s.isParentFor(r) {
			waiters++
		}
	}
	return waiters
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

// suggestLock explains a missing lock, and suggests a similar name. The suggestion is shown only in the lock's own
// namespace. known are locks that the cached list may lack.
func suggestLock(ctx context.Context, in *reader, known ...*v1alpha1.DistLock) (diagnosis.Wait, error) {
	var list v1alpha1.DistLockList
	if err := in.cache.List(ctx, &list, client.InNamespace(in.key.Namespace), client.MatchingFields{OrdinaryIndex: ordinaryLocks},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return diagnosis.Wait{}, fmt.Errorf("listing the DistLocks in namespace %s: %w", in.key.Namespace, err)
	}
	return lockNotFound(in.key.Name, append(known, diagnosis.Pointers(list.Items)...)), nil
}

// lockNotFound explains a missing lock to its own namespace, which has the given locks.
func lockNotFound(name string, existing []*v1alpha1.DistLock) diagnosis.Wait {
	return diagnosis.Wait{Cause: diagnosis.CauseMissing, Text: "it does not exist in this namespace", Remedy: diagnosis.MissingLockRemedy(name, existing) + "."}
}
