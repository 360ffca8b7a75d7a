package protocol

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// A multi-lock request first waits without blocking others, for a moment at which all its locks are free. On busy
// locks, that moment may never come. So after its CollectionDelay, the request collects its locks: it joins the queue
// of one after another, at the position of its arrival. Each lock that it keeps meanwhile is a partial hold.
//
// Requests that keep locks while they wait could deadlock. This file decides which of them may collect, which lock
// comes next, and which partial holds must end. The controller applies it in each reconcile of one of the locks.
//
// A pause can hold a lock for days, so a request for that lock keeps no lock meanwhile, and queues only for a paused one.
// There it delays no one, and keeps its position for the resume. A pause that is still waiting is not enough: each Job of a
// queue can pause and resume its own lock, and the request would never collect its locks beside such Jobs.

const (
	// maxCollectionDelay is how long a request without a timeout lets others pass.
	maxCollectionDelay = 5 * time.Minute
	// A request with a timeout lets others pass for this fraction of it.
	collectionDelayDivisor = 10
)

// CollectionDelay returns how long a multi-lock request lets other waiters pass, in whole seconds.
func CollectionDelay(r request.Request) time.Duration {
	timeout := Soonest(r.Timeout, r.ClientTimeout)
	if timeout == 0 {
		return maxCollectionDelay
	}
	return min(timeout/collectionDelayDivisor, maxCollectionDelay).Truncate(time.Second)
}

// AnnotateWait records in a new multi-lock claim how long its creator waits. Zero means indefinitely.
func AnnotateWait(c *v1alpha1.LockClaim, wait time.Duration) {
	if wait > 0 && IsMultiLock(c.Spec.LockName) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, v1alpha1.WaitAnnotation, fmt.Sprintf("%.0f", max(wait.Seconds(), 1)))
	}
}

// UntilCollection returns how long a multi-lock request must still wait before it may collect. since
// includes its priority. Both times are by the API server's clock.
func UntilCollection(since time.Time, delay time.Duration, now time.Time) time.Duration {
	if delay == 0 { // now can be a second behind
		return 0
	}
	return max(since.Add(delay).Sub(now), 0)
}

// CanCollect reports whether a request that has waited long enough may collect its locks. It must be able to acquire
// all of them, and older requests may neither queue for one nor have collected all its room. So it never keeps a lock
// while it waits for an older request, and gives up one that an older request queues for, which prevents deadlock
// (rule: all or none).
//
// isOlder reports whether a holder or waiter of Locks[i] is an older multi-lock request that has not started.
func (m MultiLockFacts) CanCollect(isOlder func(i int, uid types.UID) bool) bool {
	for i, s := range m.Locks {
		if s.Missing || s.Deleted || s.Spec.PerKey || s.BehindParent || s.Spec.Hub != nil {
			return false
		}
		older := func(ref *v1alpha1.ObjectRef) bool {
			return DecodeRef(ref).MultiLock && isOlder(i, ref.UID)
		}
		if slices.ContainsFunc(s.Status.Queue, func(w v1alpha1.Waiter) bool { return older(w.Ref) }) {
			return false
		}
		collected := State{Spec: v1alpha1.DistLockSpec{Capacity: s.Spec.Permits()}, Limits: s.Limits}
		for _, h := range s.Status.Holders {
			if older(h.Ref) {
				collected.Status.Holders = append(collected.Status.Holders, h)
			}
		}
		if len(collected.Status.Holders) > 0 && collected.checkRoom(m.Request(s.Spec).Waiter) != nil {
			return false
		}
	}
	return true
}

// Queued returns a multi-lock request as a waiter in one lock's queue. It keeps that lock while it waits for the
// others. The hold has no lease, because nothing renews it.
func (r Request) Queued() Request {
	r.MultiLock = false
	r.LeaseDurationSeconds = nil
	return r
}

// NextToCollect returns the index of the lock that the request should queue for, or -1 if it waits for none. It
// stays in a queue that it has joined. Otherwise it picks the lock that has been held longest, so as to keep none
// idle. Once it has had to give up a hold, it follows the collection order, which guarantees progress. While a pause holds
// one of the locks, only such locks count.
func (m MultiLockFacts) NextToCollect() int {
	r := m.Request(v1alpha1.DistLockSpec{})
	isPaused := m.isPaused()
	mayQueueFor := func(s State) bool { return !isPaused || s.isHeldByPause() }
	for i, s := range m.Locks {
		isQueued := slices.ContainsFunc(s.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == r.Owner })
		if isQueued && mayQueueFor(s) {
			return i
		}
	}
	next := -1
	for _, i := range m.collectionOrder() {
		switch s := m.Locks[i]; {
		case !m.waitsFor(s), !mayQueueFor(s):
		case next < 0:
			next = i
		case r.RevokedToken != 0, s.Spec.Permits() != nil:
			return next
		case s.heldSince().Before(m.Locks[next].heldSince()):
			next = i
		}
	}
	return next
}

// isPaused reports whether a pause holds one of the request's locks.
func (m MultiLockFacts) isPaused() bool { return slices.ContainsFunc(m.Locks, State.isHeldByPause) }

func (s State) isHeldByPause() bool { return s.HoldingPause() != "" }

// heldSince returns when the first holder acquired the lock, or the zero time if there is none.
func (s State) heldSince() time.Time {
	if len(s.Status.Holders) == 0 {
		return time.Time{}
	}
	return s.Status.Holders[0].AcquireTime.Time
}

// collectionOrder returns the indexes of the locks in the order in which the request names them, with the semaphores
// last.
func (m MultiLockFacts) collectionOrder() []int {
	var others, semaphores []int
	for i, s := range m.Locks {
		if s.Spec.Permits() == nil {
			others = append(others, i)
		} else {
			semaphores = append(semaphores, i)
		}
	}
	return append(others, semaphores...)
}

// waitsFor reports whether the request has to wait for a holder or the cooldown of one of its locks.
func (m MultiLockFacts) waitsFor(s State) bool {
	w := m.Request(s.Spec).Waiter
	_, holds := s.Hold(w.Owner)
	_, err := s.roomFor(w)
	isTaken := len(s.Status.Holders) > 0 || s.Status.ClosedSeconds > 0
	return !holds && err != nil && isTaken
}

// mustGiveUp returns the indexes of the locks that the request may not keep while it waits. A collecting request keeps
// those that come before the first one that it waits for, in the collection order. So it doesn't deadlock with a
// program that acquires the locks one by one in that order, and it doesn't use up a semaphore meanwhile.
//
// It also gives way to a waiting pause, or it could start its work on the paused lock at any time. Once a pause holds one of
// its locks, it keeps none.
func (m MultiLockFacts) mustGiveUp() []int {
	order := m.collectionOrder()
	if !m.Collects || m.isPaused() {
		return order
	}
	first := slices.IndexFunc(order, func(i int) bool { return m.waitsFor(m.Locks[i]) || m.Locks[i].hasQueuedPause() })
	if first < 0 {
		return nil
	}
	return order[first:]
}
