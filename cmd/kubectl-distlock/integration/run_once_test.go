//go:build linux

package integration

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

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
	distlock(t, ns, "run", "ledger", "--once", "sum@1799190000", "--", "true").expectExit(t, cli.ExitUsage, "--once", "must be 1 to 100 letters")
	distlock(t, newLedgerNamespace(t), "run", "ledger", "--once", "a", "--", "true").expectExit(t, cli.ExitUsage, "--once: a: DistLock", "spec.remember")
}

// A Boolean names no new work, but the record that a stored request has left under that name can still be awaited and forgotten.
func TestRunOnce_BooleanName(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	l := untilLock(t, ns, "ledger", "free", isFree)
	fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"status": {"done": ["true"]}}`))))
	for _, flag := range []string{"--once=true", "--once=No"} {
		distlock(t, ns, "run", "ledger", flag, "--", "true").expectExit(t, cli.ExitUsage, "--once", "is not a switch")
	}
	distlock(t, ns, "run", "ledger", "--once=true-up", "--", "echo", "ran").expectExit(t, 0, "ran")
	distlock(t, ns, "wait", "ledger", "--done=true").expectSuccess(t)
	distlock(t, ns, "forget", "ledger", "true").expectSuccess(t)
	untilLock(t, ns, "ledger", "without the record", func(l *v1alpha1.DistLock) bool { return !slices.Contains(l.Status.Done, "true") })
}

// Work that outlives the command finishes under the lock. If it has to be stopped, nothing is recorded.
func TestRunOnce_BackgroundProcess(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	stopped := startRun(t, ns, unfinishedUpload, "--once", "backup", "--grace", "100ms")
	stopped.awaitExit(t, cli.ExitFailed)
	if !strings.Contains(stopped.errs.String(), "stopped background processes") {
		t.Errorf("reported %q", stopped.errs)
	}
	wantNotRecorded(t, ns)
	r, messages := startWithMessages(t, process(t, ns, "run", "ledger", "--once", "backup", "--grace", "1h", "--", "sh", "-c", "exec 3<&0; (cat <&3; echo compressed) &"))
	messages.until(t, "waiting up to 1h0m0s for its background processes")
	untilHeld(t, ns)
	fixture.Must(t, r.stdin.Close())
	if out := r.awaitExit(t, 0); out != "compressed" {
		t.Errorf("printed %q", out)
	}
	untilLock(t, ns, "ledger", "recorded", func(l *v1alpha1.DistLock) bool { return len(l.Status.Done) == 1 })
}

// A command that exits with code 0 after it was told to stop is not recorded, and run reports that.
func TestRunOnce_InterruptedCommandExitsWithZero(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, 0} {
		r, code := startRun(t, ns, exitZeroOnSignalScript, "--once", "schema-42"), cli.ExitFailed
		r.until(t, "ready")
		if sig == 0 {
			distlock(t, ns, "revoke", "ledger").expectSuccess(t)
			code = cli.ExitLost
		} else {
			fixture.Must(t, r.Process.Signal(sig))
		}
		r.awaitExit(t, code)
		if !strings.Contains(r.errs.String(), "was interrupted: the success was not recorded") {
			t.Errorf("%v: reported %q", sig, r.errs)
		}
		wantNotRecorded(t, ns)
	}
}

// A background process that outlasts --grace is no interruption. run names it when it stops it, and again in the error.
func TestRunOnce_BackgroundProcessOutlastsGrace(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	r := startRun(t, ns, `tail -f /dev/null & until grep -q tail /proc/$!/comm; do :; done`, "--once", "schema-42", "--grace", "100ms")
	r.awaitExit(t, cli.ExitFailed)
	said := r.errs.String()
	for _, want := range []string{"stopping its remaining processes: tail", "background processes (tail) outlasted --grace 100ms: the success was not recorded"} {
		if !strings.Contains(said, want) || strings.Contains(said, "interrupted") {
			t.Errorf("reported %q, want %q and no interruption", said, want)
		}
	}
	wantNotRecorded(t, ns)
}

// Ctrl-C counts as an interruption, although the terminal sends it.
func TestRunOnce_CtrlC(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	keyboard, screen := onTerminal(t, process(t, ns, "run", "ledger", "--once", "schema-42", "--", "sh", "-c", exitZeroOnSignalScript))
	screen.until(t, "ready")
	sendKeys(t, keyboard, "\x03")
	wantNotRecorded(t, ns)
	screen.until(t, "was not recorded")
}

// exitZeroOnSignalScript is a script that exits with code 0 when it is told to stop.
const exitZeroOnSignalScript = `trap 'exit 0' TERM INT HUP; echo ready; while :; do sleep 0.1; done`

func wantNotRecorded(t *testing.T, ns string) {
	t.Helper()
	if done := untilLock(t, ns, "ledger", "released", untilNoHolders).Status.Done; len(done) > 0 {
		t.Errorf("recorded %q", done)
	}
}
