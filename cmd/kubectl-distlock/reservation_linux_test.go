package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// plainTerminal is the environment of a person's terminal, although the tests can run in a pipeline.
var plainTerminal = []string{"TERM=xterm", "GITHUB_ACTIONS=", "TZ=Asia/Kolkata"}

// On a terminal of 80 columns, every view of a hold leads with the person, and shows local time.
func TestTerminal_LeadsWithPerson(t *testing.T) {
	t.Parallel()
	zone, err := time.LoadLocation("Asia/Kolkata")
	if err != nil {
		t.Skipf("no time zone database: %v", err)
	}
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "acquire", "ledger", "--for", "48h", "--reason", "load test", "--claim", "x7k2pq9d").expectSuccess(t)
	untilLock(t, ns, "ledger", "shown with its end", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Attributions) == 1 && l.Status.Attributions[0].EndTime != nil
	})
	want := "anna, until " + lockclaim.HoldEnd(claimNamed(t, ns, "x7k2pq9d")).In(zone).Format("2006-01-02 15:04") + ", load test"
	cmd := pluginScript(t, ns, `read go; for verb in list describe timeline acquire; do echo "== $verb"; $plugin $verb ledger; done`)
	cmd.Env = append(cmd.Env, plainTerminal...)
	keyboard, screen := onTerminal(t, cmd)
	fixture.Must(t, unix.IoctlSetWinsize(int(keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	sendKeys(t, keyboard, "\n")
	for _, verb := range []string{"list", "describe", "timeline", "acquire"} {
		screen.until(t, "== "+verb)
		before := len(screen.seen)
		line := strings.TrimPrefix(screen.until(t, "anna"), eraseLine)
		if verb == "describe" { // the details follow the person's row
			screen.until(t, "+05:30")
			continue
		}
		if !strings.Contains(cli.Cut(line, 80), want) || verb != "acquire" && len(line) > 80 {
			t.Errorf("%s printed %q, want %q within 80 columns", verb, line, want)
		}
		if earlier := strings.Join(screen.seen[before:], "\n"); strings.Contains(earlier, "x7k2pq9d") {
			t.Errorf("%s printed the claim's name first:\n%s", verb, earlier)
		}
	}
}

// On a terminal, release asks before it ends another's hold.
func TestTerminal_ReleaseAsks(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "acquire", "ledger", "--claim", "annas").expectSuccess(t)
	keyboard, screen := onTerminal(t, pluginScript(t, ns, `for _ in 1 2; do $plugin release lockclaim/annas; echo "code $?"; done`))
	screen.until(t, "is held by anna")
	sendKeys(t, keyboard, "\n")
	screen.until(t, "code 1")
	claimNamed(t, ns, "annas")
	sendKeys(t, keyboard, "y\n")
	screen.until(t, "code 0")
	awaitFree(t, ns)
}

// On a terminal, resume asks before it ends another user's pause.
func TestTerminal_ResumeAsks(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
	keyboard, screen := onTerminal(t, pluginScript(t, ns, `for _ in 1 2; do $plugin resume ledger; echo "code $?"; done`))
	screen.until(t, `is paused: "upgrade"`)
	sendKeys(t, keyboard, "\n")
	screen.until(t, "code 1")
	distlock(t, ns, "acquire", "ledger", "--no-wait").expectExit(t, cli.ExitHeld, `"upgrade"`)
	sendKeys(t, keyboard, "y\n")
	screen.until(t, "code 0")
	awaitFree(t, ns)
}

// The command that revoke prints for a reservation can be pasted, and frees the lock.
func TestRevoke_PrintsCommandThatFreesReservation(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "acquire", "ledger", "--for", "1h").expectSuccess(t)
	_, command, _ := strings.Cut(distlock(t, ns, "revoke", "ledger", "anna").expectSuccess(t).err, "run: kubectl ")
	_, err := testEnv.Kubectl(t.Context(), strings.Fields(command)...)
	fixture.Must(t, err)
	awaitFree(t, ns)
}

func TestRun_UnderOwnReservation(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "acquire", "ledger", "--for", "9m", "--claim", "mine").expectSuccess(t)
	token := fmt.Sprintln(claimNamed(t, ns, "mine").Status.FencingToken)
	distlock(t, ns, "run", "ledger", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "you hold ledger yourself", "add --reentrant")
	distlock(t, ns, "run", "ledger", "--reentrant", "--", "printenv", v1alpha1.TokenEnv).expectExit(t, 0, token, "the reservation ends in")
	as(t, "bob", ns, "run", "ledger", "--reentrant", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld)
	r := startRun(t, ns, ignoresSIGTERM, "--reentrant")
	r.group(t)
	distlock(t, ns, "release", "ledger").expectSuccess(t)
	r.awaitExit(t, cli.ExitLost)
}

