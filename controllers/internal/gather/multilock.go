package gather

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// LockSet has the locks of a multi-lock request, in the order in which it names them. A lock that
// doesn't exist has a Missing state. They may share memory with the cache, so don't modify them.
type LockSet struct {
	Objects []*v1alpha1.DistLock
	States  []protocol.State
}

// MultiLock is a multi-lock request and its locks, as read from the API server.
type MultiLock struct {
	objects.Requester
	LockSet
}

// gatherMultiLocks reads the multi-lock requests that can advance: those that hold this lock, and the
// first waiting one whose locks are all free. Its acquisition triggers the reconcile for the next.
func (r *Reader) gatherMultiLocks(ctx context.Context, g *Facts) error {
	holders, waiters := g.State.MultiLockCandidates(g.Observed.Requests)
	for _, ref := range holders {
		if _, err := r.gatherMultiLock(ctx, g, ref); err != nil {
			return err
		}
	}
	for _, ref := range waiters {
		if found, err := r.gatherMultiLock(ctx, g, ref); found || err != nil {
			return err
		}
	}
	return nil
}

// gatherMultiLock adds a request to the facts, and reports whether it can advance. It reads from the
// API server only if the cache shows something to do. A request that has started may already have
// released some locks, so it is read before them.
func (r *Reader) gatherMultiLock(ctx context.Context, g *Facts, ref *v1alpha1.ObjectRef) (found bool, err error) {
	m := MultiLock{Requester: g.requester(ref)}
	facts := func() protocol.MultiLockFacts {
		return protocol.MultiLockFacts{Locks: m.States, Request: m.Request, Reserves: g.reserver == ref.UID}
	}
	// Until the watch shows the request, it may not show earlier waiters either.
	if _, watched := r.Contenders.Find(g.Key, ref.UID); !watched || m.Requester == nil || !m.AwaitsStart() {
		return false, nil
	}
	if m.LockSet, err = r.readLocksFor(ctx, r.Client, m.Locks(), ref.UID); err != nil || !facts().CanAdvance() {
		return false, err
	}
	if m.Requester, err = r.liveRequester(ctx, ref, g.Key.Namespace); err != nil || m.Requester == nil || !m.AwaitsStart() {
		return false, err
	}
	if m.LockSet, err = r.readLocksFor(ctx, r.Live, m.Locks(), ref.UID); err != nil || !facts().CanAdvance() {
		return false, err
	}
	g.MultiLocks[ref.UID], g.Observed.MultiLocks = m, append(g.Observed.MultiLocks, facts())
	return true, nil
}

// liveRequester reads a Job or claim from the API server. It returns nil if the object is gone.
func (r *Reader) liveRequester(ctx context.Context, ref *v1alpha1.ObjectRef, namespace string) (objects.Requester, error) {
	requester, object := objects.NewRequester(queue.KindOf(ref))
	if found, err := r.findLive(ctx, namespace, ref, object); !found {
		return nil, err
	}
	return requester, nil
}

// readLocksFor reads the locks of a multi-lock request, and marks those that an earlier request is waiting for.
func (r *Reader) readLocksFor(ctx context.Context, from client.Reader, names []types.NamespacedName, request types.UID) (LockSet, error) {
	set, err := readLocks(ctx, from, names)
	for i, s := range set.States {
		set.States[i].UnstoredWaiter = len(s.Status.Queue) == 0 && r.hasEarlierWaiter(ctx, names[i], s, request)
	}
	return set, err
}

// hasEarlierWaiter reports whether the watch shows a waiter that precedes a multi-lock request. If that
// waiter leaves, the event wakes its lock, whose reconcile advances the multi-lock request.
func (r *Reader) hasEarlierWaiter(ctx context.Context, lock types.NamespacedName, s protocol.State, request types.UID) bool {
	for a := range r.Contenders.WaitingBefore(lock, request) {
		if a.Phase != queue.Waiting {
			continue
		}
		key := types.NamespacedName{Namespace: cmp.Or(a.From, lock.Namespace), Name: a.Name}
		waiter, object := objects.NewRequester(a.Kind)
		if r.Client.Get(ctx, key, object, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency) != nil {
			return true // its event is still being processed
		}
		if waiter.AwaitsStart() && s.PrecedesMultiLock(waiter.Request(s.Spec), lock.Namespace) {
			return true
		}
	}
	return false
}

