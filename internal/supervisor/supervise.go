//go:build unix

package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// The command must stop before the hold ends. It receives SIGTERM when a fifth of the hold's longest
// validity remains, and SIGKILL at a twentieth.
const (
	termReserve = 5
	killReserve = 20
)

// Polling intervals for the clocks, and for processes that are being stopped.
const (
	slowPoll = time.Second
	fastPoll = 20 * time.Millisecond
)

// ErrStart means that the command could not be executed.
var ErrStart = errors.New("cannot be started")

var (
	errNotRenewed = errors.New("the lease could not be renewed in time")
	errLeftOver   = errors.New("the command has exited and left processes running")
)

// Hold is the hold that a command runs under.
type Hold interface {
	Context() context.Context
	ValidUntil() time.Time
}

// Supervisor runs one command, and cannot be reused.
type Supervisor struct {
	// Signals delivers the signals to forward.
	Signals <-chan os.Signal
	// Grace is the maximum time between SIGTERM and SIGKILL.
	Grace time.Duration
	// Logf reports why the command is being stopped. It may block.
	Logf func(format string, args ...any)

	*child
	hold     Hold
	terminal *terminal

	deadline  time.Time           // the hold's last ValidUntil before any loss
	longest   time.Duration       // the longest validity observed
	why       error               // non-nil while the group is being stopped
	killAt    time.Time           // when the grace period ends
	killed    bool                // SIGKILL has been sent
	groupGone bool                // the group is empty, so its ID can be reused
	status    *syscall.WaitStatus // set once the command has exited
	resumeAt  time.Time           // when to continue a suspended command if this process was not suspended
}

// Run starts a command, waits until all its processes have exited, and returns its exit code as a shell
// would. An error is either ErrStart or the reason why the hold ended.
func (s *Supervisor) Run(h Hold, cmd Command) (code int, err error) {
	s.hold, s.terminal = h, openTerminal()
	if h.Context().Err() != nil || s.left() <= 0 {
		return 0, fmt.Errorf("the command was not started: %w", s.whyLost())
	}
	if s.child, err = cmd.start(s.terminal); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.longest = s.left()
	s.followCommand()
	hadTerminal := s.terminal.take(s.pid)
	s.flushOutput()
	if s.why == nil && s.left() <= 0 || errors.Is(s.why, errLeftOver) && h.Context().Err() != nil {
		s.why = s.whyLost()
	}
	if s.why != nil && !errors.Is(s.why, errLeftOver) {
		return 0, fmt.Errorf("the command was stopped: %w", s.why)
	}
	if hadTerminal {
		s.terminal.ctrlC = s.status.Signaled() && s.status.Signal() == syscall.SIGINT
	}
	return exitCodeOf(*s.status), nil
}

// PropagateCtrlC interrupts this process and its calling script if Ctrl-C ended the command, because
// the terminal signaled only the command. Call it after the lock is released.
func (s *Supervisor) PropagateCtrlC() {
	if s.terminal != nil && s.terminal.ctrlC {
		signal.Reset(syscall.SIGINT)
		_ = syscall.Kill(0, syscall.SIGINT)
	}
}

func (s *Supervisor) whyLost() error { return cmp.Or(context.Cause(s.hold.Context()), lockerr.ErrLost) }

// left returns how long the command may run if no renewal succeeds. If the hold is removed before its
// lease ends, the earlier deadline stays, so that stop can allow a brief grace period.
func (s *Supervisor) left() time.Duration {
	until := s.hold.ValidUntil()
	if !errors.Is(context.Cause(s.hold.Context()), lockerr.ErrLost) {
		s.deadline = until
	}
	return min(time.Until(s.deadline), time.Until(until)+s.longest/termReserve)
}