// The suggested extend names all locks of the reservation, because one of them does not select it.
func TestRun_UnderPartOfReservation(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "legal")
	distlock(t, ns, "acquire", "ledger,legal", "--for", "9m").expectSuccess(t)
	distlock(t, ns, "run", "ledger", "--reentrant", "--", "true").expectExit(t, 0, "extend ledger,legal --for 1h")
}

// Revoking one lock of a reservation stops a command that runs under another, and says so to the next one.
func TestRun_UnderPartOfRevokedReservation(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "legal")
	distlock(t, ns, "acquire", "ledger,legal", "--for", "1h").expectSuccess(t)
	r := startRun(t, ns, "echo 1; exec sleep 600", "--reentrant")
	r.until(t, "1")
	distlock(t, ns, "revoke", "legal").expectSuccess(t)
	r.awaitExit(t, cli.ExitLost)
	distlock(t, ns, "run", "ledger", "--reentrant", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "was revoked", "release ledger,legal")
	distlock(t, ns, "release", "ledger,legal").expectSuccess(t)
	distlock(t, ns, "run", "ledger", "--reentrant", "--", "true").expectSuccess(t)
}

// A command that ignores SIGTERM has ended before the reservation does, but not before an extension has passed.
func TestRun_StopsBeforeReservationEnds_Slow(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "acquire", "ledger", "--for", "25s", "--claim", "mine").expectSuccess(t)
	first := lockclaim.HoldEnd(claimNamed(t, ns, "mine"))
	r := startRun(t, ns, `trap '' TERM; while :; do date +%s%N; sleep 0.05; done`, "--reentrant")
	r.until(t, "1")
	distlock(t, ns, "extend", "ledger", "--for", "30s").expectSuccess(t)
	end := lockclaim.HoldEnd(claimNamed(t, ns, "mine"))
	r.awaitExit(t, cli.ExitLost)
	nanoseconds, err := strconv.ParseInt(r.seen[len(r.seen)-1], 10, 64)
	fixture.Must(t, err)
	if last := time.Unix(0, nanoseconds); last.After(end) || last.Before(first) {
		t.Errorf("the last write was at %v, want it between %v and %v", last, first, end)
	}
}

// Work that outlives the command finishes under the lock. If it has to be stopped, nothing is recorded.
func TestRunOnce_BackgroundProcess(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	stopped := startRun(t, ns, "sleep 3600 &", "--once", "backup", "--grace", "100ms")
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

// Stopping a background process is a failure, unless it is declared to be a helper.
func TestRun_StoppedBackgroundProcess(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	const leavesSleep = "mkfifo $0; (exec sleep 3600 3>$0) & : <$0; "
	run := func(script string, flags ...string) result {
		args := slices.Concat([]string{"run", "ledger"}, flags, []string{"--", "sh", "-c", script, filepath.Join(t.TempDir(), "started")})
		cmd := process(t, ns, args...)
		cmd.Stderr = nil
		return outcomeOfScript(cmd)
	}
	run(leavesSleep, "--grace=1s").expectExit(t, cli.ExitFailed, "(sleep)", "--stop-background")
	run(leavesSleep+"exit 3", "--grace=100ms").expectExit(t, 3)
	run(leavesSleep, "--grace=100ms", "--stop-background").expectSuccess(t)
	run("(sleep 0.3; echo uploaded) &", "--grace=1h").expectExit(t, 0, "uploaded")
	run("true", "--once=backup", "--stop-background").expectExit(t, cli.ExitUsage, "stop-background")
	awaitFree(t, ns)
}

// A signal ends the wait for background processes, and is no success.
func TestRun_InterruptedWhileAwaitingBackgroundProcess(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	r, messages := startWithMessages(t, process(t, ns, "run", "ledger", "--grace", "1h", "--", "sh", "-c", "sleep 3600 &"))
	messages.until(t, "background processes to finish")
	fixture.Must(t, r.Process.Signal(syscall.SIGINT))
	r.awaitExit(t, cli.ExitSignal+int(syscall.SIGINT))
	awaitFree(t, ns)
}

func TestRun_DefaultLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ofLock, want int32
		host, flag   string
	}{
		"outside a pod":   {want: 120, flag: "--lease=0s"},
		"in a pod":        {want: 15, flag: "--lease=0s", host: "127.0.0.1"},
		"set by the lock": {ofLock: 40, want: 40, flag: "--lease=0s"},
		"set by the flag": {ofLock: 40, want: 50, flag: "--lease=50s"},
	} {
		ns := testEnv.Namespace(t)
		lockIn(t, ns, "ledger", func(l *v1alpha1.DistLock) { l.Spec.LeaseDurationSeconds = c.ofLock })
		cmd := process(t, ns, "run", "ledger", c.flag, "--", "cat")
		cmd.Env = append(cmd.Env, "KUBERNETES_SERVICE_HOST="+c.host)
		r := start(t, cmd)
		if got := *untilHeld(t, ns).Status.Holders[0].LeaseDurationSeconds; got != c.want {
			t.Errorf("%s: the lease is %d seconds, want %d", name, got, c.want)
		}
		fixture.Must(t, r.stdin.Close())
		r.awaitExit(t, 0)
	}
}

