package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// Condition returns the first true condition of a Job that has one of the given types, or nil.
func Condition(j *batchv1.Job, of ...batchv1.JobConditionType) *batchv1.JobCondition {
	for i, c := range j.Status.Conditions {
		if c.Status == corev1.ConditionTrue && slices.Contains(of, c.Type) {
			return &j.Status.Conditions[i]
		}
	}
	return nil
}

// Outcome returns the Complete or Failed condition of a finished Job, or nil.
func Outcome(j *batchv1.Job) *batchv1.JobCondition {
	return Condition(j, batchv1.JobComplete, batchv1.JobFailed)
}

// IsActive reports whether a Job is neither finished nor being deleted.
func IsActive(j *batchv1.Job) bool { return j.DeletionTimestamp == nil && Outcome(j) == nil }

// IsWaiting reports whether a Job is active and suspended.
func IsWaiting(j *batchv1.Job) bool { return IsActive(j) && ptr.Deref(j.Spec.Suspend, false) }

// IsUnguarded reports whether a Job names a lock but was admitted without the gate.
func IsUnguarded(j *batchv1.Job) bool {
	return request.LockOf(j) != "" && j.Labels[v1alpha1.GatedLabel] == ""
}

// isFinishing reports whether a Job needs no more pods. Its final condition can follow seconds later.
func isFinishing(j *batchv1.Job) bool {
	return succeededPods(j) >= int(ptr.Deref(j.Spec.Completions, 1)) && j.Status.Active == 0 ||
		Condition(j, batchv1.JobComplete, batchv1.JobFailed, batchv1.JobSuccessCriteriaMet, batchv1.JobFailureTarget) != nil
}

func succeededPods(j *batchv1.Job) int {
	return int(j.Status.Succeeded) + len(ptr.Deref(j.Status.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{}).Succeeded)
}

// PodProblem returns the scheduler's or kubelet's reason why a pod can't run, or "". A pod whose status
// is reduced to its phase, with the result as its reason, gives the same result.
func PodProblem(pod *corev1.Pod) string {
	status := &pod.Status
	if status.Phase == corev1.PodSucceeded || status.Phase == corev1.PodFailed {
		return ""
	}
	describe := func(reason, message string) string {
		return strings.TrimSuffix(fmt.Sprintf("%s: %.300s", reason, message), ": ")
	}
	for _, c := range status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return describe(c.Reason, c.Message)
		}
	}
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		if w := c.State.Waiting; w != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, w.Reason) {
			return describe(w.Reason, w.Message)
		}
	}
	return status.Reason
}

// FinishedLongBefore returns when a Job finished, if that was at least Grace before t, and otherwise nil.
func FinishedLongBefore(j *batchv1.Job, t time.Time) *metav1.Time {
	if c := Outcome(j); c != nil && t.Sub(c.LastTransitionTime.Time) >= Grace {
		return &c.LastTransitionTime
	}
	return nil
}
