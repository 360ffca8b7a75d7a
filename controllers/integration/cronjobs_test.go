package integration_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/workload"
)

// cronJobOn creates a CronJob that requests the lock "nightly", and is never due.
func cronJobOn(t *testing.T, ns string, change ...func(*batchv1.CronJob)) *batchv1.CronJob {
	t.Helper()
	template := fixture.Job(ns, "cron", "nightly")
	template.Spec.Template.Spec.SchedulerName = scheduler
	cron := &batchv1.CronJob{ObjectMeta: template.ObjectMeta, Spec: batchv1.CronJobSpec{
		Schedule: "0 0 29 2 *", FailedJobsHistoryLimit: new(int32(10)), JobTemplate: batchv1.JobTemplateSpec{Spec: template.Spec},
	}}
	for _, f := range change {
		f(cron)
	}
	fixture.Must(t, admin.Create(t.Context(), cron))
	return cron
}

// scheduleRun creates a Job as the CronJob controller does.
func scheduleRun(t *testing.T, cron *batchv1.CronJob, name string) *batchv1.Job {
	t.Helper()
	j := &batchv1.Job{Spec: *cron.Spec.JobTemplate.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
		Namespace: cron.Namespace, Name: name, Annotations: map[string]string{batchv1.CronJobScheduledTimestampAnnotation: "2026-01-01T00:00:00Z"},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))},
	}}
	fixture.Must(t, admin.Create(t.Context(), j))
	return j
}

func podSpecOf(cron *batchv1.CronJob) *corev1.PodSpec {
	return &cron.Spec.JobTemplate.Spec.Template.Spec
}

func editCronJob(t *testing.T, cron *batchv1.CronJob, edit func(*batchv1.CronJob)) {
	t.Helper()
	patch := client.MergeFrom(cron.DeepCopy())
	edit(cron)
	fixture.Must(t, admin.Patch(t.Context(), cron, patch))
}

func failedAsOutdated(j *batchv1.Job) bool {
	return j.Status.Failed == 1 && invariants.EndOf(j) != nil && invariants.EndOf(j).Reason == v1alpha1.ReasonOutdated
}

