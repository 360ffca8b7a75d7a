package integration_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Work that has succeeded does not run again.
func TestRunOnce_SucceededWorkIsSkipped(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Remember: 10})
	once := withRequest(v1alpha1.OnceAnnotation, "schema-42")
	noRetry := func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32) }
	pod := podOf(t, jobOn(t, ns, "fails", "migrations", once, noRetry))
	next := jobOn(t, ns, "succeeds", "migrations", once)
	last := jobOn(t, ns, "too-late", "migrations", once)
	untilQueued(t, ns, "migrations", 2)
	setPhase(t, pod, corev1.PodFailed)
	setPhase(t, podOf(t, next), corev1.PodSucceeded)
	untilJob(t, ns, last.Name, "complete", fixture.Complete)
	later := jobOn(t, ns, "later", "migrations", once)
	untilJob(t, ns, later.Name, "complete", fixture.Complete)
	for _, j := range []*batchv1.Job{last, later} {
		if pods := podsOf(t, j); len(pods) > 0 {
			t.Errorf("%s has the pod %s", j.Name, pods[0].Name)
		}
	}
	setPhase(t, podOf(t, jobOn(t, ns, "another", "migrations", withRequest(v1alpha1.OnceAnnotation, "schema-43"))), corev1.PodSucceeded)
	untilFree(t, ns, "migrations")
}

// The pod exits with code 0 on SIGTERM, but the Job has failed, so the work is not recorded.
func TestRunOnce_NotRecordedIfJobExceedsDeadline(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{Remember: 10})
	once := withRequest(v1alpha1.OnceAnnotation, "report")
	late := jobOn(t, ns, "late", "ledger", once)
	pod := podOf(t, late)
	patchObject(t, late, `{"spec": {"activeDeadlineSeconds": 1}}`) // an earlier deadline could pass before the pod runs
	untilJob(t, ns, late.Name, "out of time", func(j *batchv1.Job) bool {
		return workload.HasCondition(j, batchv1.JobFailureTarget) && j.Status.Active == 0
	})
	setPhase(t, pod, corev1.PodSucceeded)
	again := jobOn(t, ns, "again", "ledger", once)
	setPhase(t, podOf(t, again), corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// Two CronJobs in different time zones create a Job for the same scheduled time.
func TestRunOnce_TwoCronJobsShareScheduledTime(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "invoices", v1alpha1.DistLockSpec{Remember: 10})
	berlin, utc := fromCronJob(t, ns, "berlin"), fromCronJob(t, ns, "utc")
	run := func(name string, of func(*batchv1.Job), at string) *batchv1.Job {
		return jobOn(t, ns, name, "invoices", of, withRequest(v1alpha1.OnceAnnotation, "invoices"), func(j *batchv1.Job) {
			if at != "" {
				j.Annotations[batchv1.CronJobScheduledTimestampAnnotation] = at
			}
		})
	}
	pod := podOf(t, run("in-berlin", berlin, "2026-01-01T03:00:00+01:00"))
	again := run("in-utc", utc, "2026-01-01T02:00:00Z")
	untilQueued(t, ns, "invoices", 1)
	setPhase(t, pod, corev1.PodSucceeded)
	fixture.AwaitGone(t, admin, again)
	setPhase(t, podOf(t, run("next-day", utc, "2026-01-02T02:00:00Z")), corev1.PodSucceeded)
	setPhase(t, podOf(t, run("by-hand", utc, "")), corev1.PodSucceeded)
	untilFree(t, ns, "invoices")
}

// Two manual runs with a run-once name of their own do the work once.
func TestRunOnce_ManualRunsWithOwnName(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{Remember: 10})
	cron := cronJobOn(t, ns, func(c *batchv1.CronJob) { c.Annotations[v1alpha1.OnceAnnotation] = "billing" })
	run := func(name string) *batchv1.Job {
		j := &batchv1.Job{Spec: *cron.Spec.JobTemplate.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
			Namespace: ns, Name: name, Annotations: map[string]string{v1alpha1.OnceAnnotation: "billing-2026-01"},
		}}
		fixture.Must(t, admin.Create(t.Context(), j))
		return j
	}
	pod := podOf(t, run("mine"))
	run("on-call")
	setPhase(t, pod, corev1.PodSucceeded)
	untilJob(t, ns, "on-call", "skipped", func(j *batchv1.Job) bool { return workload.OutcomeOf(j) == v1alpha1.OutcomeAlreadyDone })
}

// The skipped run of a copied CronJob fails. That of a CronJob which declares that the work is shared is deleted.
func TestRunOnce_SharedNameNeedsDeclaration(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "disks", v1alpha1.DistLockSpec{Remember: 10})
	annotate := func(cronJob, annotations string) {
		patchObject(t, &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: cronJob}}, `{"metadata": {"annotations": {`+annotations+`}}}`)
	}
	const backup = `"distlock.dev/lock": "disks", "distlock.dev/once": "backup"`
	photos, mail, declared := fromCronJob(t, ns, "photos"), fromCronJob(t, ns, "mail"), fromCronJob(t, ns, "declared")
	annotate("photos", backup)
	annotate("declared", backup+`, "distlock.dev/if-done": "Skip"`)
	startController(t, ns)
	annotate("mail", backup)
	run := func(name string, of func(*batchv1.Job)) *batchv1.Job {
		scheduled := withRequest(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T03:00:00Z")
		return jobOn(t, ns, name, "disks", of, scheduled, withRequest(v1alpha1.OnceAnnotation, "backup"))
	}
	setPhase(t, podOf(t, run("photos", photos)), corev1.PodSucceeded)
	fixture.AwaitGone(t, admin, run("declared", declared))
	run("mail", mail)
	untilJob(t, ns, "mail", "failed", func(j *batchv1.Job) bool {
		failed := workload.Condition(j, batchv1.JobFailed)
		return failed != nil && failed.Reason == v1alpha1.ReasonOnceNameShared
	})
	untilFree(t, ns, "disks")
}

// A run-once Job is notified if its lock has no remember setting.
func TestRunOnce_LockWithoutRemember(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	jobOn(t, ns, "job", "ledger", withRequest(v1alpha1.OnceAnnotation, "schema-42"))
	fixture.AwaitEvent(t, admin, ns, "", "annotation distlock.dev/once: the lock has no spec.remember")
}
