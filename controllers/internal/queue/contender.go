package queue

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Contender is a Job or claim that names a lock, as the watch last showed it. The watch may
// lag. So a Contender says where to look, and proves nothing.
type Contender struct {
	Kind Kind
	UID  types.UID
	Name string
	// Since is when it joined the queue, or earlier if it is urgent. Seen is its
	// resourceVersion when the watch first showed it. resourceVersions grow with every write
	// in the cluster. So among those that this process saw arrive, Seen gives the order of
	// creation, and the same order on every replica.
	Since   time.Time
	Seen    int64
	Version int64 // the resourceVersion that the watch last showed
	Phase   Phase
	// InheritedOrder is as in protocol.Request.
	InheritedOrder int64
	// GivesUpAt is when it stops waiting, by the API server's clock; zero: never.
	GivesUpAt time.Time
	// From is its namespace, if the lock is in another one.
	From string
	// Locks is the comma-separated list of a multi-lock request, and otherwise empty.
	Locks string
	// Group is the protocol.JobGroup of a Job, and Created its creation time in Unix seconds.
	Group   string
	Created int64
	// Leased: it is a claim with a lease. Its holder watches the lock itself.
	Leased bool
	// Gone: the Job is deleted. It stays here until its pods have ended.
	Gone bool
	// Untold: it has to be told why it waits.
	Untold bool
	Found  Finding
}

// Phase is how far the watch showed a Job or claim to be.
type Phase int

const (
	// Over means that it doesn't want the lock, and that none of its pods is under way.
	Over Phase = iota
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
	// Nothing means that there is only what the watch shows.
	Nothing Finding = iota
	// PodsWithoutLock is a Job that may have pods although it doesn't hold the lock.
	PodsWithoutLock
	// HoldOver is a Job whose hold has ended, and that was not resumed since. None of its
	// pods was under way when the hold ended.
	HoldOver
	// Done means that it has had the lock and doesn't want it any more, or that its pods
	// have ended.
	Done
)

// wantsLock reports whether the watch shows that it wants the lock, or holds it.
func (a Contender) wantsLock() bool { return !a.Gone && a.Phase >= Waiting && a.Phase <= Running }

// Waits reports whether it wants the lock, or holds it.
func (a Contender) Waits() bool { return a.wantsLock() && a.Found != Done }

// PodsUnderWay reports whether the Job controller may still create pods of the Job.
func (a Contender) PodsUnderWay() bool {
	return a.Phase == Stopping || a.Phase == Running || a.Phase == Deleting
}

// MayHavePods reports whether a deleted Job may still have pods.
func (a Contender) MayHavePods() bool {
	return a.Found != Done && (a.PodsUnderWay() || a.Found == PodsWithoutLock)
}

// needsCheck reports whether every decision has to look at it, whatever its place in the
// queue: it may have pods, its status says that it holds the lock, it has to be told
// something, or it is a leased claim that its holder should have deleted.
func (a Contender) needsCheck() bool {
	return a.Phase > Waiting || a.Untold || a.Found == PodsWithoutLock || a.Leased && a.Found == Done
}

// currentFinding returns what was found out, as far as it is still true. A suspended Job
// wants the lock again. If its pods had ended before, look for them once more. If its hold
// was over, that says nothing any more. The result is the same whether the watch shows the
// suspension before or after the finding.
func (a Contender) currentFinding() Finding {
	if a.Kind == Job && a.wantsLock() && a.Phase != Running {
		switch a.Found {
		case Done:
			return PodsWithoutLock
		case HoldOver:
			return Nothing
		case Nothing, PodsWithoutLock:
		}
	}
	return a.Found
}

// Ref returns a reference to the Job or claim.
func (a Contender) Ref() *v1alpha1.ObjectRef {
	ref := protocol.JobRef(a.Name, a.UID)
	if a.Kind == Claim {
		ref = protocol.ClaimRef(a.Name, a.UID)
	}
	switch {
	case a.Locks != "":
		ref.APIVersion = v1alpha1.SeveralLocks
	case a.From != "":
		ref.APIVersion = v1alpha1.OtherNamespace + a.From
	}
	return ref
}

// before compares two by their place in the queue: first come, first served.
func (a *Contender) before(b *Contender) int {
	return cmp.Or(
		cmp.Compare(a.Since.Unix(), b.Since.Unix()),
		cmp.Compare(cmp.Or(a.InheritedOrder, a.Seen), cmp.Or(b.InheritedOrder, b.Seen)),
		cmp.Compare(a.UID, b.UID),
	)
}
