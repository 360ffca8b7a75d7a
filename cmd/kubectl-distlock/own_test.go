package main

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// as runs a command line with another user's credentials.
func as(t *testing.T, user, ns string, args ...string) result {
	t.Helper()
	return distlock(t, ns, append([]string{"--as", user, "--as-group", "system:masters"}, args...)...)
}

// inWorkflow makes the following commands run in a job of a GitHub workflow run.
func inWorkflow(t *testing.T, job string) {
	t.Helper()
	for name, value := range map[string]string{
		"GITHUB_ACTIONS": "true", "GITHUB_TRIGGERING_ACTOR": "release-bot", "GITHUB_SERVER_URL": "https://github.example.com",
		"GITHUB_REPOSITORY": "acme/shop", "GITHUB_RUN_ID": "7", "GITHUB_JOB": job,
	} {
		t.Setenv(name, value)
	}
}

// A hold is found after the host name has changed, but not by someone else with the same credentials and login.
func TestOwnHold_OtherHost(t *testing.T) {
	ns := newLedgerNamespace(t)
	home := t.TempDir()
	t.Setenv("GITHUB_ACTIONS", "")
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("HOME", home)
	distlock(t, ns, "acquire", "ledger", "--for", "1h", "--claim", "mine").expectSuccess(t)
	claim := claimNamed(t, ns, "mine")
	patch := client.MergeFrom(claim.DeepCopy())
	claim.Annotations[v1alpha1.DeclaredUserAnnotation] += ".office-wifi"
	fixture.Must(t, admin.Patch(t.Context(), claim, patch))
	distlock(t, ns, "extend", "ledger", "--for", "2h").expectSuccess(t)
	colleague := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", colleague)
	t.Setenv("HOME", colleague)
	distlock(t, ns, "release", "ledger").expectExit(t, cli.ExitUsage, "you do not hold it", "release lockclaim/mine -n "+ns)
}

// A revocation does not end a reservation, so the error names the claim even if that holds other locks too.
func TestRelease_PartOfAnothersReservation(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "reports")
	as(t, "anna", ns, "acquire", "ledger,reports", "--for", "1h", "--claim", "annas").expectSuccess(t)
	distlock(t, ns, "release", "ledger").expectExit(t, cli.ExitUsage, "ledger,reports", "release lockclaim/annas")
	distlock(t, ns, "extend", "ledger", "--for", "2h").expectExit(t, cli.ExitLost, "extend lockclaim/annas")
	claimNamed(t, ns, "annas")
}

func TestRelease_Typo(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	printed := distlock(t, ns, "acquire", "ledger", "--claim", "mine", "-o", "name").expectSuccess(t).out
	distlock(t, ns, "release", "ledgr").expectExit(t, cli.ExitNoLock, "Did you mean ledger?")
	distlock(t, ns, "release", "lockclaim/mein").expectExit(t, cli.ExitLost, "the name or namespace is wrong")
	for range 2 { // what acquire has printed is idempotent
		distlock(t, ns, "release", strings.TrimSpace(printed)).expectSuccess(t)
	}
	expectNoClaims(t, ns)
}

func TestRelease_WithdrawsWaitingRequest(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "acquire", "ledger", "--claim", "annas").expectSuccess(t)
	waiter := make(chan result)
	go func() { waiter <- distlock(t, ns, "acquire", "ledger") }()
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	distlock(t, ns, "release", "ledger").expectExit(t, 0, "withdrew")
	(<-waiter).expectExit(t, cli.ExitLost)
	claimNamed(t, ns, "annas")
}

// A job can release the hold of another job of its run only with DISTLOCK_CLAIM, and then names that job.
func TestRelease_SiblingJob(t *testing.T) {
	ns := newLedgerNamespace(t)
	inWorkflow(t, "deploy")
	printed := distlock(t, ns, "acquire", "ledger", "--link", ticketURL).expectSuccess(t).out
	for _, job := range []string{"deploy", "cleanup"} { // jobs run concurrently, and those of a matrix have one name
		t.Setenv("GITHUB_JOB", job)
		distlock(t, ns, "run", "ledger", "--reentrant", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld)
	}
	distlock(t, ns, "release", "ledger").expectExit(t, cli.ExitUsage, "another job", `job "deploy"`)
	export, _, _ := strings.Cut(printed, "\n")
	t.Setenv(claimEnv, strings.TrimPrefix(export, "export "+claimEnv+"="))
	distlock(t, ns, "release", "ledger").expectExit(t, 0, `job "deploy"`)
	expectNoClaims(t, ns)
}

