package simulation

import (
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// throughGate models how the policy gate-job-status fails a work queue. It returns the Job that admission passes on.
func (jc *jobController) throughGate(job *batchv1.Job) *batchv1.Job {
	stored := latest(jc.cluster, job)
	isCurrent := stored != nil && stored.ResourceVersion == job.ResourceVersion
	if !isCurrent || stored.Labels[v1alpha1.GatedLabel] == "" || !isCutShort(stored, job) {
		return job
	}
	if jc.world.chance(jc.world.gateOutageRate) {
		jc.missedByGate = true
		return job
	}
	jc.failedByGate = true
	job = clone(job)
	success := workload.Condition(job, batchv1.JobSuccessCriteriaMet)
	success.Type = batchv1.JobFailureTarget
	success.Reason = v1alpha1.ReasonRevoked
	return job
}

func isCutShort(before, after *batchv1.Job) bool {
	completes := workload.HasCondition(after, batchv1.JobSuccessCriteriaMet) && !workload.HasCondition(before, batchv1.JobSuccessCriteriaMet)
	if !completes || !*after.Spec.Suspend || after.Spec.Completions != nil {
		return false
	}
	successes := workload.Successes(after)
	hadPods := before.Status.Active + ptr.Deref(before.Status.Terminating, 0) + workload.Successes(before)
	wasStopped := workload.HasCondition(before, batchv1.JobSuspended)
	return *after.Status.Terminating > 0 || successes < hadPods || wasStopped && successes < *after.Spec.Parallelism
}