func readLocks(ctx context.Context, from client.Reader, names []types.NamespacedName) (set LockSet, err error) {
	for _, name := range names {
		lock, state := &v1alpha1.DistLock{}, protocol.State{Missing: true}
		if err = from.Get(ctx, name, lock, client.UnsafeDisableDeepCopy); err == nil {
			state, err = protocol.StateOf(lock)
		}
		if client.IgnoreNotFound(err) != nil {
			return set, fmt.Errorf("reading DistLock %s: %w", name, err)
		}
		set.Objects, set.States = append(set.Objects, lock), append(set.States, state)
	}
	return set, nil
}

// addMultiLock adds the multi-lock requests. They block no one, except for the one that reserves.
func (rs *requestMaker) addMultiLock(ctx context.Context) (err error) {
	multiLock := rs.Contenders.MultiLockWaiters(rs.g.Key, protocol.Limits.MultiLock)
	if len(multiLock) == 0 {
		return nil
	}
	if rs.g.reserver, err = rs.findReserver(ctx, rs.g); err != nil {
		return err
	}
	if len(multiLock) == protocol.Limits.MultiLock {
		multiLock = append(multiLock, rs.multiLockBeyondLimit(ctx)...)
	}
	for _, a := range multiLock {
		request, err := rs.requestOf(ctx, a)
		if err != nil {
			return err
		}
		names := objects.LocksIn(rs.g.Key.Namespace, a.Locks)
		set, err := readLocks(ctx, rs.Client, names) // a lagging cache only makes it join another queue
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(set.States, func(s protocol.State) bool { return s.Spec.Hub != nil }); i >= 0 {
			rs.g.InHub[a.UID] = names[i].Name
		}
		if request == nil || a.UID != rs.g.reserver {
			continue
		}
		if next := protocol.NextToReserve(set.States, request.Owner); next >= 0 && names[next] == rs.g.Key {
			*request = request.Queued()
		}
	}
	return nil
}

// multiLockBeyondLimit returns the multi-lock requests that matter although blocked ones precede them: the
// one that reserves, and the first whose locks are all free. It reads only caches.
func (rs *requestMaker) multiLockBeyondLimit(ctx context.Context) (found []queue.Contender) {
	if a, known := rs.Contenders.Find(rs.g.Key, rs.g.reserver); known {
		found = append(found, a)
	}
	if !rs.g.State.HasRoom() { // its release triggers the next reconcile
		return found
	}
	blocked := sets.New[string]()
	for _, a := range rs.Contenders.MultiLockWaiters(rs.g.Key, math.MaxInt) {
		waiter, object := objects.NewRequester(a.Kind)
		key := types.NamespacedName{Namespace: rs.g.Key.Namespace, Name: a.Name}
		if rs.Client.Get(ctx, key, object, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency) != nil {
			continue // its event is still being processed
		}
		r := waiter.Request(protocol.AnySemaphore())
		kind := fmt.Sprint(a.Locks, r.Mode, waiter.Request(v1alpha1.DistLockSpec{}).Mode)
		if _, holds := rs.g.State.Hold(r.Owner); holds || r.Invalid != nil || !waiter.AwaitsStart() || blocked.Has(kind) {
			continue
		}
		set, err := rs.readLocksFor(ctx, rs.Client, waiter.Locks(), a.UID)
		if err == nil && (protocol.MultiLockFacts{Locks: set.States, Request: waiter.Request}).CanAcquire() {
			return append(found, a)
		}
		blocked.Insert(kind)
	}
	return found
}

// findReserver returns the Job or claim of the lock's namespace that may reserve locks now, or "".
func (r *Reader) findReserver(ctx context.Context, g *Facts) (types.UID, error) {
	now, err := r.Server.Time(ctx)
	if err != nil {
		return "", err
	}
	for _, oldest := range r.Contenders.MultiLockWaitersIn(g.Key.Namespace) {
		if left := protocol.UntilReservation(oldest.Since, now); left > 0 {
			g.LookAgainIn = protocol.Soonest(g.LookAgainIn, left)
			return "", nil
		}
		// The turn to reserve can pass on without any event for this lock.
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
		if set, err := readLocks(ctx, r.Client, objects.LocksIn(g.Key.Namespace, oldest.Locks)); err != nil || protocol.CanReserve(set.States) {
			return oldest.UID, err
		}
	}
	return "", nil
}
