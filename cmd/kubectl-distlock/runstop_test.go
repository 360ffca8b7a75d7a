//go:build linux

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A command that ignores a forwarded SIGTERM is killed after --grace.
func TestRun_GraceAfterForwardedSIGTERM(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	r := startRun(t, ns, ignoresSIGTERM, "--grace", "100ms")
	group := r.group(t)
	fixture.Must(t, r.Process.Signal(syscall.SIGTERM))
	untilLock(t, ns, "ledger", "released", untilNoHolders)
	expectNoProcesses(t, group, "after the release")
	r.awaitExit(t, cli.ExitSignal+int(syscall.SIGKILL))
}

// exitZeroOnSignalScript is a script that exits with code 0 when it is told to stop.
const exitZeroOnSignalScript = `trap 'exit 0' TERM INT HUP; echo ready; while :; do sleep 0.1; done`

func wantNotRecorded(t *testing.T, ns string) {
	t.Helper()
	if done := untilLock(t, ns, "ledger", "released", untilNoHolders).Status.Done; len(done) > 0 {
		t.Errorf("recorded %q", done)
	}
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
	r := startRun(t, ns, `sleep 600 & until grep -q sleep /proc/$!/comm; do :; done`, "--once", "schema-42", "--grace", "100ms")
	r.awaitExit(t, cli.ExitFailed)
	said := r.errs.String()
	for _, want := range []string{"stopping its remaining processes: sleep", "background processes (sleep) outlasted --grace 100ms: the success was not recorded"} {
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
