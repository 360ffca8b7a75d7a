package workload

import (
	"cmp"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// DifferingAnnotations returns the request annotations for which a CronJob has another value than one of its runs. It
// reads only the run's metadata.
func DifferingAnnotations(run *batchv1.Job, cron *batchv1.CronJob) (keys []string) {
	for _, key := range v1alpha1.RequestAnnotations {
		if !requests(cron, key, run.Annotations[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

// ChangedAnnotations returns the request annotations of a CronJob that were edited after it had created a run. The run
// must be whole. A difference is not enough, because admission may set the annotation on every Job. The gate's copy in
// the run's pod template shows what the CronJob had.
func ChangedAnnotations(run *batchv1.Job, cron *batchv1.CronJob) (keys []string) {
	copied := CopiedRequest(&run.Spec)
	for _, key := range DifferingAnnotations(run, cron) {
		if !requests(cron, key, copied[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

// requests reports whether a CronJob gives its runs this value of an annotation. An empty value means none.
func requests(cron *batchv1.CronJob, key, value string) bool {
	current := cmp.Or(RequestOfRuns(cron).Annotations[key], requestOfPods(&cron.Spec.JobTemplate.Spec.Template)[key])
	return grammar.CanonicalAnnotation(key, current) == grammar.CanonicalAnnotation(key, value)
}
