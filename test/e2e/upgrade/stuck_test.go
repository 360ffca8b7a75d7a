package upgrade

import (
	"slices"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A run that is stuck under one version is repaired by the other, after an upgrade and after a rollback. Each has yielded
// before, so it carries the marks of the version that it was stuck under.
func TestUpgrade_StuckRunAndRollback_Weekly(t *testing.T) {
	ctrl.SetLogger(logr.Discard())
	s := newReleasedCluster(t, "0.7.0")
	current := env.BuildController(t)
	stop := s.startController(t, "released", s.manager)
	cron, runs := s.stuckRuns(t, "upgraded")
	stop()
	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stop = s.startController(t, "new", current)
	s.correct(t, cron, runs)
	// Either can be the holder by now, because a new replica does not know the order of Jobs from one second.
	failedWithHolder := func(run *batchv1.Job) bool {
		return strings.Contains(workload.FinalCondition(run).Message, "it has the pod spec of")
	}
	if !slices.ContainsFunc(runs, failedWithHolder) {
		t.Error("the waiting run got its own turn, instead of failing with the holder")
	}

	cron, runs = s.stuckRuns(t, "rolled-back")
	stop()
	fixture.Must(t, s.Install(t.Context(), s.tree))
	defer s.startController(t, "old", s.manager)()
	s.correct(t, cron, runs)
}

// stuckRuns creates a lock, a CronJob whose pods are rejected, and two runs. It returns when the first run has yielded,
// and holds the lock again.
func (s *releasedCluster) stuckRuns(t *testing.T, name string) (cron *batchv1.CronJob, runs []*batchv1.Job) {
	t.Helper()
	s.Create(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.DistLockSpec{StartTimeoutSeconds: new(int32(3))}})
	template := fixture.Job("", name, name, "true")
	template.Spec.Template.Spec.PriorityClassName = "removed"
	cron = &batchv1.CronJob{ObjectMeta: template.ObjectMeta, Spec: batchv1.CronJobSpec{
		Schedule: "0 0 29 2 *", FailedJobsHistoryLimit: new(int32(10)), JobTemplate: batchv1.JobTemplateSpec{Spec: template.Spec},
	}}
	s.Create(cron)
	runs = []*batchv1.Job{s.scheduleRun(cron, "-first"), s.scheduleRun(cron, "-second")}
	s.refreshUntil(t, runs[0], func() bool {
		return runs[0].Annotations[v1alpha1.YieldedAnnotation] != "" && !fixture.Suspended(runs[0])
	})
	return cron, runs
}

// scheduleRun creates a Job as the CronJob controller does.
func (s *releasedCluster) scheduleRun(cron *batchv1.CronJob, suffix string) *batchv1.Job {
	run := &batchv1.Job{Spec: *cron.Spec.JobTemplate.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
		Name: cron.Name + suffix, Annotations: map[string]string{batchv1.CronJobScheduledTimestampAnnotation: "2026-01-01T00:00:00Z"},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))},
	}}
	s.Create(run)
	return run
}

// correct repairs a CronJob, and waits until its broken runs have failed as outdated and a new one has completed.
func (s *releasedCluster) correct(t *testing.T, cron *batchv1.CronJob, broken []*batchv1.Job) {
	t.Helper()
	patch := client.MergeFrom(cron.DeepCopy())
	cron.Spec.JobTemplate.Spec.Template.Spec.PriorityClassName = ""
	fixture.Must(t, s.admin.Patch(t.Context(), cron, patch))
	next := s.scheduleRun(cron, "-corrected")
	for _, run := range broken {
		s.refreshUntil(t, run, func() bool { return fixture.Finished(run) })
		if end := workload.FinalCondition(run); end.Reason != v1alpha1.ReasonOutdated {
			t.Errorf("%s has ended with %s: %s", run.Name, end.Reason, end.Message)
		}
	}
	s.refreshUntil(t, next, func() bool { return fixture.Complete(next) })
}
