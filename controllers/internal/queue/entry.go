package queue

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Entry is a Job or claim that names a lock, as the watch last showed it. The watch may
// lag. So a Contender says where to look, and proves nothing.
type Entry struct {
	Kind Kind
	UID  types.UID
	Name string
	// Since is when it joined the queue, or earlier if it is urgent. Seen is its
	// resourceVersion when the watch first showed it. resourceVersions grow with every write
	// in the cluster. So among those that this process saw arrive, Seen gives the order of
	// creation, and the same order on every replica.
	Since        time.Time
	FirstVersion int64
	Version      int64 // the resourceVersion that the watch last showed
	Phase        Phase
	// InheritedOrder is as in protocol.Request.
	InheritedOrder int64
	// Deadline is when it stops waiting, by the API server's clock; zero: never.
	Deadline time.Time
	// Namespace is its namespace, if the lock is in another one.
	Namespace string
	// Locks is the comma-separated list of a multi-lock request, and otherwise empty.
	Locks string
	// Group is the protocol.JobGroup of a Job, and Created its creation time in Unix seconds.
	Group   string
	Created int64
	// Leased: it is a claim with a lease. Its holder watches the lock itself.
	Leased bool
	// Deleted: the Job is deleted. It stays here until its pods have ended.
	Deleted bool
	// NeedsReport: it has to be told why it waits.
	NeedsReport bool
	Finding     Finding
}

// Phase is how far the watch showed a Job or claim to be.
type Phase int

const (
	// Inactive means that it doesn't want the lock, and that none of its pods is under way.
	Inactive Phase = iota
	// Waiting means that it wants the lock, or holds it and doesn't know yet. A Job in this
	// phase is suspended.
	Waiting
	// Draining is a suspended Job that gets no more pods, but whose last ones are still terminating, or
	// that needs a start time to finish.
	Draining
	// Stopping is a suspended Job that may still get pods, because the Job controller
	// hasn't acknowledged the suspension.
	Stopping
	// Running is a Job that is not suspended.
	Running
	// Deleting is a Job that is being deleted, and may still get pods.
	Deleting
	// Granted is a claim whose status says that it holds the lock.
	Granted
)

// Finding is what this process found out about a Job or claim, while the watch may still
// show something older.
type Finding int

const (
	// NoFinding means that there is only what the watch shows.
	NoFinding Finding = iota
	// PodsWithoutLock is a Job that may have pods although it doesn't hold the lock.
	PodsWithoutLock
	// HoldEnded is a Job whose hold has ended, and that was not resumed since. None of its
	// pods was under way when the hold ended.
	HoldEnded
	// Finished means that it has had the lock and doesn't want it any more, or that its pods
	// have ended.
	Finished
)

// requestsLock reports whether the watch shows that it wants the lock, or holds it.
func (e Entry) requestsLock() bool { return !e.Deleted && e.Phase >= Waiting && e.Phase <= Running }

// IsActive reports whether it wants the lock, or holds it.
func (e Entry) IsActive() bool { return e.requestsLock() && e.Finding != Finished }

// MayCreatePods reports whether the Job controller may still create pods of the Job.
func (e Entry) MayCreatePods() bool {
	return e.Phase == Stopping || e.Phase == Running || e.Phase == Deleting
}

// MayHavePods reports whether a deleted Job may still have pods.
func (e Entry) MayHavePods() bool {
	return e.Finding != Finished && (e.MayCreatePods() || e.Finding == PodsWithoutLock)
}

// needsCheck reports whether every decision has to look at it, whatever its place in the
// queue: it may have pods, its status says that it holds the lock, it has to be told
// something, or it is a leased claim that its holder should have deleted.
func (e Entry) needsCheck() bool {
	return e.Phase > Waiting || e.NeedsReport || e.Finding == PodsWithoutLock || e.Leased && e.Finding == Finished
}

// currentFinding returns what was found out, as far as it is still true. A suspended Job
// wants the lock again. If its pods had ended before, look for them once more. If its hold
// was over, that says nothing any more. The result is the same whether the watch shows the
// suspension before or after the finding.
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
