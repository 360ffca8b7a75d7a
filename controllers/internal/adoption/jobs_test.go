package adoption

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// An interrupted pod counts as failed, unless the Job has chosen podReplacementPolicy Failed and names no queue of Kueue.
func TestAdopted_RetriesInterruptedPods(t *testing.T) {
	for name, c := range map[string]struct {
		policy    batchv1.PodReplacementPolicy
		podLabels map[string]string
		want      string
	}{
		"default":               {policy: batchv1.TerminatingOrFailed, want: "BestEffort"},
		"own policy":            {policy: batchv1.Failed},
		"own policy in a queue": {policy: batchv1.Failed, podLabels: map[string]string{"kueue.x-k8s.io/queue-name": "gpus"}, want: "BestEffort"},
	} {
		job := fixture.Job("default", "train", "ledger")
		job.Spec.PodReplacementPolicy = &c.policy
		job.Spec.Template.Labels = c.podLabels
		if got := adopted(t.Context(), job).Annotations[v1alpha1.RetryInterruptedAnnotation]; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
