package simulation

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkCountedPods reports run-once work that succeeded because of an interrupted pod.
func (w *world) checkCountedPods(r *request) {
	if r.once != "" && slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return p.counted && p.interrupted }) {
		w.failf("run-once: an interrupted pod of %s counts as a success", r.name)
	}
}

// checkRecords reports a run-once record for work that never ran.
func (c *cluster) checkRecords(l *v1alpha1.DistLock) {
	for _, work := range l.Status.Done {
		if !slices.ContainsFunc(c.world.runs, func(r *run) bool { return work == r.once || work == fmt.Sprint(r.once, "@", r.scheduledTime) }) {
			c.world.failf("run-once: %s records %s, which never ran", l.Name, work)
		}
	}
}

// checkStop reports a Job that DistLock suspends or fails although its work had succeeded before the revocation.
func (c *cluster) checkStop(before, after *batchv1.Job) {
	stops := !*before.Spec.Suspend && *after.Spec.Suspend || len(after.Status.Conditions) > len(before.Status.Conditions)
	i := slices.IndexFunc(c.world.requests, func(r *request) bool { return r.name == after.Name })
	if !stops || i < 0 || before.Spec.Completions == nil || isIndexed(before) {
		return
	}
	// Only another pod, such as a copy, keeps this Job from completing, so stopping the Job loses no work.
	if u := before.Status.UncountedTerminatedPods; u != nil && before.Status.Active > 0 && before.Status.Succeeded+int32(len(u.Succeeded)) >= *before.Spec.Completions {
		return
	}
	r, done := c.world.requests[i], int32(0)
	revokedAt, revoked := c.revocationOf(r)
	for _, p := range r.controller.pods {
		willCount := p.stored != nil && len(p.stored.Finalizers) > 0 && p.stored.Status.Phase != corev1.PodFailed
		if p.reportedAt != 0 && p.reportedAt < revokedAt && (p.counted || willCount) {
			done++
		}
	}
	if revoked && done >= *before.Spec.Completions {
		c.world.failf("revocation: %s is stopped although its work had already succeeded", r.name)
	}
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

// validateJobStatus implements the one API server validation rule that the controller's writes could violate.
func validateJobStatus(j *batchv1.Job) error {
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
