//go:build linux

package integration

import (
	"os"
	"os/user"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each holder is shown with a readable name.
func TestHolderName_Readable(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger", withCapacity(2))
	self, err := user.Current()
	fixture.Must(t, err)
	host, err := os.Hostname()
	fixture.Must(t, err)
	name := self.Username + "@" + host
	one, two := startRun(t, ns, printGroup+"read go"), startRun(t, ns, printGroup+"read go")
	one.group(t)
	two.group(t)
	if rows := splitWords(distlock(t, ns, "list", "ledger").expectSuccess(t).out); rows[1][2] != name {
		t.Errorf("the holder is %q, want %q", rows[1][2], name)
	}
	l := untilLock(t, ns, "ledger", "held by two", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 2 })
	for _, arguments := range [][]string{{"revoke", "ledger"}, {"revoke", "ledger", name}} {
		distlock(t, ns, arguments...).expectExit(t, cli.ExitUsage, "OWNER", l.Status.Holders[0].Owner, l.Status.Holders[1].Owner)
	}
	fixture.Must(t, one.stdin.Close())
	one.awaitExit(t, 1)
	untilHeld(t, ns)
	distlock(t, ns, "revoke", "ledger", name).expectExit(t, 0, "revoked the hold of "+name)
	two.awaitExit(t, cli.ExitLost)
	awaitFree(t, ns)
}

// A pod that had to wait is shown as the pod, and revoke accepts that name as well as the claim's.
func TestHolderName_PodBehindClaim(t *testing.T) {
	t.Parallel()
	const unique = "-0123456789ab-01234567-89ab-cdef-0123-456789abcdef"
	const leader = "ledger--by-worker-0" + unique
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger")
	leased := func(c *v1alpha1.LockClaim) { c.Spec.LeaseDurationSeconds = new(int32(3600)) }
	claimOn(t, ns, leader, "ledger", leased)
	untilHeld(t, ns)
	claimOn(t, ns, "ledger--by-worker-1"+unique, "ledger", leased)
	distlock(t, ns, "list").expectExit(t, 0, "Pod/worker-0")
	distlock(t, ns, "describe", "ledger").expectExit(t, 0, "Pod/worker-0", "Pod/worker-1")
	for _, name := range []string{"Pod/worker-0", "LockClaim/" + leader, leader} {
		distlock(t, ns, "revoke", "ledger", name).expectExit(t, 0, "Pod/worker-0 is told to stop", "when it releases its hold")
	}
}
