package supervisor

import (
	"bufio"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// localHold is renewed until the test sets its end.
type localHold struct {
	ctx  context.Context
	end  context.CancelCauseFunc
	last atomic.Pointer[time.Time]
}

func (h *localHold) Context() context.Context { return h.ctx }

func (h *localHold) Check(context.Context) error { return nil }

func (h *localHold) ValidUntil() time.Time {
	if last := h.last.Load(); last != nil {
		return *last
	}
	return time.Now().Add(timeout)
}

// supervised is a shell script under a Supervisor in this process.
type supervised struct {
	t       *testing.T
	hold    *localHold
	signals chan os.Signal
	input   *os.File // descriptor 3 of the script
	output  *bufio.Scanner
	printed []string
	logged  chan string // the format of each message
	ended   chan error
}

// reporter is a shell command that reports each SIGTERM. It exits after a line of input, or at its end.
const reporter = `sh -c 'trap "echo got TERM; interrupted=1" TERM; echo ready; ` + awaitInput + `'`

// awaitInput reads a line, and repeats that if a trap has set the variable interrupted.
const awaitInput = `until read go <&3 || [ -z "$interrupted" ]; do interrupted=; done`

func supervise(t *testing.T, s *Supervisor, script string) *supervised {
	t.Helper()
	stdin, input, err := os.Pipe()
	fixture.Must(t, err)
	output, stdout, err := os.Pipe()
	fixture.Must(t, err)
	fixture.Must(t, output.SetReadDeadline(time.Now().Add(timeout/2)))
	r := &supervised{t: t, hold: &localHold{}, signals: make(chan os.Signal), input: input, output: bufio.NewScanner(output), ended: make(chan error, 1)}
	r.hold.ctx, r.hold.end = context.WithCancelCause(context.WithoutCancel(t.Context()))
	s.Signals = r.signals
	r.logged = make(chan string, 16)
	s.Logf = func(format string, _ ...any) { r.logged <- format }
	go func() {
		defer close(r.ended)
		_, err := s.Run(r.hold, Command{Path: "/bin/sh", Args: []string{"sh", "-c", "exec 3<&0; " + script}, Env: os.Environ(), Stdin: stdin, Stdout: stdout})
		r.ended <- errors.Join(err, stdin.Close(), stdout.Close())
	}()
	t.Cleanup(func() {
		r.hold.end(lockerr.ErrLost)
		<-r.ended
		fixture.Must(t, errors.Join(input.Close(), output.Close()))
	})
	return r
}

func (r *supervised) until(line string) {
	r.t.Helper()
	for r.output.Scan() {
		r.printed = append(r.printed, r.output.Text())
		if r.output.Text() == line {
			return
		}
	}
	r.t.Fatalf("printed %q, but not %q: %v", r.printed, line, r.output.Err())
}

// finish gives the Supervisor the time for a wrong signal, and then lets the reporter exit.
func (r *supervised) finish() {
	r.t.Helper()
	<-time.After(2 * leftoverPoll)
	_, err := r.input.WriteString("\n")
	fixture.Must(r.t, err)
}

// expect waits for the end, and checks all output and the error of Run.
func (r *supervised) expect(failure error, lines ...string) {
	r.t.Helper()
	for r.output.Scan() {
		r.printed = append(r.printed, r.output.Text())
	}
	fixture.Must(r.t, r.output.Err())
	if err := <-r.ended; !errors.Is(err, failure) || !slices.Equal(r.printed, lines) {
		r.t.Errorf("printed %q and returned %v, want %q and %v", r.printed, err, lines, failure)
	}
}

// A process gets one SIGTERM, whatever reasons to stop coincide, and however often its parents exit.
func TestTerminate_OneSignalForSeveralReasons(t *testing.T) {
	for _, order := range []string{"signal, revocation", "revocation, signal"} {
		t.Run(order, func(t *testing.T) {
			r := supervise(t, &Supervisor{Grace: timeout}, "("+reporter+"; true); true")
			r.until("ready")
			for i, reason := range strings.Split(order, ", ") {
				if reason == "signal" {
					r.signals <- syscall.SIGTERM
				} else {
					r.hold.end(lockerr.ErrRevoked)
				}
				if i == 0 {
					r.until("got TERM")
				}
			}
			r.finish()
			r.expect(lockerr.ErrRevoked, "ready", "got TERM")
		})
	}
}

// After a loss, the next holder can be running. So a worker gets SIGTERM at once, although its parent would stop it.
func TestTerminate_LostHoldSignalsEveryProcess(t *testing.T) {
	const parent = "exec env --ignore-signal=TERM xargs -a /dev/null env --default-signal=TERM "
	r := supervise(t, &Supervisor{Grace: timeout}, parent+reporter)
	r.until("ready")
	r.hold.end(lockerr.ErrLost)
	r.expect(lockerr.ErrLost, "ready", "got TERM")
}

// A process whose parent dies gets SIGTERM, also while the command is waiting for its output.
func TestTerminate_OrphanOfLivingCommand(t *testing.T) {
	r := supervise(t, &Supervisor{Grace: timeout}, `trap 'echo trap' TERM; exec 4>&1; output=$(exec xargs -a /dev/null `+reporter+` 5>&1 >&4)`)
	r.until("ready")
	r.signals <- syscall.SIGTERM
	r.until("got TERM")
	r.finish()
	r.expect(nil, "ready", "got TERM", "trap")
}

// While the command lives, neither the work of its trap nor another process group is signaled.
func TestTerminate_SparedWhileCommandLives(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		want   []string
	}{
		"command of a trap":     {script: `cleanup() { ` + reporter + `; exit; }; trap cleanup TERM; echo started; read go`, want: []string{"started", "ready"}},
		"orphan of a trap":      {script: `cleanup() { (` + reporter + ` &) | cat; exit; }; trap cleanup TERM; echo started; read go`, want: []string{"started", "ready"}},
		"another process group": {script: `trap : TERM; timeout 1h sh -c 'echo started; exec "$@"' sh ` + reporter, want: []string{"started", "ready"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := supervise(t, &Supervisor{Grace: timeout}, c.script)
			r.until("started")
			if name == "another process group" {
				r.until("ready")
				r.signals <- syscall.SIGTERM
			} else {
				r.signals <- syscall.SIGTERM
				r.until("ready")
			}
			r.finish()
			r.expect(nil, c.want...)
		})
	}
}

