package integration_test

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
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