// With several reserved slots, run --reentrant uses the one in DISTLOCK_CLAIM, and never guesses.
func TestRun_ReentrantSelectsSlot(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "preview", func(l *v1alpha1.DistLock) { l.Spec.Slots = []string{"one", "two", "three"} })
	distlock(t, ns, "acquire", "preview").expectSuccess(t)
	second := distlock(t, ns, "acquire", "preview", "--claim", "second").expectSuccess(t).out
	deploy := func(exports string) result {
		cmd := process(t, ns, "run", "preview", "--reentrant", "--", "printenv", v1alpha1.SlotEnv)
		cmd.Env = append(cmd.Env, strings.Fields(strings.ReplaceAll(exports, "export ", ""))...)
		out, _ := cmd.Output() // the result has the exit code
		return result{string(out), fmt.Sprint(cmd.Stderr), cmd.ProcessState.ExitCode()}
	}
	deploy(second).expectExit(t, 0, "two\n")
	onlyClaim, _, _ := strings.Cut(second, "\n")
	deploy("").expectExit(t, cli.ExitUsage, "you have 2 holds", onlyClaim)
	deploy(onlyClaim).expectExit(t, 0, "two\n")

	distlock(t, ns, "release", "lockclaim/second").expectSuccess(t)
	untilLock(t, ns, "preview", "with one holder", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	deploy(second).expectExit(t, cli.ExitLost, "another slot")
	deploy("").expectExit(t, 0, "one\n")
}

// A script whose reservation has ended cannot use, extend or release that of its next run. A reservation of another
// lock does not keep it from using its own.
func TestReservation_SuccessorIsNotSelected(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "db")
	ended := func(locks string) string {
		exports := distlock(t, ns, "acquire", locks, "--claim", "ledger").expectSuccess(t).out
		distlock(t, ns, "release", "lockclaim/ledger").expectSuccess(t)
		return exports
	}
	late, lateWithBoth, lateElsewhere := ended("ledger"), ended("ledger,db"), ended("db")
	onlyClaim, _, _ := strings.Cut(late, "\n")
	successor := distlock(t, ns, "acquire", "ledger", "--claim", "ledger").expectSuccess(t).out
	script := func(exports, command string) result {
		cmd := pluginScript(t, ns, exports+"\n$plugin "+command)
		cmd.Env = append(cmd.Env, plainTerminal...)
		out, _ := cmd.CombinedOutput() // the result has the exit code
		return result{out: string(out), code: cmd.ProcessState.ExitCode()}
	}
	const deploy = "run ledger --reentrant --no-wait -- true"
	for _, command := range []string{deploy, "extend ledger --for 1h", "release ledger"} {
		for _, exports := range []string{late, lateWithBoth, onlyClaim} {
			script(exports, command).expectExit(t, cli.ExitLost, "later")
		}
		script(late, "run db -- $plugin "+command).expectExit(t, cli.ExitLost, "later")
	}
	script(successor, deploy).expectSuccess(t)
	script(successor, "run db -- $plugin "+deploy).expectSuccess(t)
	script(lateElsewhere, deploy).expectSuccess(t)
	otherClaim, _, _ := strings.Cut(distlock(t, ns, "acquire", "db").expectSuccess(t).out, "\n")
	script(otherClaim, deploy).expectSuccess(t)
	script(otherClaim, "release db").expectSuccess(t)
	script(successor, "release ledger").expectSuccess(t)
	awaitFree(t, ns)
}

// list uses the width of its terminal, and describe shows a reservation once, with its person and slot in one row.
func TestTerminal_PoolLayout(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "preview", func(l *v1alpha1.DistLock) { l.Spec.Slots = []string{"one", "two"} })
	as(t, "anna", ns, "acquire", "preview", "--for", "2h", "--reason", "demo", "--claim", "annas").expectSuccess(t)
	cmd := pluginScript(t, ns, `read go; $plugin list; $plugin describe preview`)
	cmd.Env = append(cmd.Env, plainTerminal...)
	keyboard, screen := onTerminal(t, cmd)
	fixture.Must(t, unix.IoctlSetWinsize(int(keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 120}))
	sendKeys(t, keyboard, "\n")
	if header := screen.until(t, "NAME"); !strings.Contains(header, "EXPIRES") || !strings.Contains(header, "PERMITS") {
		t.Fatalf("list has the columns %s", header)
	}
	if line := screen.until(t, "anna"); len(strings.TrimSpace(line)) > 120 {
		t.Errorf("list is too wide: %s", line)
	}
	screen.until(t, "anna", "Shared (one)")
	screen.until(t, "Events:")
	if all := strings.Join(screen.seen, "\n"); strings.Count(all, "LockClaim/annas") != 1 {
		t.Errorf("describe repeats the reservation:\n%s", all)
	}
}
