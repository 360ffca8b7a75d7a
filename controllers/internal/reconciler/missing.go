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
	"math"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/notfound"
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
	lock.Absent = lockNotFound(in.key.Name, nil)
	if !r.replica.Index.AnyFrom(in.key, func(string) bool { return true }) {
		return lock, nil
	}
	parent, err := readParent(ctx, in.live, in.key) // a key keeps most of the settings that it is created with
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

// reconcileOutOfScope treats a lock in a namespace that is not served, or does not exist, as missing for its waiters in
// other namespaces: they are told why they wait, and time out. Its holders are left alone.
func (r *Reconciler) reconcileOutOfScope(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	in := r.newReader(key)
	lock := missingLock(key)
	lock.OutOfScope = true
	guests, err := r.queue.readGuests(ctx, in, lock)
	if err != nil {
		return 0, err
	}
	guests.Requests = r.starts.markOutdated(ctx, in, lock, guests, hubSnapshot{})
	s := snapshot{lockSnapshot: lock, requesters: guests.requesters, Observed: protocol.Observed{Requests: guests.Requests}}
	_, effects := r.decide(s)
	d := &decision{snapshot: s, Effects: effects, Stored: lock.Lock}
	r.recordProblems(d)
	errs := []error{
		r.claims.reportWaiting(ctx, d),
		r.requests.giveUpAll(ctx, d),
		r.reporter.Report(ctx, d.view(), effects),
	}
	afterReasons := r.storeWaitReasons(ctx, d)
	afterStale, err := splitStale(errs)
	return protocol.Soonest(in.recheck, afterStale, afterReasons), err
}

// readGuests returns the waiters from served namespaces for a lock outside the scope.
func (r *queueReader) readGuests(ctx context.Context, in *reader, lock lockSnapshot) (waitersSnapshot, error) {
	guests := waitersSnapshot{requesters: newRequesters()}
	for _, entry := range r.index.WaitingAfter(lock.Key, queue.Entry{}, math.MaxInt32) {
		if entry.Namespace == "" || !r.scope.Contains(entry.Namespace) {
			continue
		}
		waiter, object := objects.NewRequester(entry.Kind)
		err := in.get(ctx, types.NamespacedName{Namespace: entry.Namespace, Name: entry.Name}, object)
		if notfound.IgnoreObject(err) != nil {
			return waitersSnapshot{}, fmt.Errorf("reading the waiter %s/%s: %w", entry.Namespace, entry.Name, err)
		}
		if object.GetUID() != entry.UID || !waiter.AwaitsStart() {
			continue
		}
		switch o := object.(type) {
		case *batchv1.Job:
			guests.Jobs[entry.UID] = o
		case *v1alpha1.LockClaim:
			guests.Claims[entry.UID] = o
		}
		timedOut, err := in.checkDeadline(ctx, entry.Deadline)
		if err != nil {
			return waitersSnapshot{}, err
		}
		req := waiter.Request(lock.Lock.Spec)
		req.TimedOut = timedOut && lock.State.MayTimeOut(req)
		guests.Requests = append(guests.Requests, req)
	}
	return guests, nil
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
