package gate

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// crowdedJob returns a valid Job with about as many annotations as the API server accepts.
func crowdedJob() *batchv1.Job {
	job := &batchv1.Job{}
	job.Labels = map[string]string{v1alpha1.GatedLabel: "true"}
	job.Annotations = map[string]string{v1alpha1.LockAnnotation: "ledger"}
	job.Spec.Template.Annotations = map[string]string{}
	job.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main"}}
	for i := range 35_000 {
		job.Annotations[fmt.Sprint("a", i)] = "x"
		job.Spec.Template.Annotations[fmt.Sprint("a", i)] = "x"
	}
	return job
}

func TestCheckRequest_ManyAnnotationsHideNoMistake(t *testing.T) {
	for name, c := range map[string]struct{ key, value, want string }{
		"a valid option":            {v1alpha1.ModeAnnotation, "Shared", ""},
		"an invalid option":         {v1alpha1.ModeAnnotation, "Sharde", "distlock.dev/mode"},
		"an unknown option":         {"distlock.dev/zzz", "x", "distlock.dev/zzz"},
		"an unquoted list of locks": {"zzz", "", "zzz"},
	} {
		t.Run(name, func(t *testing.T) {
			job := crowdedJob()
			job.Annotations[c.key] = c.value
			err := CheckRequest(t.Context(), job)
			if c.want == "" && err != nil {
				t.Errorf("rejected: %.300v", err)
			}
			if c.want != "" && !strings.Contains(fmt.Sprintf("%.300v", err), c.want) {
				t.Errorf("got %.300v, want an error about %s", err, c.want)
			}
			if len(job.Annotations) != 35_002 {
				t.Errorf("the Job was changed: it has %d annotations", len(job.Annotations))
			}
		})
	}
}

// CEL allocates for each entry that it visits, so fewer allocations than annotations show that it did not get them all.
func TestCheckRequest_WorkIsBounded(t *testing.T) {
	job := crowdedJob()
	allocations := testing.AllocsPerRun(1, func() { fixture.Must(t, CheckRequest(t.Context(), job)) })
	if entries := len(job.Annotations) + len(job.Spec.Template.Annotations); int(allocations) >= entries {
		t.Errorf("%.0f allocations for %d annotations", allocations, entries)
	}
}
