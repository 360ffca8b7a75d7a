package main

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A colleague's pause and resume leave a pause in place, whichever of the two holds the lock.
func TestResume_LeavesColleaguesPause(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
	jobOn(t, ns, "next", "ledger", "true", 0)
	untilEvent(t, ns, "next", "LockPaused", `"upgrade"`)
	as(t, "bob", ns, "pause", "ledger", "--reason", "password").expectSuccess(t)
	as(t, "bob", ns, "resume", "ledger").expectExit(t, 0, `still paused: "upgrade"`, "anna")
	as(t, "bob", ns, "pause", "ledger", "--reason", "password").expectSuccess(t)
	as(t, "anna", ns, "pause", "ledger", "--reason", "longer upgrade").expectSuccess(t)
	as(t, "anna", ns, "resume", "ledger").expectExit(t, 0, `still paused: "password"`, "bob")
	distlock(t, ns, "acquire", "ledger", "--no-wait").expectExit(t, cli.ExitHeld, `"password"`)
	untilJob(t, ns, "next", "waiting without a token", func(j *batchv1.Job) bool { return fixture.Token(j) == 0 })

	as(t, "bob", ns, "resume", "ledger").expectExit(t, 0, "resumed")
	untilJob(t, ns, "next", "complete", jobHasEnded)
}

// Without a terminal, resume ends no pause of another user, and prints a command that does. --all needs no such step.
func TestResume_AnotherUsersPause(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
	refused := as(t, "bob", ns, "resume", "ledger")
	refused.expectExit(t, cli.ExitUsage, "you have not paused it", `"upgrade"`, "anna")
	distlock(t, ns, "acquire", "ledger", "--no-wait").expectExit(t, cli.ExitHeld, `"upgrade"`)
	_, command, _ := strings.Cut(refused.err, "\n  kubectl ")
	_, err := testEnv.Kubectl(t.Context(), strings.Fields(command)...)
	fixture.Must(t, err)
	awaitFree(t, ns)

	as(t, "anna", ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
	as(t, "bob", ns, "pause", "ledger", "--reason", "password").expectSuccess(t)
	as(t, "bob", ns, "resume", "--all").expectExit(t, 0, "resumed")
	expectNoClaims(t, ns)
}

// A pipeline run ends the pause of an earlier run only if it has none of its own.
func TestResume_EarlierPipelineRun(t *testing.T) {
	ns := newLedgerNamespace(t)
	inWorkflow(t, "maintenance")
	as(t, "ci", ns, "pause", "ledger", "--reason", "first run").expectSuccess(t)
	as(t, "anna", ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
	t.Setenv("GITHUB_RUN_ID", "8")
	as(t, "ci", ns, "pause", "ledger", "--reason", "second run").expectSuccess(t)
	as(t, "ci", ns, "resume", "ledger").expectExit(t, 0, `still paused: "first run"`)
	as(t, "ci", ns, "resume", "ledger").expectExit(t, 0, `your credentials: ledger is paused: "first run"`, `still paused: "upgrade"`)
	as(t, "anna", ns, "resume", "ledger").expectExit(t, 0, "resumed")
	expectNoClaims(t, ns)
}
