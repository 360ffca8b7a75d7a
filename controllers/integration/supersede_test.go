package integration_test

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A superseded scheduled run is deleted and reported on its CronJob.
func TestSupersede_ScheduledRunIsDeleted(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	pod := podOf(t, jobOn(t, ns, "holder", "ledger"))
	of, group := fromCronJob(t, ns, "cron"), withRequest(v1alpha1.SupersedeAnnotation, "index")
	tick := jobOn(t, ns, "tick", "ledger", of, group, withRequest(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T03:00:00Z"))
	manual := jobOn(t, ns, "manual", "ledger", of, group)
	fixture.AwaitEvent(t, admin, ns, "", "Skipped the run at 2026-01-01T03:00:00Z: Job tick was superseded by Job manual")
	fixture.AwaitGone(t, admin, tick)
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, podOf(t, manual), corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// A scheduled run fails if a run of another CronJob supersedes it, unless its own CronJob declares that the work is shared.
func TestSupersede_RunOfAnotherCronJob(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	orders, blue, green := fromCronJob(t, ns, "orders"), fromCronJob(t, ns, "blue"), fromCronJob(t, ns, "green")
	patchObject(t, &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "blue"}},
		`{"metadata": {"annotations": {"distlock.dev/lock": "ledger", "distlock.dev/supersede": "sync", "distlock.dev/if-done": "Skip"}}}`)
	startController(t, ns)
	pod := podOf(t, jobOn(t, ns, "holder", "ledger"))
	run := func(name string, of func(*batchv1.Job)) *batchv1.Job {
		scheduled := withRequest(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T03:00:00Z")
		return jobOn(t, ns, name, "ledger", of, scheduled, withRequest(v1alpha1.SupersedeAnnotation, "sync"))
	}
	run("orders", orders)
	declared := run("blue", blue)
	untilJob(t, ns, "orders", "failed", func(j *batchv1.Job) bool {
		failed := workload.Condition(j, batchv1.JobFailed)
		return failed != nil && failed.Reason == v1alpha1.ReasonSuperseded
	})
	newest := run("green", green)
	fixture.AwaitGone(t, admin, declared)
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, podOf(t, newest), corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// The successor's event shows the position that it inherited.
func TestSupersede_EventShowsInheritedPosition(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	podOf(t, jobOn(t, ns, "holder", "ledger"))
	group := withRequest(v1alpha1.SupersedeAnnotation, "deploy")
	jobOn(t, ns, "old", "ledger", group)
	jobOn(t, ns, "backup", "ledger")
	if got := awaitEventContaining(t, jobOn(t, ns, "new", "ledger", group), "WaitingForLock", "").Note; !strings.Contains(got, "position 1 of 2") {
		t.Errorf("got %q, want position 1 of 2", got)
	}
}
