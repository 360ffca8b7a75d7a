//go:build unix

package supervisor

import (
	"cmp"
	"os"
	"slices"
	"syscall"
	"time"
)

// lastSignal is the greatest signal number of Linux. Package signal ignores those that a platform lacks.
const lastSignal = 64

// reloadTime is how long a command must keep running after SIGHUP to have survived it.
const reloadTime = time.Second

// ForwardedSignals returns the signals that Supervisor.Signals should deliver. The Supervisor catches the stop signals
// itself.
func ForwardedSignals() (all []os.Signal) {
	stops := []syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		if !isOwnSignal(sig) && !slices.Contains(stops, sig) {
			all = append(all, sig)
		}
	}
	return all
}

// isOwnSignal reports whether the kernel or the Go runtime sends a signal to this process in normal operation.
func isOwnSignal(sig syscall.Signal) bool {
	return sig == syscall.SIGCHLD || sig == syscall.SIGURG || sig == syscall.SIGPIPE
}

// forward passes on a signal that this process has received.
func (s *Supervisor) forward(sig syscall.Signal) {
	switch sig {
	case syscall.SIGCONT:
		s.onContinue()
	case syscall.SIGTERM:
		endsWait := s.recordInterruption(sig)
		s.forwardSIGTERM()
		if endsWait {
			s.clearLeftovers()
		}
	case syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT:
		s.forwardInterruption(sig)
	default:
		if s.canEndCommand(sig) {
			s.mayBeDying = true
			s.adoptSessions()
		}
		s.signalCommand(sig)
	}
}

// canEndCommand reports whether a signal would end the command without running any of its code.
func (s *Supervisor) canEndCommand(sig syscall.Signal) bool {
	isIgnoredByDefault := sig == syscall.SIGWINCH
	return s.commandRuns() && !isIgnoredByDefault && !handlesSignal(s.pid, sig)
}

// forwardInterruption passes on SIGINT, SIGHUP or SIGQUIT, which the command can survive. They go to the whole process group,
// as from a terminal. But an image can name one of them as its stop signal, and a server then needs its workers as it does
// after SIGTERM.
func (s *Supervisor) forwardInterruption(sig syscall.Signal) {
	if s.recordInterruption(sig) {
		s.clearLeftovers()
	}
	s.adoptSessions()
	mayBeStopSignal := underInit && s.terminal == nil && s.commandRuns()
	if mayBeStopSignal && !s.commandMayBeShell() {
		s.sessions.exposeAll(sig)
		s.terminateProcess(s.pid, sig)
	} else {
		s.terminateGroups(s.commandGroup(), sig)
	}
	s.wakeIfStopped()
	s.awaitSurvival(sig)
}

// awaitSurvival notes how long the command must keep running to have survived a signal. SIGHUP often asks for a reload. The
// others usually ask for a shutdown, which can take as long as the grace period.
func (s *Supervisor) awaitSurvival(sig syscall.Signal) {
	wait := reloadTime
	if sig != syscall.SIGHUP {
		wait = max(wait, s.Grace)
	}
	if at := time.Now().Add(wait); at.After(s.survivesAt) {
		s.survivesAt = at
	}
}

// wasStopped reports whether the command, which has just exited, did so because of a signal or the end of its hold.
// Nothing shows whether a command has survived SIGINT, SIGHUP or SIGQUIT. It counts as stopped unless it has gone on
// working, and has then succeeded.
func (s *Supervisor) wasStopped() bool {
	if s.shutdown.stage != working || s.status.Signaled() {
		return true
	}
	survived := time.Now().After(s.survivesAt) && s.status.ExitStatus() == 0
	return s.interrupted != 0 && !survived
}

// recordInterruption reports whether a terminating signal ends the wait for the processes that have outlived the command.
func (s *Supervisor) recordInterruption(sig syscall.Signal) (endsWait bool) {
	s.pollCommand()
	if s.commandRuns() {
		s.interrupted = cmp.Or(s.interrupted, sig)
		return false
	}
	endsWait = s.shutdown.stage < clearing && s.leftOver()
	if endsWait {
		s.leftovers.interrupted = sig
	}
	return endsWait
}

func (s *Supervisor) signalCommand(sig syscall.Signal) {
	if s.commandRuns() {
		_ = syscall.Kill(s.pid, sig)
	}
}

func (s *Supervisor) signalGroup(sig syscall.Signal) { signalGroups(s.commandGroup(), sig) }

func signalGroups(groups []int, sig syscall.Signal) {
	for _, group := range groups {
		_ = syscall.Kill(-group, sig)
	}
}

// commandGroup returns the command's process group, or none once its ID can be reused.
func (s *Supervisor) commandGroup() []int {
	if s.groupGone {
		return nil
	}
	return []int{s.pid}
}

// freeze sends SIGSTOP to all processes of the command, and returns their groups. It looks for sessions only once the
// command's group is stopped, so that no step can start unseen.
func (s *Supervisor) freeze() []int {
	s.signalGroup(syscall.SIGSTOP)
	s.adoptSessions()
	groups := append(s.commandGroup(), s.otherGroups()...)
	signalGroups(groups, syscall.SIGSTOP)
	return groups
}
