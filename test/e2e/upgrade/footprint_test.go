package upgrade

import (
	"maps"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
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

func TestCronJobs_UpgradeAndRollback_Weekly(t *testing.T) {
	s, crons := newReleasedCluster(t, thirdRelease), map[string]*batchv1.CronJob{}
	for name, l := range layouts {
		crons[name] = s.cronJob(t, name, l.own, l.jobs)
	}
	moved := s.cronJob(t, "moved", layouts["metadata"].own, nil)
	checkRuns := func(when string) {
		for name, cron := range crons {
			got := s.tryRun(t, cron)
			rejected := when == "before the old controller" && name == "split"
			if rejected != strings.Contains(got, "the gate did not apply") || !rejected && got != "true jobs Shared" {
				t.Errorf("%s, a run of %s has: %s", when, name, got)
			}
		}
	}
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	checkRuns("before the new controller")
	moved.Annotations, moved.ResourceVersion = nil, "" // the request moves to the jobTemplate, which already has the old copies
	fixture.Must(t, s.admin.Update(t.Context(), moved))
	crons["moved"] = moved

	stop := s.startController(t, "new", env.BuildController(t))
	for name, l := range layouts {
		s.refreshUntil(t, crons[name], func() bool { return maps.Equal(crons[name].Spec.JobTemplate.Annotations, l.jobs) })
	}
	checkRuns("after the conversion")
	stop()

	fixture.Must(t, s.Install(t.Context(), s.tree))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	checkRuns("before the old controller")
	defer s.startController(t, "old", s.manager)()
	s.refreshUntil(t, crons["split"], func() bool { return len(crons["split"].Spec.JobTemplate.Annotations) == 2 })
	checkRuns("after the rollback")
}

// tokenCheckingJob returns a Job that fails without a token.
func (s *releasedCluster) tokenCheckingJob(t *testing.T, name string) *batchv1.Job {
	t.Helper()
	job := s.job(name)
	job.Spec.BackoffLimit = new(int32(0))
	c := &job.Spec.Template.Spec.Containers[0]
	c.Command, c.Env = []string{"sh", "-c", `[ "$DISTLOCK_FENCING_TOKEN" -gt 0 ]`}, []corev1.EnvVar{{Name: "A", Value: "a"}}
	s.Create(job)
	return job
}

func TestJobs_NoPodStartsWithoutItsToken_Weekly(t *testing.T) {
	s := newReleasedCluster(t, thirdRelease)
	s.Create(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: "jobs"}, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}})
	stored := s.tokenCheckingJob(t, "stored")
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	stored.ResourceVersion, stored.Spec.Template.Spec.Containers[0].Env = "", []corev1.EnvVar{{Name: "A", Value: "a"}}
	fixture.Must(t, s.admin.Update(t.Context(), stored)) // an operator writes its containers back
	skewed := s.tokenCheckingJob(t, "skewed")
	stop := s.startController(t, "old", s.manager)
	for _, job := range []*batchv1.Job{stored, skewed} {
		s.refreshUntil(t, job, func() bool { return fixture.Finished(job) })
		if job.Status.Succeeded != 1 {
			t.Errorf("%s had no token: %+v", job.Name, job.Status)
		}
	}
	stop()

	stuck := s.tokenCheckingJob(t, "rolled-back")
	fixture.Must(t, s.Install(t.Context(), s.tree))
	pruned := &admissionregistrationv1.MutatingAdmissionPolicy{ObjectMeta: metav1.ObjectMeta{Name: "distlock-gate-pods"}}
	fixture.Must(t, s.admin.Delete(t.Context(), pruned)) // as helm rollback does
	fixture.Must(t, s.AwaitPolicies(t.Context()))
	defer s.startController(t, "rolled-back", s.manager)()
	fixture.AwaitEvent(t, s.admin, s.namespace, "FailedCreate", "After a rollback of DistLock, recreate the Job", client.MatchingFields{"regarding.name": "rolled-back"})
	fixture.Must(t, s.admin.Delete(t.Context(), stuck, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	fixture.AwaitGone(t, s.admin, stuck)
	recreated := s.tokenCheckingJob(t, "rolled-back")
	s.refreshUntil(t, recreated, func() bool { return recreated.Status.Succeeded == 1 })
}
