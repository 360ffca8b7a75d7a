// Package jobstate reads a Job and its pods for protocol.JobState.Verdict. The controller, the
// diagnosis and the plugin all judge a Job through it. It does no I/O.
package jobstate

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// Verdict returns the verdict on a Job. Pods matter only for Counting and Completing. They must have
// been read before the Job, so that a pod that was counted in between is not missed.
func Verdict(job *batchv1.Job, pods ...corev1.Pod) protocol.JobVerdict {
	s := protocol.JobState{
		Deleted: job.DeletionTimestamp != nil, Suspended: ptr.Deref(job.Spec.Suspend, false),
		HasSuspendedCondition: Condition(job, batchv1.JobSuspended) != nil, HasStartTime: job.Status.StartTime != nil,
		Final: Outcome(job) != nil, Completions: job.Spec.Completions,
		Active: job.Status.Active, Succeeded: Successes(job), Uncounted: uncounted(job, pods), StopsWithin: stopsWithin(pods),
	}
	if c := Decision(job); c != nil {
		if s.Outcome, s.Reason = protocol.Failure, c.Reason; c.Type == batchv1.JobSuccessCriteriaMet || c.Type == batchv1.JobComplete {
			s.Outcome = protocol.Success
		}
	}
	return s.Verdict()
}

// Condition returns the first true condition of a Job that has one of the given types, or nil.
func Condition(job *batchv1.Job, of ...batchv1.JobConditionType) *batchv1.JobCondition {
	for i, c := range job.Status.Conditions {
		if c.Status == corev1.ConditionTrue && slices.Contains(of, c.Type) {
			return &job.Status.Conditions[i]
		}
	}
	return nil
}

// Decision returns the condition that decided a Job's outcome, or nil.
func Decision(job *batchv1.Job) *batchv1.JobCondition {
	return Condition(job, batchv1.JobSuccessCriteriaMet, batchv1.JobFailureTarget, batchv1.JobComplete, batchv1.JobFailed)
}

// Outcome returns the Complete or Failed condition of a finished Job, or nil.
func Outcome(job *batchv1.Job) *batchv1.JobCondition {
	return Condition(job, batchv1.JobComplete, batchv1.JobFailed)
}

// Successes returns the number of successful pods that a Job's status records.
func Successes(job *batchv1.Job) int32 {
	return job.Status.Succeeded + int32(len(awaitingRemoval(job).Succeeded)) //nolint:gosec // the Job controller lists at most 500
}

// AwaitsFinalizerRemoval reports whether a Job can't finish until the Job controller has removed its
// finalizer from terminated pods.
func AwaitsFinalizerRemoval(job *batchv1.Job) bool {
	pods := awaitingRemoval(job)
	return len(pods.Succeeded)+len(pods.Failed) > 0
}

func awaitingRemoval(job *batchv1.Job) batchv1.UncountedTerminatedPods {
	return ptr.Deref(job.Status.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{})
}