// A healthy Job passes all runs of a CronJob whose pods are rejected. Removing the offending field fails those runs.
func TestYield_RejectedPodsUntilCorrected(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	cron := cronJobOn(t, ns, func(c *batchv1.CronJob) { podSpecOf(c).PriorityClassName = "removed" })
	runs := []string{"first", "second", "third"}
	for _, name := range runs {
		scheduleRun(t, cron, name)
	}
	healthy := jobOn(t, ns, "healthy", "nightly")
	untilQueued(t, ns, "nightly", 3)
	setTimeout := func(value string) {
		fixture.Must(t, admin.Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"startTimeoutSeconds":`+value+`}}`))))
	}
	setTimeout("1")
	fixture.AwaitEvent(t, admin, ns, "LockRevoked", "has not started in time", client.MatchingFields{"regarding.name": "first"})
	untilJob(t, ns, "first", "requeued", fixture.Suspended)
	setTimeout("null")
	pod := podOf(t, healthy)

	editCronJob(t, cron, func(c *batchv1.CronJob) { podSpecOf(c).PriorityClassName = "" })
	setPhase(t, pod, corev1.PodSucceeded)
	untilJob(t, ns, healthy.Name, "complete", fixture.Complete)
	setTimeout("1")
	for _, name := range runs {
		untilJob(t, ns, name, "failed", failedAsOutdated)
	}
	fixture.AwaitEvent(t, admin, ns, "OutdatedRun", "no PriorityClass")
	setTimeout("null")
	podOf(t, scheduleRun(t, cron, "corrected"))
}

// A Job that fails at its start timeout counts a failure, although it never had a pod.
func TestYield_FailureIsCounted(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{StartTimeoutSeconds: new(int32(1)), MaxHoldPolicy: v1alpha1.MaxHoldFail})
	scheduleRun(t, cronJobOn(t, ns, func(c *batchv1.CronJob) { podSpecOf(c).PriorityClassName = "removed" }), "broken")
	claimOn(t, ns, "waiter", "nightly", nil)
	untilJob(t, ns, "broken", "counted as failed", func(j *batchv1.Job) bool {
		end := invariants.EndOf(j)
		return j.Status.Failed == 1 && end != nil && strings.Contains(end.Message, "startTimeoutSeconds")
	})
}

// The gate's copy in a run shows whether its CronJob's request was edited, or only differs from what admission set.
func TestOutdated_ChangedAnnotations(t *testing.T) {
	t.Parallel()
	cron := cronJobOn(t, uncheckedNamespace(t))
	run := scheduleRun(t, cron, "run")
	run.Annotations[v1alpha1.PermitsAnnotation] = "3" // as a policy would
	if changed := workload.ChangedAnnotations(run, cron); len(changed) > 0 {
		t.Errorf("%v have changed without an edit", changed)
	}
	editCronJob(t, cron, func(c *batchv1.CronJob) { delete(c.Annotations, v1alpha1.LockAnnotation) })
	if changed := workload.ChangedAnnotations(run, cron); !slices.Equal(changed, []string{v1alpha1.LockAnnotation}) {
		t.Errorf("%v have changed, want the lock", changed)
	}
}

// A run that waited for a deploy fails without a pod. The event advises a rerun, which starts the new version although
// the CronJob is suspended.
func TestOutdated_FailsAndAdvisesManualRun(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	deploy := untilClaim(t, claimOn(t, ns, "deploy", "nightly", nil), v1alpha1.ReasonGranted)
	cron := cronJobOn(t, ns, func(c *batchv1.CronJob) { c.Annotations[v1alpha1.IfOutdatedAnnotation] = "fail" })
	old := scheduleRun(t, cron, "old")
	editCronJob(t, cron, func(c *batchv1.CronJob) { podSpecOf(c).Containers[0].Image = "new" })
	fixture.Must(t, admin.Delete(t.Context(), deploy))
	untilJob(t, ns, old.Name, "failed", failedAsOutdated)
	if pods := podsOf(t, old); len(pods) > 0 {
		t.Errorf("the outdated run has the pod %s", pods[0].Name)
	}

	editCronJob(t, cron, func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })
	fixture.AwaitEvent(t, admin, ns, "OutdatedRun", remedy.Rerun.Text(ns, old.Name), client.MatchingFields{"regarding.name": cron.Name})
	fixture.Must(t, admin.Create(t.Context(), workload.NewRerun(cron, request.WorkTime(old))))
	fixture.AwaitAny(t, admin, ns, "of the new version", func(p *corev1.Pod) bool { return p.Spec.Containers[0].Image == "new" })
}

// Only an edit of the pod spec makes a run outdated, whatever admission has added to the run.
func TestOutdated_EditsAndAdmission(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit     func(*corev1.PodSpec)
		outdated bool
	}{
		"only the schedule":    {func(*corev1.PodSpec) {}, false},
		"image":                {func(s *corev1.PodSpec) { s.Containers[0].Image = "new" }, true},
		"added argument":       {func(s *corev1.PodSpec) { s.Containers[0].Args = append(s.Containers[0].Args, "b") }, true},
		"added variable":       {func(s *corev1.PodSpec) { s.Containers[0].Env = append(s.Containers[0].Env, corev1.EnvVar{Name: "B"}) }, true},
		"removed variable":     {func(s *corev1.PodSpec) { s.Containers[0].Env = nil }, true},
		"variable order":       {func(s *corev1.PodSpec) { slices.Reverse(s.Containers[0].Env) }, true},
		"init container order": {func(s *corev1.PodSpec) { slices.Reverse(s.InitContainers) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			cron := cronJobOn(t, uncheckedNamespace(t), func(c *batchv1.CronJob) {
				podSpecOf(c).Containers[0].Args = []string{"a"}
				podSpecOf(c).Containers[0].Env = []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "C", Value: "$(A)"}}
				podSpecOf(c).InitContainers = []corev1.Container{{Name: "archive", Image: "work"}, {Name: "purge", Image: "work"}}
			})
			run := scheduleRun(t, cron, "run")
			admitted := &run.Spec.Template.Spec // admission does not change managedFields
			admitted.Containers[0].Env = slices.Insert(admitted.Containers[0].Env, 0, corev1.EnvVar{Name: "PROXY"})
			admitted.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: {}}
			admitted.Containers = slices.Insert(admitted.Containers, 0, corev1.Container{Name: "sidecar"})
			admitted.InitContainers = slices.Insert(admitted.InitContainers, 1, corev1.Container{Name: "proxy"})
			editCronJob(t, cron, func(edited *batchv1.CronJob) {
				edited.Spec.Schedule = "1 0 29 2 *"
				c.edit(podSpecOf(edited))
			})
			if got := workload.IsOutdated(run, cron); got != c.outdated {
				t.Errorf("outdated is %t", got)
			}
		})
	}
}

// A value that admission has rewritten is no edit if the CronJob was last written before the run was created.
func TestOutdated_RewrittenImage(t *testing.T) {
	t.Parallel()
	cron := cronJobOn(t, uncheckedNamespace(t))
	run := scheduleRun(t, cron, "run")
	run.Spec.Template.Spec.Containers[0].Image = "mirror.example.com/work"
	run.CreationTimestamp.Time = run.CreationTimestamp.Add(time.Minute)
	if workload.IsOutdated(run, cron) {
		t.Error("the run is outdated")
	}
}

// Managed fields do not track the entries of an atomic list. An entry that admission has added therefore looks like
// one that a later write has removed, as the Job reference states.
func TestOutdated_AddedToleration(t *testing.T) {
	t.Parallel()
	cron := cronJobOn(t, uncheckedNamespace(t), func(c *batchv1.CronJob) { podSpecOf(c).Tolerations = []corev1.Toleration{{Key: "own"}} })
	run := scheduleRun(t, cron, "run")
	run.Spec.Template.Spec.Tolerations = append(run.Spec.Template.Spec.Tolerations, corev1.Toleration{Key: "added"})
	editCronJob(t, cron, func(c *batchv1.CronJob) { c.Spec.Schedule = "1 0 29 2 *" })
	if !workload.IsOutdated(run, cron) {
		t.Error("the run is not outdated, so the reference should no longer state this limit")
	}
}
