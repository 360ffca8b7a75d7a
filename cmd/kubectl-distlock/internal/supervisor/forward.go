//go:build unix

package supervisor

import (
	"cmp"
	"os"
	"slices"
	"syscall"
)

// lastSignal is the greatest signal number of Linux. Package signal ignores those that a platform lacks.
const lastSignal = 64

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
	case syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT: // as from a terminal; an interactive command can survive them
		if s.recordInterruption(sig) {
			s.clearLeftovers()
		}
		s.signalGroup(sig)
		s.wakeIfStopped()
	default:
		s.signalCommand(sig)
	}
}

// recordInterruption reports whether a terminating signal ends the wait for the processes that have outlived the command.
func (s *Supervisor) recordInterruption(sig syscall.Signal) (endsWait bool) {
	s.pollCommand()
	if s.status == nil {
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
	if s.status == nil {
		_ = syscall.Kill(s.pid, sig)
	}
}

func (s *Supervisor) signalGroup(sig syscall.Signal) {
	if !s.groupGone {
		_ = syscall.Kill(-s.pid, sig)
	}
}

// signalOtherGroups signals the process groups that the command has created.
func (s *Supervisor) signalOtherGroups(sig syscall.Signal) {
	for _, group := range groupsCreatedBy(s.pid, s.mark) {
		_ = syscall.Kill(-group, sig)
	}
}
