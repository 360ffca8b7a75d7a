package upgrade

import (
	"maps"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// layouts are the ways in which a manifest can request the lock "jobs" in Shared mode.
var layouts = map[string]struct{ own, jobs annotations }{
	"metadata": {own: annotations{v1alpha1.LockAnnotation: "jobs", v1alpha1.ModeAnnotation: "Shared"}},
	"template": {jobs: annotations{v1alpha1.LockAnnotation: "jobs", v1alpha1.ModeAnnotation: "Shared"}},
	"both":     {annotations{v1alpha1.LockAnnotation: "jobs", v1alpha1.ModeAnnotation: "Shared"}, annotations{v1alpha1.LockAnnotation: "jobs", v1alpha1.ModeAnnotation: "Shared"}},
	"split":    {annotations{v1alpha1.ModeAnnotation: "Shared"}, annotations{v1alpha1.LockAnnotation: "jobs"}},
}

func (s *releasedCluster) cronJob(t *testing.T, name string, own, jobs annotations) *batchv1.CronJob {
	t.Helper()
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: maps.Clone(own)}, Spec: batchv1.CronJobSpec{
		Schedule: "0 0 1 1 *", Suspend: new(true),
		JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: maps.Clone(jobs)}, Spec: s.job(name).Spec},
	}}
	s.Create(cron)
	return cron
}

// tryRun dry-runs a Job from the CronJob, and returns its gated label, lock and mode, or the admission error.
func (s *releasedCluster) tryRun(t *testing.T, cron *batchv1.CronJob) string {
	t.Helper()
	fixture.Must(t, s.admin.Get(t.Context(), client.ObjectKeyFromObject(cron), cron))
	template := cron.Spec.JobTemplate.DeepCopy()
	job := &batchv1.Job{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	job.Namespace, job.Name = cron.Namespace, "run"
	if err := s.admin.Create(t.Context(), job, client.DryRunAll); err != nil {
		return err.Error()
	}
	return job.Labels[v1alpha1.GatedLabel] + " " + job.Annotations[v1alpha1.LockAnnotation] + " " + job.Annotations[v1alpha1.ModeAnnotation]
}
