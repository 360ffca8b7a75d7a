package protocol

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// MinStoredQueue returns the length below which the stored queue is refilled in a write of its own.
// Handovers follow this queue during a controller outage, but a write per waiter would cost too much.
func MinStoredQueue() int { return Limits.StoredQueue / 2 }

// Request is a waiter, and what decides its place in the queue.
type Request struct {
	v1alpha1.Waiter
	// Since is when the request joined the queue: the creationTimestamp of its object or,
	// for a revoked Job, its queued-at annotation. The API server or the controller wrote
	// it. Compare it only with that of other requests.
	Since time.Time
	// Ahead is how much earlier than it came the request is served, for urgent work.
	Ahead time.Duration
	// FirstVersion says in which order this observer first saw the requests.
	FirstVersion int64
	// InheritedOrder, unless zero, replaces Seen in the queue order (see request.Request).
	InheritedOrder int64
	// Running: its pods may run although it doesn't hold the lock. It comes first, because
	// nobody else may start beside it. When it is granted the lock, its hold is revoked at
	// once.
	Running bool
	// Once is the work that it does. If the lock remembers it, the request leaves. Empty: it
	// may be done again.
	Once string
	// Group is the supersede group of a Job, or empty. CancelsRunning applies to that group.
	Group          string
	CancelsRunning bool
	// MultiLock: it acquires other locks together with this one (see GrantAll). It has no queue
	// position and blocks no one.
	MultiLock bool
	// Ineligible: it is never granted the lock, because this doesn't allow its namespace, or because
	// it asks for something impossible. It holds up nobody.
	Ineligible bool
	// Invalid is what is wrong with the annotations of a Job that the gate missed, or nil.
	Invalid error
	// RevokedToken is the greatest token under which it can no longer start.
	RevokedToken int64
	// Deferred is why the request is passed over for now, or empty. A deferred request blocks no one
	// and stays out of the stored queue, so a handover can't grant it the lock either.
	Deferred string
	// awaitsPredecessor: it keeps its position, but can't be granted until a Job that it cancels has terminated.
	awaitsPredecessor bool
	// TryLock: it doesn't wait for a held lock at all.
	TryLock bool
	// TimedOut: it doesn't wait any longer. If it isn't granted the lock now, it leaves.
	TimedOut bool
	// OnSemaphore is what Waiter would be on a semaphore. It is set only for a hub lock. A member
	// needs it because only the hub knows whether the lock has slots.
	OnSemaphore *v1alpha1.Waiter
	// FromMember: this cluster is the hub, and the request represents one in a member cluster.
	FromMember bool
	// AtHub is what the hub says, if the lock lives in one.
	AtHub AtHub
}

// Position is what orders the queue (rule: order). The controller's index uses it too.
type Position struct {
	// Second is the Unix time at which the request joined the queue, minus its priority.
	Second int64
	// Stored is negative for a waiter in the stored queue, and rises along that queue.
	Stored int
	// Arrival orders the other requests of one second.
	Arrival int64
}

// PositionOf returns the position of a request that is not in the stored queue. See Request for the parameters.
func PositionOf(since time.Time, inheritedOrder, firstVersion int64) Position {
	return Position{Second: since.Unix(), Arrival: cmp.Or(inheritedOrder, firstVersion)}
}

// Compare returns a negative number if p is served before other.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Second, other.Second), cmp.Compare(p.Stored, other.Stored), cmp.Compare(p.Arrival, other.Arrival))
}

func (r Request) position() Position {
	return PositionOf(r.Since.Add(-r.Ahead), r.InheritedOrder, r.FirstVersion)
}

// JoinedBefore reports whether a request's position is in an earlier second than another's.
func (r Request) JoinedBefore(other Request) bool {
	return r.position().Second < other.position().Second
}

