package objects

import (
	"math"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// LocksOfClaim returns the names of the locks that a claim wants.
func LocksOfClaim(c *v1alpha1.LockClaim) []types.NamespacedName {
	return LocksIn(c.Namespace, c.Spec.LockName)
}

// LocksIn returns the locks in a comma-separated list that a request in this namespace names.
func LocksIn(namespace, asked string) []types.NamespacedName {
	names := protocol.LockNames(asked)
	locks := make([]types.NamespacedName, len(names))
	for i, name := range names {
		locks[i].Namespace, locks[i].Name = protocol.SplitLock(name, namespace)
	}
	return locks
}

// from returns a namespace if somebody there asks for a lock of another one, and "" otherwise.
func from(namespace, asked string) string {
	if lock, _ := protocol.SplitLock(asked, namespace); lock != namespace {
		return namespace
	}
	return ""
}

// multiLockNames returns the list of a multi-lock request, and "" for a single lock.
func multiLockNames(asked string) string {
	if protocol.IsMultiLock(asked) {
		return asked
	}
	return ""
}

// ContenderOfClaim returns a claim's entry for the queue.
func ContenderOfClaim(c *v1alpha1.LockClaim) queue.Contender {
	phase := queue.Over
	if protocol.ClaimWaits(c) {
		phase = queue.Waiting
	} else if c.Status.FencingToken != 0 && ClaimReason(c) != v1alpha1.ReasonLost {
		phase = queue.Granted
	}
	return queue.Contender{
		Kind: queue.Claim, UID: c.UID, Name: c.Name, Since: c.CreationTimestamp.Add(-protocol.ClaimAhead(c)), Version: VersionOf(c),
		Phase: phase, Leased: c.Spec.LeaseDurationSeconds != nil, Locks: multiLockNames(c.Spec.LockName), From: from(c.Namespace, c.Spec.LockName),
		GivesUpAt: givesUpAt(request.FromClaim(c)),
	}
}

// VersionOf returns an object's resourceVersion as a number. One that isn't a number counts
// as the greatest.
func VersionOf(o client.Object) int64 {
	v, err := strconv.ParseInt(o.GetResourceVersion(), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return v
}

// LocksOf returns the names of the locks that a Job or pod is annotated with.
func LocksOf(o client.Object) []types.NamespacedName {
	if request.LockOf(o) == "" {
		return nil
	}
	return LocksIn(o.GetNamespace(), request.LockOf(o))
}

// ContenderOfJob returns a Job's entry for the queue.
func ContenderOfJob(job *batchv1.Job) queue.Contender {
	r := request.FromJob(job)
	return queue.Contender{
		Kind: queue.Job, UID: job.UID, Name: job.Name, Version: VersionOf(job), Phase: FactsOf(job).phase(),
		Locks: multiLockNames(r.Lock), From: from(job.Namespace, r.Lock),
		Group: protocol.JobGroup(job), Created: job.CreationTimestamp.Unix(), InheritedOrder: r.InheritedOrder,
		Since: r.Since.Add(-r.Ahead), GivesUpAt: givesUpAt(r),
	}
}

// givesUpAt returns when a request stops waiting. The zero time means never.
func givesUpAt(r request.Request) time.Time {
	switch {
	case r.Skip:
		return time.Unix(1, 0) // at once, whatever a clock says
	case r.Timeout > 0:
		return r.Since.Add(r.Timeout + time.Second) // the time of creation is truncated
	}
	return time.Time{}
}

// Terminal reports whether a pod has ended, according to its phase.
func Terminal(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}
