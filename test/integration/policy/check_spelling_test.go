package policy

import (
	"maps"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const isMisspelled = "]: is misspelled, so DistLock would ignore it; did you mean "

// annotatedEverywhere returns a workload for each map of annotations, by the path of that map's metadata.
func annotatedEverywhere(key string) map[string][]client.Object {
	cron := newCronJob("default")
	cron.Annotations = map[string]string{key: "x"}
	return map[string][]client.Object{
		"metadata":                                {newJob("default", annotate(key, "x")), cron},
		"spec.template.metadata":                  {newJob("default", annotatePods(key, "x"))},
		"spec.jobTemplate.metadata":               {newCronJob("default", annotate(key, "x"))},
		"spec.jobTemplate.spec.template.metadata": {newCronJob("default", annotatePods(key, "x"))},
	}
}

// A key that ends like a request annotation is rejected in each place, with the suggestion that doctor gives.
func TestCheckSpelling_Rejected(t *testing.T) {
	for correct, keys := range map[string][]string{
		v1alpha1.LockAnnotation:             {"DistLock.dev/lock", "distlock.io/lock", "distlok.dev/lock", "distlock/lock", "dist-lock.dev/locks", "distlock.dev.lock", "distlock"},
		v1alpha1.WaitTimeoutAnnotation:      {"distlock.k8s.io/wait-timeout", "dsitlock.dev/Wait-Timeout"},
		v1alpha1.SupersedeRunningAnnotation: {"distlock.io/supersede-running"},
	} {
		for _, key := range keys {
			if got, _ := grammar.MisspelledAnnotation(key); got != correct {
				t.Errorf("MisspelledAnnotation(%q) = %q, want %q", key, got, correct)
			}
			for path, objects := range annotatedEverywhere(key) {
				for _, o := range objects {
					expect(t, author.Create(t.Context(), o, client.DryRunAll), "denied request: "+path+".annotations["+key+isMisspelled+correct+"?")
				}
			}
		}
	}
}

// An update cannot add a misspelled key, and a forced apply deletes nothing because of one.
func TestCheckSpelling_AddedByUpdate(t *testing.T) {
	ns := newNamespace(t)
	cron, plain := newCronJob(ns), newJob(ns, spec(func(s *batchv1.JobSpec) { s.Suspend = new(true) }))
	fixture.Must(t, author.Create(t.Context(), cron))
	fixture.Must(t, author.Create(t.Context(), plain))
	corrected := waitingJob(t, ns)
	corrected.Annotations[v1alpha1.LockAnnotation] = "other"
	for _, o := range []client.Object{cron, plain, corrected} {
		annotations := map[string]string{"distlock.io/mode": "Shared"}
		maps.Copy(annotations, o.GetAnnotations())
		o.SetAnnotations(annotations)
		o.SetResourceVersion("")
		for range 10 { // the API server reports any one of several rejections
			err := author.Update(t.Context(), o, client.DryRunAll)
			expect(t, err, "[distlock.io/mode"+isMisspelled)
			if deletes(err) {
				t.Errorf("a forced apply would delete %s: %v", o.GetName(), err)
			}
		}
	}
}
