package reconciler

// A per-key lock, or key for short, is created as a copy of its parent. This file applies what the key must still take
// from the parent afterwards. It runs in each reconcile of the key, before the status is written.
//
// A key follows its parent's settings (see protocol.FollowParent). Otherwise a busy key would never get a lower capacity,
// and a namespace that was removed from the parent could keep acquiring it. If the key cannot be updated yet, it is behind
// its parent, and grants nothing.
//
// An unused key, which has issued no token, also inherits the token that an earlier key with its name has saved in the
// parent. Otherwise its tokens could start lower (rule: fencing).
//
// Both rules also apply to the keys of a multi-lock request, which the reconcile of any of its locks can grant.

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// readParent returns the lock that would be the parent of a key, or nil if there is none.
func readParent(ctx context.Context, from client.Reader, key types.NamespacedName) (*v1alpha1.DistLock, error) {
	name := protocol.ParentKey(key)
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

// followParent updates a per-key lock from its parent, and returns ErrStale if it did. If that is rejected, the returned
// snapshot says whether the lock is behind its parent. If the decided state is the first of an unused key, the snapshot
// inherits the parent's token (rule: fencing).
func (w *keyWriter) followParent(ctx context.Context, s snapshot, decided protocol.State, granted []v1alpha1.Hold) (snapshot, error) {
	if protocol.ParentRef(s.Lock) == nil {
		return s, nil
	}
	parent, err := readParent(ctx, w.cluster.Client, s.Key)
	mayDiffer := err != nil || (parent != nil && protocol.FollowParent(s.Lock, parent) != nil)
	grantsBoundHold := slices.ContainsFunc(granted, func(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds == nil })
	isFirstWrite := protocol.IsUnusedKey(s.Lock) && decided.Differs(s.State)
	// A change to the parent does not make a write to the key conflict, and a watch can stall or lose that change.
	if mayDiffer || s.ParentChanged || s.State.BehindParent || grantsBoundHold || isFirstWrite {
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
	switch err := w.update(ctx, next); {
	case IsRejection(err):
		log.FromContext(ctx).Error(err, "can't update a per-key lock from its parent; retrying soon", "lock", s.Key.String())
		s.recheckAfter(PollInterval)
		s.State.BehindParent = protocol.IsBehindParent(s.Lock, parent)
		if s.State.BehindParent { // otherwise only the key's metadata is outdated, which delays no request
			s.UpdateRejection = err
		}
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
	protocol.ApplyInheritance(stored, next)
	if err := w.cluster.Client.Update(ctx, stored); err != nil {
		return err
	}
	if protocol.ParentRef(stored) == nil {
		w.reporter.KeyDetached(stored)
	}
	return nil
}

// checkParents marks the keys of a multi-lock request that are behind their parents, which their own reconciles then
// update. It raises the unused keys to the tokens of their parents (rule: fencing).
//
// The keys of one parent share one read. It must follow the reads of all the keys, because a key that was recreated
// after an earlier read could lack a token that the parent has saved since.
func (set lockSet) checkParents(ctx context.Context, in *reader) error {
	parents := map[string]*v1alpha1.DistLock{}
	for i, lock := range set.Objects {
		if protocol.ParentRef(lock) == nil {
			continue
		}
		key := client.ObjectKeyFromObject(lock)
		parent, wasRead := parents[protocol.ParentOf(key.Name)]
		if !wasRead {
			var err error
			if parent, err = readParent(ctx, in.live, key); err != nil {
				return err
			}
			parents[protocol.ParentOf(key.Name)] = parent
		}
		if parent == nil {
			continue
		}
		if protocol.IsUnusedKey(lock) {
			set.States[i] = set.States[i].InheritToken(parent.Status.FencingToken)
		}
		set.States[i].BehindParent = protocol.IsBehindParent(lock, parent)
		if key == in.key && set.States[i].BehindParent {
			in.parentChanged = true
		}
	}
	return nil
}

// enqueueExistingKeys enqueues the existing keys of a parent, so that they inherit its changes.
func (w *Watches) enqueueExistingKeys(q workQueue, parent *v1alpha1.DistLock) {
	var locks v1alpha1.DistLockList
	err := w.Cluster.Client.List(context.Background(), &locks, client.InNamespace(parent.Namespace), client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	if err != nil { // the cache has not started, and will enqueue every lock when it does
		return
	}
	for i := range locks.Items {
		if owner := protocol.ParentRef(&locks.Items[i]); owner != nil && owner.Name == parent.Name {
			enqueue(q, client.ObjectKeyFromObject(&locks.Items[i]))
		}
	}
}