func TestCompletion_OnlyOwnLocks(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "legal")
	as(t, "anna", ns, "acquire", "ledger").expectSuccess(t)
	as(t, "bob", ns, "acquire", "legal").expectSuccess(t)
	if out := as(t, "bob", ns, "__complete", "release", "le").out; !strings.HasPrefix(out, "legal\n:") {
		t.Errorf("completes to %q", out)
	}
}

func TestPerKey_ReserveByKey(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "env", "--per-key", "--remember", "5").expectSuccess(t)
	distlock(t, ns, "describe", "env").expectExit(t, 0, "keeps 5 records")
	distlock(t, ns, "acquire", "env", "--key", "PR-42", "--for", "1h").expectSuccess(t)
	distlock(t, ns, "list").expectExit(t, 0, `"PR-42"`)
	distlock(t, ns, "extend", "env", "--key", "PR-42", "--for", "2h").expectSuccess(t)
	distlock(t, ns, "release", "env", "--key", "PR-42").expectSuccess(t)
	expectNoClaims(t, ns)
}

// The role for applications can give its hold an end time.
func TestExtend_AddsEndTime(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	holder := holderRoleFlags(t, ns)
	distlock(t, ns, "acquire", "ledger", "--claim", "mine", "--as", holder).expectSuccess(t)
	distlock(t, ns, "extend", "ledger", "--for", "2h", "--as", holder).expectSuccess(t)
	fixture.Await(t, admin, claimNamed(t, ns, "mine"), "limited", func(c *v1alpha1.LockClaim) bool { return time.Until(lockclaim.HoldEnd(c)) > time.Hour })
	distlock(t, ns, "extend", "ledger", "--for", "1h", "--as", holder).expectExit(t, 0, "unchanged")
}

// Text that only describes a hold never fails an acquisition.
func TestAttribution_UnusableText(t *testing.T) {
	ns := newLedgerNamespace(t)
	inWorkflow(t, "\xff\u0085"+strings.Repeat("j", 5000))
	for _, text := range []string{strings.Repeat("é", 10_000), "\xff\x7f\u0085\ufffe\x1b[2J\n", "https://user:secret@example.com", "https://example.com/" + strings.Repeat("x", 400)} {
		for _, name := range []string{"GITHUB_TRIGGERING_ACTOR", "GITHUB_WORKFLOW", "GITHUB_SERVER_URL"} {
			t.Setenv(name, text)
		}
		distlock(t, ns, "acquire", "ledger", "-o", "yaml").expectSuccess(t)
		distlock(t, ns, "release", "ledger").expectSuccess(t)
		distlock(t, ns, "acquire", "ledger", "-o", "yaml", "--reason", text, "--link", text).expectExit(t, 0, "warning: --link: ignored")
		distlock(t, ns, "release", "ledger").expectSuccess(t)
		distlock(t, ns, "run", "ledger", "--reason", text, "--link", text, "--", "true").expectSuccess(t)
	}
}

// The jobs of a matrix have one name, but only the job that acquired a lock releases it by the lock's name.
func TestRelease_Matrix(t *testing.T) {
	ns := newLedgerNamespace(t)
	inWorkflow(t, "deploy")
	t.Setenv("RUNNER_TRACKING_ID", "github_1")
	distlock(t, ns, "acquire", "ledger", "--reason", "eu-west").expectSuccess(t)
	t.Setenv("RUNNER_TRACKING_ID", "github_2")
	distlock(t, ns, "release", "ledger").expectExit(t, cli.ExitUsage, "another job", "eu-west")
	t.Setenv("RUNNER_TRACKING_ID", "github_1")
	distlock(t, ns, "release", "ledger").expectExit(t, 0, `job "deploy"`, "eu-west")
	expectNoClaims(t, ns)
}

func TestRelease_PausedLock(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "pause", "ledger", "--reason", "maintenance").expectSuccess(t)
	distlock(t, ns, "release", "ledger").expectExit(t, cli.ExitUsage, "kubectl distlock resume ledger")
}

// A revoked hold can be neither extended nor shared, so a request that waits behind it is told to release it.
func TestOwnHold_Revoked(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "acquire", "ledger", "--claim", "mine").expectSuccess(t)
	distlock(t, ns, "revoke", "ledger").expectSuccess(t)
	fixture.Await(t, admin, claimNamed(t, ns, "mine"), "revoked", func(c *v1alpha1.LockClaim) bool {
		return meta.IsStatusConditionFalse(c.Status.Conditions, v1alpha1.GrantedCondition)
	})
	distlock(t, ns, "run", "ledger", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "kubectl distlock release ledger")
	distlock(t, ns, "acquire", "ledger", "--wait", "3s").expectExit(t, cli.ExitTimedOut, "kubectl distlock release ledger")
}
