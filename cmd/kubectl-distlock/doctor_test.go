package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// untilPrinted repeats a command until its output has a text, and returns that output.
func untilPrinted(t *testing.T, ns, text string, args ...string) (r result) {
	t.Helper()
	if !(fixture.Poller{Interval: time.Second, Timeout: waitTimeout}).Reaches(t, func() bool {
		r = distlock(t, ns, args...)
		return strings.Contains(r.out+r.err, text)
	}) {
		t.Fatalf("%q never printed %q:\n%s%s", args, text, r.out, r.err)
	}
	return r
}

func TestDoctor_SidecarKeepsLock(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	lockIn(t, ns, "a-free-lock")
	jobOn(t, ns, "reset", "ledger", "true", 0, func(j *batchv1.Job) {
		pod := &j.Spec.Template.Spec
		pod.Containers[0].Name = "payload"
		pod.Containers = append(pod.Containers, corev1.Container{Name: "helper", Image: pod.Containers[0].Image, Command: []string{"sleep", "3600"}})
	})
	const cause = "container payload (code 0) has exited, and container helper keeps the lock"
	untilPrinted(t, ns, cause, "describe", "ledger")
	claimOn(t, ns, "next", "ledger")
	untilPrinted(t, ns, cause, "doctor")
	if first := wordsOf(distlock(t, ns, "list").ends(t, 0, cause).out)[1]; first[0] != "ledger" || first[1] != "Stuck" {
		t.Errorf("the first row is %q", first)
	}
}

func TestDoctor_WaitCycle(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	lockIn(t, ns, "files")
	outer := map[string]string{"ledger": "files", "files": "ledger"}
	for name := range outer {
		acquire(t, ns, name, "holds-"+name)
	}
	for name, held := range outer {
		cmd := process(t, ns, "run", name, "--", "true")
		cmd.Env = append(cmd.Env, "DISTLOCK_NAME="+held, fmt.Sprint("DISTLOCK_FENCING_TOKEN=", claimNamed(t, ns, "holds-"+held).Status.FencingToken))
		start(t, cmd)
	}
	members := []string{"LockClaim/holds-ledger holds ledger and waits for files", "LockClaim/holds-files holds files and waits for ledger"}
	if r := untilPrinted(t, ns, "WaitCycle", "doctor").ends(t, cli.ExitFailed, members...); strings.Count(r.out, "WaitCycle") != 1 {
		t.Errorf("it is reported more than once:\n%s", r.out)
	}
	distlock(t, ns, "describe", "files").ends(t, 0, members...)
	distlock(t, ns, "list", "files").ends(t, 0, "Stuck")
}

func TestDoctor_SkippedRuns(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	acquire(t, ns, "ledger", "forgotten")
	cron := cronJobOn(t, ns, "backup", "ledger")
	cron.Spec.Schedule, cron.Spec.Suspend = "0 3 29 2 *", nil
	fixture.Must(t, admin.Update(t.Context(), cron))
	jobOn(t, ns, "backup-1", "ledger", "true", 0, func(j *batchv1.Job) {
		j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
		j.Annotations[v1alpha1.IfHeldAnnotation], j.Annotations[batchv1.CronJobScheduledTimestampAnnotation] = v1alpha1.SkipIfHeld, "2026-01-01T03:00:00Z"
	})
	untilPrinted(t, ns, "The last run of CronJob/backup was skipped", "doctor")
	for _, name := range []string{"backup", "cronjob/backup"} {
		distlock(t, ns, "timeline", "ledger", name).ends(t, 0, "The run of CronJob/backup at", "was skipped, because the lock was held")
	}
}
