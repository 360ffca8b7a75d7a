package objects_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// SameForPatch covers every field that a patch tests. Otherwise a stale patch would be reported as an admission
// rejection.
func TestJobPatch_ConditionsChanged(t *testing.T) {
	before, now := &batchv1.Job{}, &batchv1.Job{}
	if !objects.SameForPatch(before, now) {
		t.Error("a Job has changed by itself")
	}
	now.Status.Conditions = []batchv1.JobCondition{{Type: "example.com/Noted", Status: corev1.ConditionTrue}}
	if objects.SameForPatch(before, now) {
		t.Error("a new condition is not seen")
	}
}
