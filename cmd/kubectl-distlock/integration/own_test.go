package integration

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// as runs a command line with another user's credentials.
func as(t *testing.T, user, ns string, args ...string) result {
	t.Helper()
	return distlock(t, ns, append([]string{"--as", user, "--as-group", "system:masters"}, args...)...)
}

// reserve acquires locks as a person does at a terminal.
func reserve(t *testing.T, ns, locks, claim string, flags ...string) {
	t.Helper()
	distlock(t, ns, append([]string{"acquire", locks, "--claim", claim}, flags...)...).expectSuccess(t)
	markOnTerminal(t, ns, claim)
}

func markOnTerminal(t *testing.T, ns, claim string) {
	t.Helper()
	patch := client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/on-terminal": "true"}}}`))
	fixture.Must(t, admin.Patch(t.Context(), claimNamed(t, ns, claim), patch))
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

func TestPerKey_ReserveByKey(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "env", "--per-key", "--remember", "5").expectSuccess(t)
	distlock(t, ns, "describe", "env").expectExit(t, 0, "keeps 5 records")
	distlock(t, ns, "acquire", "env", "--key", "PR-42", "--for", "1h", "--claim", "mine").expectSuccess(t)
	distlock(t, ns, "list").expectExit(t, 0, `"PR-42"`)
	distlock(t, ns, "extend", "env", "--key", "PR-42", "--for", "2h").expectSuccess(t)
	distlock(t, ns, "release", "env", "--key", "PR-42").expectExit(t, cli.ExitUsage, "release lockclaim/mine")
	distlock(t, ns, "release", "lockclaim/mine").expectSuccess(t)
	expectNoClaims(t, ns)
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
	distlock(t, ns, "run", "ledger", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "kubectl distlock release lockclaim/mine")
	// The advice follows the controller's response, so any --wait could end first.
	_, messages := startWithMessages(t, process(t, ns, "acquire", "ledger"))
	messages.until(t, "kubectl distlock release lockclaim/mine")
}
