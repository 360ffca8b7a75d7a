package policy

import (
	"strconv"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func manyAnnotations(n int) edit {
	return func(t *batchv1.JobTemplateSpec) {
		for i := range n {
			t.Annotations[strconv.FormatInt(int64(i), 36)] = "x"
		}
	}
}

// No policy searches a large map, which would take quadratic time. The test verifies this with a misplaced key, which
// must not cause a warning.
func TestLargeObjects_UnrelatedMapsAreNotSearched(t *testing.T) {
	stray := annotate(v1alpha1.ModeAnnotation, "Shared")
	for n, want := range map[int]string{200: "name the lock in metadata.annotations", 30_000: ""} {
		expect(t, author.Create(t.Context(), newJob("default", manyAnnotations(n), stray), client.DryRunAll), want)
		expect(t, author.Create(t.Context(), newCronJob("default", manyAnnotations(n), stray), client.DryRunAll), want)
	}
	expectWarningOnCreate(t, "", newJob("default", manyAnnotations(30_000), annotate("distlock.io/lock", "nightly")))
}

func TestLargeObjects_AnnotatedJobIsStillGated(t *testing.T) {
	job := newJob("default", manyAnnotations(300), locked)
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	if missing := gateMissing(job); missing != nil {
		t.Errorf("the Job lacks %v", missing)
	}
	cron := newCronJob("default", manyAnnotations(300), locked)
	fixture.Must(t, author.Create(t.Context(), cron, client.DryRunAll))
	if cron.Spec.JobTemplate.Spec.Template.Annotations[v1alpha1.CronJobCopyPrefix+v1alpha1.LockAnnotation] == "" {
		t.Error("the CronJob has no copy of its request")
	}
	expect(t, author.Create(t.Context(), newCronJob("default", manyAnnotations(300), lockedPods), client.DryRunAll), "missing")
}
