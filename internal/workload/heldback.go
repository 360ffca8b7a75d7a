package workload

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// IsHeldBack reports whether a Job is held back, and would otherwise continue. Its pods may still be terminating.
func IsHeldBack(j *batchv1.Job) bool {
	return IsActive(j) && Decision(j) == nil && request.FromJob(j).HeldBack
}

// IsHeldBackRun reports whether a Job is a scheduled run that its CronJob's template holds back. Nobody may know of it.
func IsHeldBackRun(j *batchv1.Job) bool {
	return j.Annotations[v1alpha1.RejectedAnnotation] == v1alpha1.HeldBackByManifest && request.IsScheduledRun(j) && IsHeldBack(j)
}

// IsPausedRun reports whether a Job is a scheduled run that a person has held back.
func IsPausedRun(j *batchv1.Job) bool {
	mark := j.Annotations[v1alpha1.RejectedAnnotation]
	return mark != "" && mark != v1alpha1.HeldBackByManifest && request.IsScheduledRun(j) && IsHeldBack(j)
}

// MarkedAt returns when a Job was last held back or resumed, on the API server's clock. Without a record of that in its
// managedFields, it returns the Job's creation time.
func MarkedAt(j *batchv1.Job) time.Time {
	since := j.CreationTimestamp.Time
	for _, m := range j.ManagedFields {
		if m.Time != nil && managedAt(m, "f:metadata", "f:annotations", "f:"+v1alpha1.RejectedAnnotation) != nil {
			since = latest(since, m.Time.Time)
		}
	}
	return since
}

// MarkWrittenAt returns the smallest managedFields from which MarkedAt reads a time.
func MarkWrittenAt(at time.Time) []metav1.ManagedFieldsEntry {
	const fields = `{"f:metadata":{"f:annotations":{"f:` + v1alpha1.RejectedAnnotation + `":{}}}}`
	return []metav1.ManagedFieldsEntry{{Time: &metav1.Time{Time: at}, FieldsV1: metav1.NewFieldsV1(fields)}}
}