// InOrder sorts requests by their Position, and then by owner. Jobs that are running without the lock come first.
func InOrder(stored []v1alpha1.Waiter, requests []Request) []Request {
	rank := make(map[string]int, len(stored))
	for i, w := range stored {
		rank[w.Owner] = i - len(stored)
	}
	ordered := slices.Clone(requests)
	slices.SortFunc(ordered, func(a, b Request) int {
		first, second := a.position(), b.position()
		first.Stored, second.Stored = rank[a.Owner], rank[b.Owner]
		return cmp.Or(cmp.Compare(boolToInt(b.Running), boolToInt(a.Running)), first.Compare(second), cmp.Compare(a.Owner, b.Owner))
	})
	return ordered
}

// BlocksLaterRequests returns a predicate that reports whether a request is certain to stay in the
// queue unless it is granted now. It accounts for the holds that the next decision ends.
func (s State) BlocksLaterRequests(holds map[string]HoldFacts) func(Request) bool {
	next, e := evaluateHolds(s, holds, time.Time{})
	expiredClient := s.lastClientOf(e.Expired)
	return func(r Request) bool {
		_, isHolder := s.Hold(r.Owner)
		leaves := r.TimedOut || next.HasDone(r.Once) || r.isAbandonedBy(expiredClient)
		return !isHolder && !leaves && !r.Ineligible && r.Deferred == "" && !r.sharesWork() && !s.ExceedsCapacity(r.Waiter)
	}
}

// isAbandonedBy reports whether a request ends because a hold of the given client has expired.
func (r Request) isAbandonedBy(client string) bool {
	return client != "" && r.Client == client && r.LeaseDurationSeconds != nil
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// queueOf returns the first waiters, as the lock's status stores them.
func queueOf(waiting []Request) []v1alpha1.Waiter {
	var queue []v1alpha1.Waiter
	for _, r := range waiting[:min(len(waiting), Limits.StoredQueue)] {
		queue = append(queue, r.Waiter)
	}
	return queue
}

// queueIsOutdated reports whether the stored queue must be written, although nothing else
// changes: it has somebody who doesn't wait any more, is in the wrong order, or is too
// short.
func queueIsOutdated(stored []v1alpha1.Waiter, waiting []Request) bool {
	if len(stored) > len(waiting) || len(stored) < min(MinStoredQueue(), len(waiting)) {
		return true
	}
	for i, w := range stored {
		if !equality.Semantic.DeepEqual(w, waiting[i].Waiter) {
			return true
		}
	}
	return false
}

// PositionIn returns the place of an owner in the stored queue, 1 for the next one, and how many wait.
// The place is 0 if the owner is not there.
func PositionIn(s v1alpha1.DistLockStatus, owner string) (place, waiting int) {
	place = 1 + slices.IndexFunc(s.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == owner })
	return place, max(int(s.Waiting), len(s.Queue))
}

// NewWaiter returns what a request asks of a lock. If it names no mode, it is Shared on a
// lock with a capacity, and Exclusive on one without. It takes one permit, unless it is
// Shared and names another number.
func NewWaiter(spec v1alpha1.DistLockSpec, owner string, mode *v1alpha1.Mode, permits, leaseSeconds *int32, ref *v1alpha1.ObjectRef) v1alpha1.Waiter {
	w := v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, LeaseDurationSeconds: leaseSeconds, Ref: ref}
	switch {
	case mode != nil:
		w.Mode = *mode
	case spec.Permits() != nil:
		w.Mode = v1alpha1.Shared
	}
	if w.Mode == v1alpha1.Shared && permits != nil {
		w.Permits = *permits
	}
	return w
}

// PermitsWithoutCapacity reports whether a request names permits, but no mode, and the lock
// has no capacity. There it is Exclusive, and the permits have no effect.
func PermitsWithoutCapacity(spec v1alpha1.DistLockSpec, mode *v1alpha1.Mode, permits *int32) bool {
	return permits != nil && mode == nil && spec.Permits() == nil
}

// Leave takes a request that doesn't wait any more off the stored queue.
func (s State) Leave(owner string) State { return s.dequeue(owner) }
