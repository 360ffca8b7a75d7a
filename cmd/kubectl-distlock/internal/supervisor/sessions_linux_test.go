package supervisor

import (
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// inOwnSession is a prefix for a command. It is not a shell, starts that command in a new session, and waits for it.
const inOwnSession = "setsid --fork --wait "

// sleeper is a shell command that prints its PID, closes its output, and keeps running.
const sleeper = `sh -c 'echo $$; exec sleep 600 >&-'`

// nextProcess is nextPID for the leader of a session.
func (r *supervised) nextProcess() processInfo {
	r.t.Helper()
	p := r.nextPID()
	if !p.leadsSession() {
		r.t.Fatalf("%q does not lead a session", p.pid)
	}
	return p
}

// nextPID reads the PID that a sleeper prints. The process is killed when the test ends.
func (r *supervised) nextPID() processInfo {
	r.t.Helper()
	if !r.output.Scan() {
		r.t.Fatalf("no PID was printed: %v", r.output.Err())
	}
	p := readProcess(r.output.Text())
	if !p.canExecute() {
		r.t.Fatalf("%q is not a running process", r.output.Text())
	}
	r.t.Cleanup(func() {
		if p.id().exists() {
			p.signal(syscall.SIGKILL)
		}
	})
	return p
}

// expectRunning waits for the end of Run, and checks whether a process has outlived it.
func (r *supervised) expectRunning(p processInfo, want bool) {
	r.t.Helper()
	<-r.ended
	if got := readProcess(p.pid).canExecute(); got != want {
		r.t.Errorf("the process in its own session is running: %t, want %t", got, want)
	}
}

// A revocation stops a session only if its leader's parent is running, and is not a shell.
func TestSessions_StepOrDaemon(t *testing.T) {
	t.Setenv("server", inOwnSession+sleeper)
	for name, c := range map[string]struct {
		script   string
		survives bool
	}{
		"step of the command":       {script: "exec " + inOwnSession + sleeper},
		"step of a child":           {script: inOwnSession + sleeper + "; true"},
		"step of a step":            {script: inOwnSession + inOwnSession + sleeper + "; true"},
		"step in another group":     {script: "timeout 1h " + inOwnSession + sleeper + "; true"},
		"daemon of a script":        {script: "setsid " + sleeper + " & read go", survives: true},
		"worker of such a daemon":   {script: `setsid sh -c "exec $server" & read go`, survives: true},
		"daemon without its parent": {script: `pid=$(setsid -f ` + sleeper + `); echo $pid; exec sleep 600`, survives: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, c.script)
			p := r.nextProcess()
			r.hold.end(lockerr.ErrRevoked)
			r.expectRunning(p, c.survives)
		})
	}
}

// The sessions of a command that has ended by itself survive, even if their parents are stopped as background processes.
func TestSessions_CommandEndsByItself(t *testing.T) {
	t.Parallel()
	r := supervise(t, &Supervisor{}, inOwnSession+sleeper+" & read go")
	p := r.nextProcess()
	r.finish()
	r.expectRunning(p, true)
}

// SIGHUP stops a session only if it ends the command.
func TestSessions_CommandSurvivesSignal(t *testing.T) {
	const traps = "trap 'interrupted=1; echo handled' HUP; trap 'interrupted=1; echo noted' USR1; " // the second shows that SIGHUP is done
	for name, c := range map[string]struct {
		exit     string
		survives bool
	}{
		"reloads and succeeds":  {exit: "exit 0", survives: true},
		"cleans up and fails":   {exit: "exit 1"},
		"is killed by a signal": {exit: "kill -KILL $$"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, traps+inOwnSession+sleeper+" & "+awaitInput+"; "+c.exit)
			p := r.nextProcess()
			r.signals <- syscall.SIGHUP
			r.until("handled")
			r.signals <- syscall.SIGUSR1
			r.until("noted")
			<-time.After(reloadTime)
			r.finish()
			r.expectRunning(p, c.survives)
		})
	}
}

// An unhandled signal that ends the command also stops its step.
func TestSessions_UnhandledSignalEndsCommand(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, "exec "+inOwnSession+sleeper)
			p := r.nextProcess()
			r.signals <- sig
			r.expectRunning(p, false)
		})
	}
}

// timeout(1) sends SIGCONT after its signal. That must not make the step a daemon again.
func TestSessions_UnhandledSignalBeforeSIGCONT(t *testing.T) {
	t.Parallel()
	r := supervise(t, &Supervisor{Grace: timeout}, "echo $$; exec "+inOwnSession+sleeper)
	r.output.Scan()
	command := readProcess(r.output.Text())
	p := r.nextProcess()
	command.signal(syscall.SIGSTOP) // so that it always exits after SIGCONT
	fixture.Until(t, "the command is stopped", func() bool { return isStopped(command.pid) })
	r.signals <- syscall.SIGALRM
	r.signals <- syscall.SIGCONT
	r.expectRunning(p, false)
}

