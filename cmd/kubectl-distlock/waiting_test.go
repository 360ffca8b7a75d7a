package main

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// Waiting Jobs are listed across all locks.
func TestWaiting_AcrossLocks(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	for _, lock := range []string{"ledger", "reports"} {
		lockIn(t, ns, lock)
		jobOn(t, ns, lock+"-runs", lock, "sleep 3600", 0)
		untilRuns(t, ns, lock+"-runs")
		jobOn(t, ns, lock+"-waits", lock, "true", 0)
		untilLock(t, ns, lock, "waited for", waiting(1))
	}
	out := distlock(t, ns, "waiting").expectSuccess(t).out
	rows := splitWords(out)
	if len(rows) != 3 || strings.Join(rows[0], " ") != "NAME LOCK POSITION WAITING HOLDER" {
		t.Fatalf("prints\n%s", out)
	}
	for i, lock := range []string{"ledger", "reports"} {
		r := rows[i+1]
		if r[0] != lock+"-waits" || r[1] != lock || r[2] != "1/1" || r[4] != "Job/"+lock+"-runs" {
			t.Errorf("row of the Job that is waiting for %s: %q", lock, r)
		}
	}
	if names := distlock(t, ns, "waiting", "-o", "name").expectSuccess(t).out; names != "job.batch/ledger-waits\njob.batch/reports-waits\n" {
		t.Errorf("-o name prints %q", names)
	}
	list := &batchv1.JobList{}
	fixture.Must(t, yaml.Unmarshal([]byte(distlock(t, "default", "waiting", "-A", "-o", "yaml").expectSuccess(t).out), list))
	if len(list.Items) < 2 {
		t.Errorf("-A -o yaml prints %d Jobs", len(list.Items))
	}
	distlock(t, ns, "waiting", "ledger-runs").expectExit(t, cli.ExitFailed, "JOB")
	distlock(t, ns, "waiting", "--all").expectExit(t, cli.ExitUsage, "--resume")
}

// A Job whose lock does not exist is listed with that reason.
func TestWaiting_MissingLock(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "orders", func(l *v1alpha1.DistLock) { l.Spec.PerKey = true })
	jobOn(t, ns, "mistyped", "ordres", "true", 0)
	distlock(t, ns, "waiting").expectExit(t, 0, "mistyped", "<lock not found>")
}

// Waiting Jobs are sorted by lock and queue position.
func TestWaiting_SortedByLockAndPosition(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	for _, lock := range []string{"reports", "ledger"} {
		lockIn(t, ns, lock)
		jobOn(t, ns, lock+"-runs", lock, "sleep 3600", 0)
		untilRuns(t, ns, lock+"-runs")
		for n, name := range []string{"c", "a", "b"} {
			jobOn(t, ns, name+"-"+lock, lock, "true", 0)
			untilLock(t, ns, lock, "waited for", waiting(n+1))
		}
	}
	want := "c-ledger a-ledger b-ledger c-reports a-reports b-reports"
	var got []string
	for _, r := range splitWords(distlock(t, ns, "waiting", "--no-headers").expectSuccess(t).out) {
		got = append(got, r[0])
	}
	if strings.Join(got, " ") != want {
		t.Errorf("lists %q, want %s", got, want)
	}
	names := strings.Fields(strings.ReplaceAll(distlock(t, ns, "waiting", "-o", "name").expectSuccess(t).out, "job.batch/", ""))
	if strings.Join(names, " ") != want {
		t.Errorf("-o name lists %q, want %s", names, want)
	}
	distlock(t, ns, "waiting", "ledger").expectExit(t, cli.ExitFailed, `"ledger" is a lock`, "kubectl distlock describe ledger")
}

// waiting --resume resumes no Job while DistLock is installed.
func TestWaiting_ResumeRejectedWhileInstalled(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	byWebhook, err := testEnv.NeedsWebhook()
	fixture.Must(t, err)
	gate := "policy distlock-gate-jobs"
	if byWebhook {
		gate = "webhook distlock-gate"
	}
	distlock(t, "default", "waiting", "--resume", "--all").expectExit(t, cli.ExitFailed, "--resume", gate+" exists", "kubectl distlock revoke")
	distlock(t, "default", "waiting", "--resume").expectExit(t, cli.ExitUsage, "JOB", "--all")
	distlock(t, "default", "waiting", "--resume", "a", "-A").expectExit(t, cli.ExitUsage, "--all-namespaces")
}
