package supervisor

import (
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// setLaunchers defines shell commands in the environment.
func setLaunchers(t *testing.T) {
	// Like pg_ctl, the launcher is no shell, starts $daemon in a new session, and exits later: after a line of input.
	t.Setenv("launcher", `setsid sh -c "exec $daemon" & exec sed -n q <&3`)
	// Like PostgreSQL, the daemon has a worker in a further session. It passes on SIGTERM.
	t.Setenv("daemon", "timeout 1h setsid "+sleeper)
	t.Setenv("backup", withTrap(`sh -c "$launcher"`))
}

// withTrap returns a script that waits for SIGTERM, and then runs a cleanup.
func withTrap(cleanup string) string {
	return "cleanup() { " + cleanup + "; exit; }; trap cleanup TERM; echo ready; read go <&3"
}

// A daemon survives if its launcher has started after SIGTERM and has finished, wherever the trap is.
func TestLaunchers_TrapStartsDaemon(t *testing.T) {
	setLaunchers(t)
	for name, c := range map[string]struct {
		script string
		why    error // nil for SIGTERM
	}{
		"trap of the command":         {script: `eval "$backup"`},
		"revocation":                  {script: `eval "$backup"`, why: lockerr.ErrRevoked},
		"script outlives the command": {script: `sh -c "$backup"; true`},
		"script below a program":      {script: `exec timeout --foreground 1h sh -c "$backup"`},
		"script in a step":            {script: inOwnSession + `sh -c "$backup"; true`},
		"launcher in a step":          {script: withTrap(inOwnSession + `sh -c 'sh -c "$launcher"; true'`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, c.script)
			r.until("ready")
			if c.why == nil {
				r.signals <- syscall.SIGTERM
			} else {
				r.hold.end(c.why)
			}
			worker := r.nextProcess()
			r.finish()
			r.expectRunning(worker, true)
		})
	}
}

// A signal decides only about the launchers that are still running.
func TestLaunchers_NextSignal(t *testing.T) {
	setLaunchers(t)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			r := supervise(t, &Supervisor{Grace: timeout}, withTrap(`trap - TERM; sh -c "$launcher"; sh -c "$launcher"`))
			r.until("ready")
			r.signals <- syscall.SIGTERM
			finished := r.nextProcess()
			r.finish()
			interrupted := r.nextProcess()
			r.signals <- sig
			r.expectRunning(finished, true)
			r.expectRunning(interrupted, false)
		})
	}
}

// A launcher that has survived a signal has not finished when it exits, even if it has started its session only afterwards.
func TestLaunchers_SessionStartsAfterNextSignal(t *testing.T) {
	setLaunchers(t)
	t.Setenv("stubborn", `trap 'eval "$launcher"' HUP; echo waiting; read go <&3`)
	r := supervise(t, &Supervisor{Grace: timeout}, withTrap(`trap : HUP; sh -c "$stubborn"`))
	r.until("ready")
	r.signals <- syscall.SIGTERM
	r.until("waiting")
	r.signals <- syscall.SIGHUP
	worker := r.nextProcess()
	r.finish()
	r.expectRunning(worker, false)
}

// The step of a running launcher stays adopted when another launcher finishes. It stops once its launcher, which the
// command leaves behind, gets SIGTERM.
func TestLaunchers_AnotherIsStillRunning(t *testing.T) {
	setLaunchers(t)
	r := supervise(t, &Supervisor{Grace: timeout}, withTrap(inOwnSession+sleeper+` & read go <&3; sh -c "$launcher"`))
	r.until("ready")
	r.signals <- syscall.SIGTERM
	step := r.nextProcess()
	r.finish()
	worker := r.nextProcess()
	r.finish()
	r.expectRunning(step, false)
	r.expectRunning(worker, true)
}

// A process gets its SIGTERM late if its parent exits late. That signal does not affect the launcher of a trap.
func TestLaunchers_OrphanOfInterruptedStep(t *testing.T) {
	setLaunchers(t)
	t.Setenv("step", `trap '' TERM; env --default-signal=TERM `+sleeper+` & exec sleep 600`)
	r := supervise(t, &Supervisor{Grace: timeout}, `sh -c "$step" & read go <&3; eval "$backup"`)
	orphan := r.nextPID()
	r.finish()
	r.until("ready")
	r.signals <- syscall.SIGTERM
	worker := r.nextProcess()
	readProcess(orphan.parent).signal(syscall.SIGKILL)
	fixture.Until(t, "the orphan has had its SIGTERM", func() bool { return hasExited(orphan.pid) })
	r.finish()
	r.expectRunning(worker, true)
}

// A trap leaves a program behind, which passes on its SIGTERM to a launcher. That launcher has not finished.
func TestLaunchers_SignalThroughParent(t *testing.T) {
	t.Parallel()
	r := supervise(t, &Supervisor{Grace: timeout}, withTrap(`timeout --foreground 1h `+inOwnSession+sleeper+` & read go <&3`))
	r.until("ready")
	r.signals <- syscall.SIGTERM
	step := r.nextProcess()
	r.finish()
	r.expectRunning(step, false)
}

// An orphan in a daemon's session gets no signal while the launcher is running, even after the command has exited.
func TestLaunchers_DaemonForksAgain(t *testing.T) {
	setLaunchers(t)
	t.Setenv("daemon", `sh -c '(timeout 1h setsid sh -c "$worker" &); exec sleep 600 >&-'`)
	t.Setenv("worker", "exec "+sleeper)
	r := supervise(t, &Supervisor{Grace: timeout}, `sh -c "$backup"; true`)
	r.until("ready")
	r.signals <- syscall.SIGTERM
	worker := r.nextProcess()
	session := readProcess(worker.parent).session
	t.Cleanup(func() { signalGroups(groupsInSessions(processes(), session), syscall.SIGKILL) })
	r.finish()
	r.expectRunning(worker, true)
}
