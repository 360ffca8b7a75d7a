package reconciler

// Each attempt to decide begins here, by reading the lock: from the cache at first, and from the API server after a
// conflict. The later stages of Reconciler.read (see read.go) start from that version, and the write is conditional on
// it (rule: one way to write).

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// lockSnapshot is the version of a lock that a decision starts from.
type lockSnapshot struct {
	Key   types.NamespacedName
	Lock  *v1alpha1.DistLock // nil if there is nothing to decide
	State protocol.State

	// The other fields are set only if State.Missing is true.

	KeyToCreate *v1alpha1.DistLock // set if it is a requested per-key lock
	Absent      diagnosis.Wait     // what its waiters are told
	OutOfScope  bool               // it may exist, but its namespace is not served
}

// checkEligible returns why the lock is never granted to a request, or nil.
func (l *lockSnapshot) checkEligible(r protocol.Request) error {
	return l.State.CheckEligible(r, l.Key.Namespace)
}

// isParentFor reports whether a request is ineligible because it names a parent instead of a key.
func (l *lockSnapshot) isParentFor(r protocol.Request) bool {
	return errors.Is(l.checkEligible(r), protocol.ErrParent)
}

// allowsNamespace reports whether the lock allows a queue.Entry.Namespace.
func (l *lockSnapshot) allowsNamespace(namespace string) bool {
	return namespace == "" || l.State.Missing || protocol.Allows(l.Lock.Spec, l.Key.Namespace, namespace)
}

// lockSource reads the lock that a snapshot starts from.
type lockSource func(ctx context.Context, in *reader, into *v1alpha1.DistLock) error

func fromCache(ctx context.Context, in *reader, into *v1alpha1.DistLock) error {
	return in.get(ctx, in.key, into)
}

func fromServer(ctx context.Context, in *reader, into *v1alpha1.DistLock) error {
	return in.live.Get(ctx, in.key, into)
}

// fromResponse uses the response to a lock's creation, which saves a read.
func fromResponse(created *v1alpha1.DistLock) lockSource {
	return func(_ context.Context, _ *reader, into *v1alpha1.DistLock) error {
		created.DeepCopyInto(into)
		return nil
	}
}

// lockReader is the stage that reads the lock itself.
type lockReader struct {
	replica *ReplicaState
}

// read returns the lock, and records its version in the replica's memory.
func (r *lockReader) read(ctx context.Context, in *reader, source lockSource) (lockSnapshot, error) {
	lock := &v1alpha1.DistLock{}
	err := source(ctx, in, lock)
	// A stale cache could return an old version, which would be mistaken for a new change.
	stale := err == nil && r.replica.Tracker.HasSeenNewer(lock)
	if notfound.IsObject(err) || stale {
		err = in.live.Get(ctx, in.key, lock)
	}
	if notfound.IsObject(err) {
		return r.readMissing(ctx, in)
	}
	if notfound.IsPath(err) {
		if uninstalled, _ := isUninstalled(ctx, in.live); uninstalled { // otherwise the first error says more
			return lockSnapshot{Key: in.key}, nil
		}
	}
	if err != nil {
		return lockSnapshot{}, fmt.Errorf("reading DistLock %s: %w", in.key, err)
	}
	r.replica.observeLock(lock)
	state, err := protocol.StateOf(lock)
	state.Limits = in.limits
	return lockSnapshot{Key: in.key, Lock: lock, State: state}, err
}