// followCommand handles events until the command and all its processes have exited.
func (s *Supervisor) followCommand() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	over := s.hold.Context().Done()
	for {
		select {
		case sig := <-s.Signals:
			s.forward(sig.(syscall.Signal))
		case e := <-s.events:
			s.handle(e)
		case <-over:
			over = nil
			s.stop(s.whyLost())
		case <-timer.C:
		}
		s.enforceDeadlines()
		if s.status != nil && !s.leftOver() {
			return
		}
		timer.Reset(s.untilDue())
	}
}

// forward sends terminating signals to the whole group, as a terminal does, and others to the command.
func (s *Supervisor) forward(sig syscall.Signal) {
	switch sig {
	case syscall.SIGCONT:
		s.resume()
	case syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH:
		if s.status == nil {
			_ = syscall.Kill(s.pid, sig)
		}
	default:
		s.signalGroup(sig)
	}
}

// handle records a state change. If the terminal has suspended the command, it suspends this process
// too, so that the shell regains the terminal.
func (s *Supervisor) handle(e childEvent) {
	if e.ended != nil {
		s.status = e.ended
		if s.why != nil {
			s.signalOtherGroups(syscall.SIGTERM)
		}
		return
	}
	if s.terminal.suspend(s.pid, e.stopped) {
		s.resumeAt = time.Now().Add(fastPoll * 5) // in case the kernel does not suspend this process
	}
}

// resume continues a suspended command, unless the hold has ended in the meantime.
func (s *Supervisor) resume() {
	s.resumeAt = time.Time{}
	if s.left() <= s.longest/killReserve {
		return // it is killed while suspended
	}
	s.terminal.give(s.pid)
	s.signalGroup(syscall.SIGCONT)
}

// stop sends SIGTERM. The end of the hold replaces errLeftOver as the reason, but never extends the
// grace period.
func (s *Supervisor) stop(why error) {
	if s.why != nil && !errors.Is(s.why, errLeftOver) {
		return
	}
	grace := s.Grace
	if errors.Is(why, lockerr.ErrLost) {
		grace = min(grace, s.longest/killReserve) // another holder might have started
	}
	s.why = why
	go s.Logf("%v: stopping the process group of the command", why) // standard error can block
	if at := time.Now().Add(grace); s.killAt.IsZero() || at.Before(s.killAt) {
		s.killAt = at
	}
	s.signalGroup(syscall.SIGTERM)
	if s.status != nil { // a running command stops its own children
		s.signalOtherGroups(syscall.SIGTERM)
	}
	if s.left() > s.longest/killReserve {
		s.signalGroup(syscall.SIGCONT) // a suspended process cannot handle SIGTERM
	}
}

func (s *Supervisor) enforceDeadlines() {
	left := s.left()
	s.longest = max(s.longest, left)
	switch {
	case s.why == nil && left <= s.longest/termReserve:
		s.stop(errNotRenewed)
	case s.why == nil && s.status != nil && s.leftOver():
		s.stop(errLeftOver)
	}
	if s.why != nil && (s.killed || left <= s.longest/killReserve || !time.Now().Before(s.killAt)) {
		s.killed = true // repeated, because new groups can appear
		s.signalGroup(syscall.SIGKILL)
		s.signalOtherGroups(syscall.SIGKILL)
	}
	if !s.resumeAt.IsZero() && !time.Now().Before(s.resumeAt) {
		s.resume()
	}
}

// untilDue returns the time until the next deadline or poll.
func (s *Supervisor) untilDue() time.Duration {
	next := slowPoll
	if s.status != nil || s.killed || !s.resumeAt.IsZero() {
		next = fastPoll
	}
	if s.why != nil && !s.killed {
		next = min(next, time.Until(s.killAt), s.left()-s.longest/killReserve)
	} else if s.why == nil {
		next = min(next, s.left()-s.longest/termReserve)
	}
	return max(next, time.Millisecond)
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

// leftOver reports whether any of the command's processes might still be running.
func (s *Supervisor) leftOver() bool {
	s.groupGone = s.groupGone || !GroupRuns(s.pid)
	return !s.groupGone || len(groupsCreatedBy(s.pid, s.mark)) > 0
}
