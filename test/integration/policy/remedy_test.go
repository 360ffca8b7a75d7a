package policy

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A warning about a new Job says that the correction needs another Job.
func TestWarnWorkloads_JobMustBeRecreated(t *testing.T) {
	const advice = "A Job has to be recreated for that."
	failOnSIGKILL := batchv1.PodFailurePolicyRule{Action: "FailJob", OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: "In", Values: []int32{137}}}
	expectWarningOnCreate(t, advice,
		newJob("default", annotate("distlock.io/lock", "nightly")),
		newJob("default", locked, annotatePods(v1alpha1.LockAnnotation, "other")),
		newJob("default", locked, annotate(v1alpha1.OnceAnnotation, "true")),
		newJob("default", locked, annotate(v1alpha1.OnceAnnotation, "schema-42"), spec(func(s *batchv1.JobSpec) { s.Parallelism = new(int32(2)) })),
		newJob("default", locked, spec(func(s *batchv1.JobSpec) {
			s.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{failOnSIGKILL}}
		})))
}
