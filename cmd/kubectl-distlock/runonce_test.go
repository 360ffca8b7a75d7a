//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Work that has succeeded does not run again.
func TestRunOnce_SucceededWorkIsSkipped(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	fixture.Must(t, testEnv.Client().Create(t.Context(), &v1alpha1.DistLock{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Remember: 5},
	}))
	startRun(t, ns, "exit 3", "--once", "schema-42").awaitExit(t, 3)
	if out := startRun(t, ns, "echo migrated", "--once", "schema-42").awaitExit(t, 0); !strings.Contains(out, "migrated") {
		t.Errorf("after a failure it prints %q", out)
	}
	if out := startRun(t, ns, "echo migrated", "--once", "schema-42").awaitExit(t, 0); strings.Contains(out, "migrated") {
		t.Error("it was done twice")
	}
	for _, flags := range [][]string{{"--once", ""}, {"--once", "a b"}, {"--once", "a", "--shared"}} {
		distlock(t, ns, slices.Concat([]string{"run", "ledger"}, flags, []string{"--", "true"})...).expectExit(t, cli.ExitUsage, "once")
	}
	distlock(t, newLedgerNamespace(t), "run", "ledger", "--once", "a", "--", "true").expectExit(t, cli.ExitUsage, "--once: a: DistLock", "spec.remember")
}
