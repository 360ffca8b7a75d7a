package reconciler

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// In nanoseconds, this deadline wraps around to less than a second, which would fail the Job at its first yield.
func TestStartLimits_HugeDeadline(t *testing.T) {
	job := &batchv1.Job{Spec: batchv1.JobSpec{ActiveDeadlineSeconds: new(int64(18_446_744_074))}}
	limits, err := readStartLimits(t.Context(), &reader{}, lockSnapshot{Lock: &v1alpha1.DistLock{}}, job)
	if err != nil || limits.ActiveDeadline < 365*24*time.Hour {
		t.Errorf("the deadline is %s, with error %v", limits.ActiveDeadline, err)
	}
}