// A command that exits with code 0 counts as stopped unless it has outlasted the signal by that signal's time.
func TestWasStopped_ExitAfterSignal(t *testing.T) {
	const grace = 30 * time.Second
	for name, c := range map[string]struct {
		signals []syscall.Signal
		after   time.Duration
		want    bool
	}{
		"no signal":                  {},
		"soon after SIGHUP":          {signals: []syscall.Signal{syscall.SIGHUP}, after: reloadTime / 2, want: true},
		"after a reload":             {signals: []syscall.Signal{syscall.SIGHUP}, after: 2 * reloadTime},
		"after a cleanup for SIGINT": {signals: []syscall.Signal{syscall.SIGINT, syscall.SIGHUP}, after: grace / 2, want: true},
		"long after SIGQUIT":         {signals: []syscall.Signal{syscall.SIGQUIT}, after: 2 * grace},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			s := &Supervisor{Grace: grace, status: new(syscall.WaitStatus)}
			for _, sig := range c.signals {
				s.interrupted = sig
				s.awaitSurvival(sig)
			}
			<-time.After(c.after)
			if got := s.wasStopped(); got != c.want {
				t.Errorf("%s: got %t, want %t", name, got, c.want)
			}
		})
	}
}

// A step gets one SIGTERM, and the time to finish, when its parent has exited. After a loss, it does not wait for that.
func TestSessions_StepGetsSIGTERM(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		why    error
	}{
		"parent exits":                        {script: "exec " + inOwnSession + reporter, why: lockerr.ErrRevoked},
		"parent exits while the command runs": {script: "trap : TERM; exec 4>&1; output=$(exec " + inOwnSession + reporter + " 5>&1 >&4)", why: lockerr.ErrRevoked},
		"lost hold":                           {script: "exec env --ignore-signal=TERM " + inOwnSession + "env --default-signal=TERM " + reporter, why: lockerr.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, c.script)
			r.until("ready")
			r.hold.end(c.why)
			r.until("got TERM")
			r.finish()
			r.expect(c.why, "ready", "got TERM")
		})
	}
}

// A step that starts during the grace period is killed, even if the command has exited before it.
func TestSessions_StepStartsDuringGracePeriod(t *testing.T) {
	t.Parallel()
	r := supervise(t, &Supervisor{Grace: 3 * time.Second}, `(trap '' TERM; echo ready; read go <&3; `+inOwnSession+sleeper+`); true`)
	r.until("ready")
	r.hold.end(lockerr.ErrRevoked)
	r.finish()
	r.expectRunning(r.nextProcess(), false)
}

// A nested supervisor stops its own command with one SIGTERM, whichever of the two has a step with its own session.
func TestSessions_NestedSupervisor(t *testing.T) {
	self, err := os.Executable()
	fixture.Must(t, err)
	t.Setenv("inner", "exec 3<&0; "+reporter+"; true")
	nested := "env " + asSupervisorEnv + "=1 '" + self + "' "
	for name, script := range map[string]string{
		"session below it": nested + inOwnSession + `sh -c "$inner"; true`,
		"session above it": inOwnSession + "env -u " + markEnv + " " + nested + `sh -c "$inner"; true`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, script)
			r.until("ready")
			r.signals <- syscall.SIGTERM
			r.until("got TERM")
			r.finish()
			r.expect(nil, "ready", "got TERM")
		})
	}
}

// A scan can read a process before it starts its session, and that process's worker after it has started a further one.
func TestSessions_ScanPrecedesSession(t *testing.T) {
	t.Setenv("server", "timeout 1h setsid "+sleeper)
	for name, c := range map[string]struct {
		script           string
		isOrphan, isStep bool
	}{
		"daemon": {script: `setsid sh -c "exec $server" & read go`},
		"orphan": {script: `setsid -f sh -c "exec $server"; read go`, isOrphan: true},
		"step":   {script: inOwnSession + `sh -c "exec $server" & read go`, isStep: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, "echo $$; "+c.script)
			r.output.Scan()
			command := readProcess(r.output.Text())
			worker := r.nextProcess()
			server := readProcess(worker.parent)
			all := processes()
			scannedEarly := &all[slices.IndexFunc(all, server.is)]
			scannedEarly.group = command.group
			scannedEarly.session = command.session
			if c.isOrphan { // setsid can still be exiting
				scannedEarly.parent = "1"
			}

			s := &Supervisor{child: &child{pid: command.group, mark: newMark()}}
			s.adoptSessionsAmong(all)

			var want []int
			if c.isStep {
				want = []int{server.session, worker.session}
			}
			if got := s.sessions.ids(); !slices.Equal(got, want) {
				t.Errorf("adopted the sessions %v, want %v", got, want)
			}
		})
	}
}

// The ID of a session can be reused once it is empty. The new session is not the command's.
func TestSessions_ReusedIDIsForgotten(t *testing.T) {
	const id = 4711
	member := func(pid int, started string) processInfo {
		return processInfo{pid: strconv.Itoa(pid), state: "S", group: id, session: id, started: started}
	}
	for name, c := range map[string]struct {
		all  []processInfo
		kept int
	}{
		"leader is running":     {all: []processInfo{member(id, "1")}, kept: 1},
		"only a member remains": {all: []processInfo{member(id+1, "2")}, kept: 1},
		"empty":                 {},
		"leader is another one": {all: []processInfo{member(id, "2")}},
	} {
		a := sessions{adopted: []session{{leader: processID{pid: id, started: "1"}}}}
		a.update(c.all)
		if len(a.adopted) != c.kept {
			t.Errorf("%s: kept %d sessions, want %d", name, len(a.adopted), c.kept)
		}
	}
}
