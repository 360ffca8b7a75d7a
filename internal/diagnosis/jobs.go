package diagnosis

import (
	"cmp"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/podstart"
	"github.com/distlock-dev/distlock/internal/request"
)

// IsActive reports whether a Job is neither finished nor being deleted.
func IsActive(j *batchv1.Job) bool { return j.DeletionTimestamp == nil && jobstate.Outcome(j) == nil }

// IsWaiting reports whether a Job is active and suspended.
func IsWaiting(j *batchv1.Job) bool { return IsActive(j) && ptr.Deref(j.Spec.Suspend, false) }

// IsUnguarded reports whether a Job names a lock but was admitted without the gate.
func IsUnguarded(j *batchv1.Job) bool {
	return request.LockOf(j) != "" && j.Labels[v1alpha1.GatedLabel] == ""
}

// PodProblem returns the scheduler's or kubelet's reason why a pod can't run, or "". A pod whose status
// is reduced to its phase, with the result as its reason, gives the same result.
func PodProblem(pod *corev1.Pod) string {
	status := &pod.Status
	if status.Phase == corev1.PodSucceeded || status.Phase == corev1.PodFailed {
		return ""
	}
	return cmp.Or(podstart.Obstacle(pod), status.Reason)
}

// FinishedLongBefore returns when a Job finished, if that was at least Grace before t, and otherwise nil.
func FinishedLongBefore(j *batchv1.Job, t time.Time) *metav1.Time {
	if c := jobstate.Outcome(j); c != nil && t.Sub(c.LastTransitionTime.Time) >= Grace {
		return &c.LastTransitionTime
	}
	return nil
}
