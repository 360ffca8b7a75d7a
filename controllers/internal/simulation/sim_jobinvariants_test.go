package simulation

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkCountedPods reports a Job that succeeded without work that DistLock has interrupted, and run-once work that succeeded
// because of any interrupted pod.
func (w *world) checkCountedPods(r *request) {
	if r.once != "" && slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return p.counted && p.interrupted }) {
		w.failf("run-once: an interrupted pod of %s counts as a success", r.name)
	}
	if r.lacksInterruptedWork() {
		w.failf("outcome: %s has succeeded without the work that DistLock interrupted", r.name)
	}
}

// lacksInterruptedWork reports whether DistLock has interrupted work of a Job that is still needed, and that no other pod has done.
func (r *request) lacksInterruptedWork() bool {
	if r.controller.missedByGate { // the limit of the webhook gate during an outage
		return false
	}
	var stopped, successes []*pod
	for _, p := range r.controller.pods {
		if p.stopped && p.interrupted {
			stopped = append(stopped, p)
		} else if p.counted {
			successes = append(successes, p)
		}
	}
	if len(stopped) == 0 {
		return false
	}
	if r.workQueue { // only a later pod has seen that the queue is empty
		lastStopped := stopped[len(stopped)-1]
		return !slices.ContainsFunc(successes, func(p *pod) bool { return p.token > lastStopped.token })
	}
	return !r.isCompletedBy(successes)
}

// isCompletedBy reports whether the successes of these pods are enough for a Job with completions.
func (r *request) isCompletedBy(successes []*pod) bool {
	spec := r.controller.job.Spec
	if !r.indexed {
		return len(successes) >= int(*spec.Completions)
	}
	indexes := sets.New[int]()
	for _, p := range successes {
		indexes.Insert(p.index)
	}
	return indexes.Len() >= int(*spec.Completions) || meetsSuccessPolicy(spec.SuccessPolicy, indexes)
}

// checkRecords reports a run-once record for work that never ran, or that only a Job without all its work has done.
func (c *cluster) checkRecords(l *v1alpha1.DistLock) {
	for _, work := range l.Status.Done {
		hasDoneIt := func(r *run) bool {
			isSameWork := work == r.once || work == fmt.Sprint(r.once, "@", r.scheduledTime)
			return isSameWork && (r.kind != job || r.hasDoneItsWork())
		}
		if !slices.ContainsFunc(c.world.runs, hasDoneIt) {
			c.world.failf("run-once: %s records %s, which was not done", l.Name, work)
		}
	}
}

func (r *request) hasDoneItsWork() bool {
	hasSuccess := slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return p.counted })
	return hasSuccess && !r.lacksInterruptedWork()
}

// checkStop reports a Job that DistLock suspends or fails although its work had succeeded before the revocation.
func (c *cluster) checkStop(before, after *batchv1.Job) {
	stops := !*before.Spec.Suspend && *after.Spec.Suspend || len(after.Status.Conditions) > len(before.Status.Conditions)
	i := slices.IndexFunc(c.world.requests, func(r *request) bool { return r.name == after.Name })
	if !stops || i < 0 {
		return
	}
	r := c.world.requests[i]
	revokedAt, revoked := c.revocationOf(r)
	isKeptActive := isKeptActiveByOtherPod(before) || r.isWorkQueueWithActiveCopy(before)
	if revoked && r.hadSucceededBefore(revokedAt) && !isKeptActive {
		c.world.failf("revocation: %s is stopped although its work had already succeeded", r.name)
	}
}

// hadSucceededBefore reports whether the pods that had finished before a time complete a Job, once they are counted.
func (r *request) hadSucceededBefore(at time.Duration) bool {
	var successes []*pod
	hasOtherWork := false
	for _, p := range r.controller.pods {
		isTracked := p.stored != nil && len(p.stored.Finalizers) > 0
		willCount := isTracked && p.stored.Status.Phase != corev1.PodFailed
		isUncountedFailure := isTracked && !willCount // the Job's status still has it as active
		if p.reportedAt != 0 && p.reportedAt < at && (p.counted || willCount) {
			successes = append(successes, p)
		} else if p.terminatedAt == 0 || p.terminatedAt >= at || isUncountedFailure { // a failed pod is still active while its sidecar is stopping
			hasOtherWork = true
		}
	}
	if r.workQueue {
		return len(successes) > 0 && !hasOtherWork
	}
	return r.isCompletedBy(successes)
}

