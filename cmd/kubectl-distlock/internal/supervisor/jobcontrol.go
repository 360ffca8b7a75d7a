//go:build unix

package supervisor

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// A stopped process cannot renew its lease. The supervisor therefore stops only after all processes of
// the command have, and continues them only after the API server has confirmed the hold.
//
//	running ─stop signal─▶ stopping ─command stopped─▶ suspended ─SIGCONT─▶ confirming ─confirmed─▶ running
type phase int

const (
	running phase = iota
	stopping
	suspended
	confirming
)

const (
	// stopGrace is how long a process has to restore the terminal and stop itself, before it gets SIGSTOP.
	stopGrace = 250 * time.Millisecond
	// stopTimeout is how long a stop signal can take to have an effect.
	stopTimeout = time.Second
	// lateStopTime is how long after SIGCONT the parent of a step can still react to that step's stop.
	lateStopTime = 5 * time.Second
	// confirmInterval is the time between attempts to confirm the hold.
	confirmInterval = 250 * time.Millisecond
)

var errForeignProcess = errors.New("a process of the command belongs to another user and cannot be stopped")

// suspension is the job control state.
type suspension struct {
	phase phase
	since time.Time      // when the phase began
	by    syscall.Signal // that stops this process
	// byCommand is set if the terminal has stopped the command, and so has not signaled this process's group.
	byCommand bool

	parents   []processID // of the steps that were continued
	continued time.Time   // when that happened

	confirmed      <-chan struct{}
	stopConfirming context.CancelFunc
}

// enter starts a phase.
func (j *suspension) enter(next phase) {
	if j.stopConfirming != nil {
		j.stopConfirming()
	}
	j.phase = next
	j.since = time.Now()
	j.parents = nil
	j.confirmed = nil
	j.stopConfirming = nil
}

// frozen reports whether the command must stay stopped until the hold is confirmed.
func (j *suspension) frozen() bool { return j.phase == suspended || j.phase == confirming }

// expectedStops returns the processes that can still stop themselves because their step was stopped.
func (j *suspension) expectedStops() []processID {
	if time.Since(j.continued) >= lateStopTime {
		return nil
	}
	return j.parents
}

func isTerminalAccess(sig syscall.Signal) bool {
	return sig == syscall.SIGTTIN || sig == syscall.SIGTTOU
}

// canSuspend reports whether a shell could continue this process.
func canSuspend() bool { return !ignoresCtrlZ() && !groupIsOrphaned() }

// onStopSignal handles a stop signal that was sent to this process or its group.
func (s *Supervisor) onStopSignal(sig syscall.Signal) {
	switch {
	case s.terminal == nil && s.commandRuns() && handlesSignal(s.pid, sig): // a server's own signal, such as Sidekiq's TSTP
		s.signalCommand(sig)
	case isTerminalAccess(sig) && (s.takeTerminal() || s.terminal.isOurs()): // a pager in the pipeline needs it
		s.wantsTerminal = false
		_ = syscall.Kill(0, syscall.SIGCONT)
	case s.job.phase != stopping && s.job.phase != suspended && canSuspend():
		s.job.enter(stopping)
		s.job.by = sig
		s.job.byCommand = false
		s.signalGroup(syscall.SIGTSTP)
	}
}

// onCommandStopped handles a stop of the command. If the terminal is not involved, as with a debugger,
// renewal continues, and whoever has stopped the command must continue it.
func (s *Supervisor) onCommandStopped(sig syscall.Signal) {
	if s.job.phase != running || s.terminal == nil {
		return
	}
	if !isTerminalAccess(sig) && !s.hasTerminal() {
		return
	}
	isExpected := slices.ContainsFunc(s.job.expectedStops(), func(p processID) bool { return p.pid == s.pid })
	if sig == syscall.SIGSTOP && isExpected { // see undoLateStops
		return
	}
	if !isTerminalAccess(sig) {
		sig = syscall.SIGTSTP
	}
	s.wantsTerminal = true
	s.job.enter(stopping)
	s.job.by = sig
	s.job.byCommand = true
}

// onContinue handles SIGCONT.
func (s *Supervisor) onContinue() {
	switch s.job.phase {
	case running: // an enclosing supervisor can have stopped this process together with its command
		if s.mayContinue() {
			s.adoptSessions()
			s.continueOtherGroups()
		}
		s.wake()
	case stopping, suspended:
		s.confirm()
	case confirming:
	}
}

// advanceSuspension makes the transitions that no signal announces.
func (s *Supervisor) advanceSuspension() {
	switch elapsed := time.Since(s.job.since); s.job.phase {
	case stopping:
		if stopped, _ := groupsStopped([]int{s.pid}, false); stopped || elapsed >= s.timeToStop() {
			s.finishStopping(elapsed)
		}
	case suspended:
		if elapsed >= stopTimeout { // in case the kernel has discarded the signal
			s.confirm()
		}
	case running:
		s.undoLateStops()
	case confirming:
	}
}

