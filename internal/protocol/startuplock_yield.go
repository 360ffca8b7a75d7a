package protocol

// A pod holds a startup lock until it is Ready, so a pod that cannot start would block the rollout that fixes it. With
// --yield-on-failure, such a pod yields: its hold ends if a pod of another revision of its workload is waiting. The
// other waiting pods of the failed revision would probably fail too, so they are passed over: they keep their claims,
// but are not granted the lock while the other revision is waiting.
//
// The reconciler calls PlanStartupYields before each decision, for as long as it remembers a failed revision.

import (
	"errors"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Workload identifies a Deployment, StatefulSet, DaemonSet or Argo Rollout.
type Workload struct{ Kind, Namespace, Name string }

// Revision identifies one pod template of a workload. A pod without such a workload has the zero value.
type Revision struct {
	Workload Workload
	Hash     string
}

// FailedRevisions has, for each workload, the revision whose start has failed last. With only one for each, two
// revisions can't wait for each other.
type FailedRevisions map[Workload]Revision

// RevisionClaim is a startup claim with the revision of its pod.
type RevisionClaim struct {
	UID       types.UID
	Revision  Revision
	MultiLock bool
}

// RevisionFailed is the Request.Deferred of a waiter in StartupYields.PassedOver.
const RevisionFailed = "a pod of its revision has failed to start, so the pods of other revisions go first"

// StartupYields says which startup claims make way for another revision of their workload.
type StartupYields struct {
	// Holders are the claims whose holds end.
	Holders map[types.UID]bool
	// PassedOver are the waiting claims to defer.
	PassedOver map[types.UID]bool
	// Obsolete are the failed revisions that have neither a failed holder nor a waiter, in no particular order.
	Obsolete []Revision
}

// PassesOverAny reports whether a stored queue has a waiter of PassedOver.
func (y StartupYields) PassesOverAny(queue []v1alpha1.Waiter) bool {
	return slices.ContainsFunc(queue, func(w v1alpha1.Waiter) bool { return w.Ref != nil && y.PassedOver[w.Ref.UID] })
}

// maxBlockedTime is how long an image or configuration error must last to count as a failed start. The kubelet reports a
// transient one, such as its own limit on the rate of pulls, in the same way, and retries a pull after ten seconds.
const maxBlockedTime = 30 * time.Second

// HasFailedToStart reports whether a pod's start has failed. For an error that has not lasted long enough yet, the result
// includes the remaining time.
func HasFailedToStart(pod StartupPod) (failed bool, left time.Duration) {
	switch {
	case pod.Ready:
		return false, 0
	case pod.Blocked && pod.BlockedFor < maxBlockedTime:
		return false, maxBlockedTime - pod.BlockedFor
	}
	return pod.Blocked || pod.CrashLooping, 0
}

// PlanStartupYields decides which failed holders yield. Only a waiting pod of another revision of the same workload displaces
// one. Otherwise an outage of a shared dependency would release all pods, and they would then start concurrently.
//
// Multi-lock waiters keep their order, because one that is passed over may have collected a lock that the other needs.
func PlanStartupYields(failed FailedRevisions, failedHolders, waiters []RevisionClaim) StartupYields {
	y := StartupYields{Holders: map[types.UID]bool{}, PassedOver: map[types.UID]bool{}}
	waiting := revisionSet{}
	queued := revisionSet{}
	present := map[Revision]bool{}
	for _, w := range waiters {
		present[w.Revision] = true
		waiting.add(w.Revision)
		if !w.MultiLock {
			queued.add(w.Revision)
		}
	}
	for _, h := range failedHolders {
		present[h.Revision] = true
		y.Holders[h.UID] = waiting.hasOtherThan(h.Revision)
	}
	for _, w := range waiters {
		hasFailed := failed[w.Revision.Workload] == w.Revision
		y.PassedOver[w.UID] = hasFailed && !w.MultiLock && queued.hasOtherThan(w.Revision)
	}
	for _, r := range failed {
		if !present[r] {
			y.Obsolete = append(y.Obsolete, r)
		}
	}
	return y
}

// StaysFull reports whether the next decision can grant nothing, and neither a client nor a hub hands the lock over
// before a later one. No waiter needs to be passed over then.
func (s State) StaysFull(holds map[string]HoldFacts) bool {
	next, _ := evaluateHolds(s, holds, time.Time{})
	isLeased := func(h v1alpha1.Hold) bool { return h.LeaseDurationSeconds != nil }
	noRoom := next.checkRoom(v1alpha1.Waiter{Mode: v1alpha1.Shared, Permits: 1})
	return errors.Is(noRoom, ErrHeld) && !slices.ContainsFunc(next.Status.Holders, isLeased)
}

// revisionSet has the hashes of each workload's revisions.
type revisionSet map[Workload]map[string]bool

func (s revisionSet) add(r Revision) {
	if s[r.Workload] == nil {
		s[r.Workload] = map[string]bool{}
	}
	s[r.Workload][r.Hash] = true
}

// hasOtherThan reports whether the set has another revision of the same workload.
func (s revisionSet) hasOtherThan(r Revision) bool {
	for hash := range s[r.Workload] {
		if hash != r.Hash {
			return true
		}
	}
	return false
}