// A shell forks children without a pause, until its trap runs. As with a signal to the group, only a child that it was
// about to fork can miss SIGTERM.
func TestTerminate_ChildrenForkedDuringScan(t *testing.T) {
	const script = `trap 'echo trap; read go <&3' TERM; for ((i = 0; i < 2000; i++)); do [ $i != 5 ] || echo started; sleep 3600 >&- & done`
	t.Setenv("inner", script)
	r := supervise(t, &Supervisor{Grace: timeout}, `echo $$; exec bash -c "$inner"`)
	r.until("started")
	r.signals <- syscall.SIGTERM
	r.until("trap")
	const tolerated = 2 // the other one can lose the signal before it has reset the trap
	fixture.Until(t, "the children have exited", func() bool {
		children := slices.DeleteFunc(processes(), func(p processInfo) bool { return p.parent != r.printed[0] || !p.mayRun() })
		return len(children) <= tolerated
	})
}

// A background shell is not stopped while the command can exit, because the kernel would then send SIGHUP to the group. A
// paused shell would get SIGCONT, so its absence shows that on every kernel.
func TestTerminate_BackgroundShellGetsNoSIGHUP(t *testing.T) {
	t.Setenv("helper", `for sig in HUP CONT TERM; do trap "echo got $sig; interrupted=1" $sig; done; exec 5>&-; `+awaitInput)
	r := supervise(t, &Supervisor{Grace: timeout}, `exec 4>&1; started=$(sh -c "$helper" 5>&1 >&4 &); exec xargs -a /dev/null sh -c 'echo ready; exec sleep 600'`)
	r.until("ready")
	r.signals <- syscall.SIGTERM
	r.until("got TERM")
	r.finish()
	r.expect(nil, "ready", "got TERM")
}

