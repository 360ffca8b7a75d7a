package main

import (
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func claimNamed(t *testing.T, ns, name string) *v1alpha1.LockClaim {
	t.Helper()
	c := &v1alpha1.LockClaim{ObjectMeta: metaName(ns, name)}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(c), c))
	return c
}

// The time counts from the grant, however long the wait was.
func TestAcquire_ForCountsFromGrant(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	distlock(t, ns, "acquire", "ledger", "--for", "5s", "--claim", "first").ok(t)
	first := protocol.HoldEnd(claimNamed(t, ns, "first"))
	distlock(t, ns, "acquire", "ledger", "--for", "1h", "--claim", "second").ok(t)
	second := claimNamed(t, ns, "second")
	if end := protocol.HoldEnd(second); first.IsZero() || end.Before(first.Add(time.Hour)) || protocol.RenewalPeriod(second) != 0 {
		t.Errorf("the holds end at %v and %v, and the second has the annotations %v", first, end, second.Annotations)
	}
	untilEvent(t, ns, "ledger", "LeaseExpired", "LockClaim first reached its end time")
}

func TestExtend_NeverShortens(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	distlock(t, ns, "acquire", "ledger", "--for", "1h", "--claim", "mine").ok(t)
	for _, step := range []struct {
		by   string
		want time.Duration
	}{{"1m", time.Hour}, {"3h", 3 * time.Hour}} {
		distlock(t, ns, "extend", "ledger", "--for", step.by).ends(t, 0, "held until 20")
		if left := time.Until(protocol.HoldEnd(claimNamed(t, ns, "mine"))); left < step.want-waitTimeout || left > step.want+2*time.Second {
			t.Errorf("after --for %s, %s are left", step.by, left)
		}
	}
}

func TestExtend_Rejections(t *testing.T) {
	t.Parallel()
	ns := ledger(t)
	unlimited := acquire(t, ns, "ledger", "unlimited")
	distlock(t, ns, "extend", unlimited).ends(t, cli.ExitUsage, "--for: missing")
	distlock(t, ns, "extend", unlimited, "--for", "1s").ends(t, cli.ExitUsage, "from 5s to 30d")
	distlock(t, ns, "extend", unlimited, "--for", "1h").ends(t, cli.ExitUsage, "has no end time")
	distlock(t, ns, "release", "ledger").ok(t)
	distlock(t, ns, "extend", unlimited, "--for", "1h").ends(t, cli.ExitLost, "the hold has ended")
	distlock(t, ns, "acquire", "ledger", "--for", "1h").ok(t)
	distlock(t, ns, "revoke", "ledger").ok(t)
	distlock(t, ns, "extend", "ledger", "--for", "1h").ends(t, cli.ExitLost, "was revoked")
}

// By a lock's name, a release finds only the caller's hold, although others have the same credentials.
func TestRelease_ByLockName(t *testing.T) {
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger", withCapacity(3))
	t.Setenv("GITHUB_ACTIONS", "")
	t.Setenv("GITLAB_CI", "true")
	t.Setenv("GITLAB_USER_LOGIN", "anna")
	t.Setenv("CI_PIPELINE_URL", "https://gitlab.example.com/p/1")
	acquire(t, ns, "ledger", "first")
	t.Setenv("CI_PIPELINE_URL", "https://gitlab.example.com/p/2")
	distlock(t, ns, "release", "ledger").ends(t, cli.ExitUsage, "have not acquired", "LockClaim/first", "kubectl distlock revoke ledger")
	acquire(t, ns, "ledger", "second")
	third := acquire(t, ns, "ledger", "third")
	distlock(t, ns, "release", "ledger").ends(t, cli.ExitUsage, "you have 2 holds", "second, third")
	distlock(t, ns, "release", third).ok(t)
	distlock(t, ns, "release", "distlock/ledger").ok(t)
	untilLock(t, ns, "ledger", "held by the first alone", func(l *v1alpha1.DistLock) bool { return heldBy("first")(l) && len(l.Status.Holders) == 1 })
	distlock(t, ns, "release", "LockClaim/second").ends(t, 0, "nothing to release") // as list prints it
}
