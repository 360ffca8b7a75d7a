package queue

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Entry is the last observed state of a Job or claim that requests a lock. It may be stale, so it is only a hint for
// what to read.
type Entry struct {
	Kind Kind
	UID  types.UID
	Name string
	// Since is the queue time, adjusted for priority. FirstVersion is the first observed resourceVersion, which gives
	// every replica the same creation order.
	Since        time.Time
	FirstVersion int64
	Version      int64 // the resourceVersion that the watch last showed
	Phase        Phase
	// InheritedOrder is protocol.Request.InheritedOrder.
	InheritedOrder int64
	// Deadline is the end of the wait on the API server's clock, or zero for no limit.
	Deadline time.Time
	// Namespace is set only if it differs from the lock's.
	Namespace string
	// Locks is the comma-separated list of a multi-lock request, and otherwise empty.
	Locks string
	// ReservationDelay is how long a multi-lock request lets other waiters pass.
	ReservationDelay time.Duration
	// Group is the protocol.JobGroup of a Job, and Created its creation time in Unix seconds.
	Group   string
	Created int64
	// Leased is true for a claim with a lease, whose client watches the lock.
	Leased bool
	// Deleted is true for a deleted Job whose pods may still run.
	Deleted bool
	// NeedsReport is true until the waiter has been notified of why it waits.
	NeedsReport bool
	Finding     Finding
}

// Phase is the observed lifecycle stage of a Job or claim.
type Phase int

const (
	// Inactive does not request the lock, and has no pending pod creation.
	Inactive Phase = iota
	// Waiting requests the lock, or has a grant that is not applied yet. A Job in this phase is suspended.
	Waiting
	// Draining is a suspended Job that gets no more pods, but either still has terminating pods or needs a start time to
	// finish.
	Draining
	// Stopping is a suspended Job that may still get pods, because the Job controller
	// hasn't acknowledged the suspension.
	Stopping
	// Running is a Job that is not suspended.
	Running
	// Deleting is a Job that is being deleted, and may still have or get pods.
	Deleting
	// Granted is a claim whose status says that it holds the lock.
	Granted
)

// Finding is the result of a live read that the watch may not reflect yet.
type Finding int

const (
	// NoFinding means that the watch is the only source.
	NoFinding Finding = iota
	// PodsWithoutLock is a Job that may have pods although it doesn't hold the lock.
	PodsWithoutLock
	// HoldEnded is a Job whose hold has ended with no pod creation in flight, and that has not been resumed since.
	HoldEnded
	// Finished means that the requester is done with the lock, or that its pods have ended.
	Finished
)

// requestsLock reports whether the cached object requests or holds the lock.
func (e Entry) requestsLock() bool { return !e.Deleted && e.Phase >= Waiting && e.Phase <= Running }

// IsActive reports whether the entry requests or holds the lock, considering its Finding.
func (e Entry) IsActive() bool { return e.requestsLock() && e.Finding != Finished }

// MayCreatePods reports whether the Job controller may still create pods of the Job.
func (e Entry) MayCreatePods() bool {
	return e.Phase == Stopping || e.Phase == Running || e.Phase == Deleting
}

// MayHavePods reports whether a deleted Job may still have pods.
func (e Entry) MayHavePods() bool {
	return e.Finding != Finished && (e.MayCreatePods() || e.Phase == Draining || e.Finding == PodsWithoutLock)
}

// needsCheck reports whether every decision must read the entry's object. That applies if it may have pods, appears to
// hold the lock, needs a report, or is a leftover leased claim.
func (e Entry) needsCheck() bool {
	return e.Phase > Waiting || e.NeedsReport || e.Finding == PodsWithoutLock || e.Leased && e.Finding == Finished
}

// currentFinding returns the entry's Finding, unless the Job has been suspended since. A suspended Job requests the
// lock again, so its pods must be rechecked. The result is the same whichever of the two is observed first.
func (e Entry) currentFinding() Finding {
	if e.Kind == Job && e.requestsLock() && e.Phase != Running {
		switch e.Finding {
		case Finished:
			return PodsWithoutLock
		case HoldEnded:
			return NoFinding
		case NoFinding, PodsWithoutLock:
		}
	}
	return e.Finding
}

// Ref returns a reference to the Job or claim.
func (e Entry) Ref() *v1alpha1.ObjectRef {
	ref := protocol.JobRef(e.Name, e.UID)
	if e.Kind == Claim {
		ref = protocol.ClaimRef(e.Name, e.UID)
	}
	switch {
	case e.Locks != "":
		ref.APIVersion = v1alpha1.SeveralLocks
	case e.Namespace != "":
		ref.APIVersion = v1alpha1.OtherNamespace + e.Namespace
	}
	return ref
}

// compare orders two entries by their queue position.
func (e *Entry) compare(other *Entry) int {
	return cmp.Or(e.position().Compare(other.position()), cmp.Compare(e.UID, other.UID))
}

func (e *Entry) position() protocol.Position {
	return protocol.PositionOf(e.Since, e.InheritedOrder, e.FirstVersion)
}