// As PID 1, a shell's children get the image's stop signal too, because the shell does not pass it on.
func TestForward_StopSignalForShellAsPID1(t *testing.T) {
	underInit = true
	t.Cleanup(func() { underInit = false })
	r := supervise(t, &Supervisor{Grace: timeout}, `trap : HUP; sh -c 'trap "echo got HUP; exit" HUP; echo ready; read go'; true`)
	r.until("ready")
	r.signals <- syscall.SIGHUP
	r.expect(nil, "ready", "got HUP")
}

// Only the nested supervisor signals the orphans of its own command.
func TestTerminate_NestedSupervisor(t *testing.T) {
	self, err := os.Executable()
	fixture.Must(t, err)
	t.Setenv("inner", "exec 3<&0; "+reporter+"; true")
	r := supervise(t, &Supervisor{Grace: timeout}, asSupervisorEnv+"=1 '"+self+`' sh -c "$inner"; true`)
	r.until("ready")
	r.signals <- syscall.SIGTERM
	r.until("got TERM")
	r.finish()
	r.expect(nil, "ready", "got TERM")
}

// A script dies at SIGTERM. Its child has Grace to stop, unless the kubelet has a limit of its own.
func TestGrace_ChildOfTerminatedScript(t *testing.T) {
	for name, c := range map[string]struct {
		underInit, limitsForwarded bool
		then                       func(*localHold)
		failure                    error
		survives                   bool
	}{
		"not PID 1":          {},
		"PID 1":              {underInit: true, survives: true},
		"PID 1 with grace":   {underInit: true, limitsForwarded: true},
		"PID 1, revoked":     {underInit: true, then: func(h *localHold) { h.end(lockerr.ErrRevoked) }, failure: lockerr.ErrRevoked},
		"PID 1, lost":        {underInit: true, then: func(h *localHold) { h.end(lockerr.ErrLost) }, failure: lockerr.ErrLost},
		"PID 1, not renewed": {underInit: true, then: func(h *localHold) { h.last.Store(new(time.Now().Add(timeout / killReserve))) }},
	} {
		t.Run(name, func(t *testing.T) {
			underInit = c.underInit
			t.Cleanup(func() { underInit = false })
			const grace = leftoverPoll
			r := supervise(t, &Supervisor{Grace: grace, LimitsForwarded: c.limitsForwarded}, `(trap '' TERM; echo ready; read go <&3; echo finished); true`)
			r.until("ready")
			r.signals <- syscall.SIGTERM
			if !c.limitsForwarded { // otherwise SIGKILL can come first
				<-r.logged // that the command has exited
			}
			if c.then != nil {
				c.then(r.hold)
			}
			if !c.survives {
				r.expect(c.failure, "ready")
				return
			}
			r.finish()
			r.expect(nil, "ready", "finished")
		})
	}
}

// A process that cannot be identified counts as a shell, so that its children get the signal.
func TestMayBeShell_Names(t *testing.T) {
	for names, want := range map[string]bool{
		"": true, "dash sh": true, "bash deploy": true, "busybox sh": true, "-bash": true, "ksh93": true, ".zsh-wrapped": true, "bash-static": true,
		"busybox xargs": false, "python3.11 python3": false, "ssh": false, "sshd": false, "shellcheck": false, "dashboard": false, "deploy.sh": false,
	} {
		if got := mayBeShell(strings.Fields(names)); got != want {
			t.Errorf("%q: got %t, want %t", names, got, want)
		}
	}
}