// isKeptActiveByOtherPod reports whether a Job has counted all its completions, and still has an active pod, such as a copy.
// The guarantee does not cover that pod: it has no share in the Job's work, so it is stopped.
func isKeptActiveByOtherPod(j *batchv1.Job) bool {
	return j.Spec.Completions != nil && j.Status.Active > 0 && workload.Successes(j) >= *j.Spec.Completions
}

// isWorkQueueWithActiveCopy reports whether the status of a work queue counts the copy of a pod as active. Like a pod that has
// just failed, the copy stays there after its end until the Job controller's next sync, and DistLock relies on that status.
func (r *request) isWorkQueueWithActiveCopy(j *batchv1.Job) bool {
	var tracked int32
	for _, p := range r.controller.pods {
		if p.stored != nil && len(p.stored.Finalizers) > 0 {
			tracked++
		}
	}
	hasCopy := slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return p.token == 0 })
	return r.workQueue && hasCopy && j.Status.Active > tracked
}

// revocationOf returns when the first of a Job's current holds was revoked.
func (c *cluster) revocationOf(r *request) (at time.Duration, revoked bool) {
	at = math.MaxInt64
	for _, name := range protocol.LockNames(r.locks) {
		if l := c.lock(name); l != nil {
			if h, _ := (protocol.State{Status: l.Status}).Hold(protocol.JobOwner(r.name, r.object.GetUID())); h.RevokeTime != nil {
				at, revoked = min(at, c.world.now-time.Since(h.RevokeTime.Time)), true
			}
		}
	}
	return at, revoked
}

// decidedHolder reports a Job that holds a lock although its outcome is decided and its pods have terminated.
func (w *world) decidedHolder() string {
	for _, r := range w.requests {
		if r.kind != job || r.outcome != "" || w.now < w.partitionedUntil || slices.ContainsFunc(r.controller.pods, (*pod).mayRun) {
			continue
		}
		j := latest(r.cluster, r.controller.job)
		if j != nil && (workload.HasCondition(j, batchv1.JobFailureTarget) || workload.HasCondition(j, batchv1.JobSuccessCriteriaMet)) && r.cluster.holds(r) {
			return r.name + " holds its lock although its outcome is decided"
		}
	}
	return ""
}

func (c *cluster) holds(r *request) bool {
	return slices.ContainsFunc(protocol.LockNames(r.locks), func(name string) bool {
		l := c.lock(name)
		return l != nil && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.UID == r.object.GetUID() })
	})
}

// validateJobStatus implements the API server's validation rules that the writes of the controller or the gate could violate.
func validateJobStatus(j *batchv1.Job) error {
	if workload.HasCondition(j, batchv1.JobComplete) && workload.HasCondition(j, batchv1.JobFailureTarget) {
		return errors.New("cannot set Complete=True and FailureTarget=true conditions")
	}
	if parseIndexes(j.Status.CompletedIndexes).Intersection(parseIndexes(ptr.Deref(j.Status.FailedIndexes, ""))).Len() > 0 {
		return errors.New("failedIndexes and completedIndexes overlap")
	}
	return nil
}

// checkJobsLookFinished reports a finished Job that tools would take for a waiting or unsuccessful one.
func (c *cluster) checkJobsLookFinished() {
	for _, o := range c.list("Job") {
		j := o.(*batchv1.Job)
		succeeded := j.Status.Succeeded
		if isIndexed(j) {
			succeeded = int32(parseIndexes(j.Status.CompletedIndexes).Len())
		}
		if end := invariants.EndOf(j); *j.Spec.Suspend || end == nil || end.Reason == v1alpha1.ReasonAlreadyDone && succeeded < ptr.Deref(j.Spec.Completions, 1) {
			c.world.failf("leftover: %s does not look like an ordinary finished Job", describe(change{object: j}))
		}
	}
}