// timeToStop returns how long the command has to stop itself. A nested supervisor needs stopGrace for its own command. If it
// got SIGSTOP meanwhile, it would stop itself only after it had been continued.
func (s *Supervisor) timeToStop() time.Duration {
	if hasSupervisor(s.pid) {
		return stopTimeout
	}
	return stopGrace
}

// finishStopping gives the command the terminal that it is waiting for, or suspends this process.
func (s *Supervisor) finishStopping(elapsed time.Duration) {
	needsTerminal := s.job.byCommand && isTerminalAccess(s.job.by)
	switch {
	case needsTerminal && (s.terminal.isOurs() || s.hasTerminal()):
		s.thaw()
	case canSuspend():
		s.suspend(elapsed)
	case !needsTerminal:
		s.confirm()
	default:
		s.job.enter(running)
		if s.shutdown.killAt.IsZero() {
			go s.Logf("the command needs the terminal, and no shell can move it to the foreground: terminating it")
			s.shutdown.killAfter(s.Grace)
			s.forward(syscall.SIGTERM)
		}
	}
}

// suspend stops this process once every process of the command is stopped.
func (s *Supervisor) suspend(elapsed time.Duration) {
	switch stopped, err := groupsStopped(s.freeze(), true); {
	case stopped:
		s.takeTerminal()
		s.job.enter(suspended)
		pid := os.Getpid()
		if s.job.byCommand {
			pid = 0
		}
		stopProcess(pid, s.job.by)
	case err != nil && elapsed >= stopTimeout:
		go s.Logf("not suspending, so that the lease is still renewed: %v", err)
		s.confirm()
	}
}

// confirm checks the hold in the background until it is confirmed or has ended.
func (s *Supervisor) confirm() {
	catch(s.stops, s.job.by)
	s.job.enter(confirming)
	ctx, cancel := context.WithCancel(context.Background())
	confirmed, reserve := make(chan struct{}), s.longest/termReserve
	s.job.confirmed = confirmed
	s.job.stopConfirming = cancel
	go func() {
		if awaitConfirmation(ctx, s.hold, reserve) {
			close(confirmed)
		}
	}()
}

// awaitConfirmation reports whether the command may continue: either the hold is stored and valid for
// longer than reserve, or it was revoked, which leaves the rest of the lease for stopping.
func awaitConfirmation(ctx context.Context, h Hold, reserve time.Duration) bool {
	for {
		switch err := h.Check(ctx); {
		case errors.Is(err, lockerr.ErrRevoked), err == nil && time.Until(h.ValidUntil()) > reserve:
			return true
		case errors.Is(err, lockerr.ErrLost):
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(confirmInterval):
		}
	}
}

// thaw continues the command, with the terminal if it had or needs it. A nested supervisor continues
// its own command, because it has its own hold to confirm.
func (s *Supervisor) thaw() {
	if !s.mayContinue() {
		s.job.enter(confirming)
		if s.shutdown.stage < clearing { // otherwise it is killed while stopped
			s.confirm()
		}
		return
	}
	s.job.enter(running)
	if s.wantsTerminal {
		s.terminal.give(s.pid)
	}
	s.continueOtherGroups()
	s.signalGroup(syscall.SIGCONT)
}

// continueOtherGroups continues the stopped groups and sessions. They precede the command's group, because su stops itself
// if it sees its child stopped. Unless the command is being stopped, the sessions are then no longer adopted.
func (s *Supervisor) continueOtherGroups() {
	groups := s.ownGroups()
	s.job.parents = s.parentsOfSteps(append(s.commandGroup(), groups...))
	s.job.continued = time.Now()
	for _, group := range groups {
		if mayHaveStoppedMember(group) {
			_ = syscall.Kill(-group, syscall.SIGCONT)
		}
	}
	if s.shutdown.stage == working && s.interrupted == 0 && !s.mayBeDying {
		s.spareSessions()
	}
}

// wake continues a command that another process has stopped, so that it can handle a signal.
func (s *Supervisor) wake() {
	if s.job.phase == running && s.mayContinue() {
		s.signalGroup(syscall.SIGCONT)
	}
}

// wakeIfStopped is wake, but spares a running command the SIGCONT.
func (s *Supervisor) wakeIfStopped() {
	if mayHaveStoppedMember(s.pid) {
		s.wake()
	}
}

func (s *Supervisor) mayContinue() bool {
	return s.untilEnd() > 0 && s.left() > s.longest/killReserve && (!s.job.frozen() || !errors.Is(context.Cause(s.hold.Context()), lockerr.ErrLost))
}
