//go:build unix

package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"runtime"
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

// maxOverlap limits the grace period after a loss, when another holder might have started.
const maxOverlap = time.Second

// Errors of Run.
var (
	// ErrStart means that the command could not be executed.
	ErrStart = errors.New("cannot be started")
	// ErrNotRenewed means that the hold's validity was about to run out.
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	// ErrEndTime means that Supervisor.End was near or had passed.
	ErrEndTime = errors.New("the reservation is ending")
)

var errLeftOver = errors.New("the command has exited and left processes running")

// Hold is the hold that a command runs under.
type Hold interface {
	Context() context.Context
	ValidUntil() time.Time
	Check(ctx context.Context) error
}

// Supervisor runs one command, and cannot be reused.
type Supervisor struct {
	// Signals delivers the signals to forward.
	Signals <-chan os.Signal
	// Grace is the maximum time between SIGTERM and SIGKILL. Processes that outlive the command also get this long
	// to finish before SIGTERM.
	Grace time.Duration
	// LimitsForwarded applies Grace to a forwarded SIGTERM too. Otherwise its sender decides when to kill.
	LimitsForwarded bool
	// Logf reports why the command is being stopped. It may block.
	Logf func(format string, args ...any)
	// ObserveKeyboard keeps the terminal's foreground until the command needs it, so that
	// Result.Interrupted includes Ctrl-C until then.
	ObserveKeyboard bool
	// UntilEnd, unless it is nil, returns the time until the hold ends regardless of renewals. The command
	// has stopped by then. The time can change, and is math.MaxInt64 while there is no end.
	UntilEnd func() time.Duration

	*child
	hold            Hold
	terminal        *terminal
	stops, children chan os.Signal // job control signals, and SIGCHLD
	job             suspension
	wantsTerminal   bool // the command gets the foreground when it is continued

	deadline    time.Time           // the hold's last ValidUntil before any loss
	longest     time.Duration       // the longest validity observed
	why         error               // non-nil while the group is being stopped
	killAt      time.Time           // when the grace period ends; zero before SIGTERM
	killed      bool                // SIGKILL has been sent
	groupGone   bool                // the group is empty, so its ID can be reused
	status      *syscall.WaitStatus // set once the command has exited
	interrupted syscall.Signal      // the first terminating signal that was forwarded before that
	furthestEnd time.Duration       // the longest time until an end
	leftovers   leftovers
	ctrlC       *int // the argument of kill(2) that propagates Ctrl-C, if that ended the command
}

// Result describes how a command ended.
type Result struct {
	// Code is the exit code as a shell reports it.
	Code int
	// Interrupted is the first terminating signal that was forwarded to the running command, or 0.
	Interrupted syscall.Signal
	// Stopped names the processes that outlived the command and had to be stopped. It is empty if there were none.
	Stopped string
}

// Run starts a command and waits until all its processes have exited. An error is either ErrStart or
// the reason why the hold ended. Code is -1 if the command was not started.
func (s *Supervisor) Run(h Hold, cmd Command) (Result, error) {
	runtime.LockOSThread() // the command dies with this thread
	defer runtime.UnlockOSThread()
	s.hold = h
	s.terminal = openTerminal()
	defer s.terminal.close()
	s.stops = make(chan os.Signal, 8)
	s.children = make(chan os.Signal, 1)
	defer catchStops(s.stops, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)()
	signal.Notify(s.children, syscall.SIGCHLD)
	defer signal.Stop(s.children)
	if err := s.start(cmd); err != nil {
		return Result{Code: -1}, err
	}
	s.followCommand()
	s.job.enter(running)
	s.restoreTerminal()
	s.flushOutput()
	expiredUnnoticed := s.why == nil && s.left() <= 0
	lostDuringCleanup := errors.Is(s.why, errLeftOver) && h.Context().Err() != nil
	if expiredUnnoticed || lostDuringCleanup {
		s.why = s.whyLost()
	}
	result := Result{Code: exitCodeOf(*s.status), Interrupted: s.interrupted, Stopped: s.leftovers.stopped}
	if result.Code == 0 && s.leftovers.interrupted != 0 {
		result.Code = signalBase + int(s.leftovers.interrupted)
	}
	if s.why != nil && !errors.Is(s.why, errLeftOver) {
		return result, fmt.Errorf("the command was stopped: %w", s.why)
	}
	return result, nil
}

// start starts the command in the foreground if it is the terminal's only user. Otherwise, the command
// gets the foreground when it first accesses the terminal.
func (s *Supervisor) start(cmd Command) (err error) {
	if s.hold.Context().Err() != nil || s.left() <= 0 {
		return fmt.Errorf("the command was not started: %w", s.whyLost())
	}
	if s.untilEnd() <= 0 {
		return fmt.Errorf("the command was not started: %w", ErrEndTime)
	}
	var foreground *terminal
	s.wantsTerminal = stdinIsTerminal() && !writesToPipe() && !s.ObserveKeyboard
	if s.wantsTerminal {
		foreground = s.terminal
	}
	if s.child, err = cmd.start(foreground); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.longest = s.left()
	return nil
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

func (s *Supervisor) untilEnd() time.Duration {
	if s.UntilEnd == nil {
		return math.MaxInt64
	}
	return s.UntilEnd()
}

// endReserve returns how long before its end time the command receives SIGTERM.
func (s *Supervisor) endReserve() time.Duration { return min(s.Grace, s.furthestEnd/termReserve) }

// followCommand handles events until the command and all its processes have exited.
func (s *Supervisor) followCommand() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	over := s.hold.Context().Done()
	for {
		select {
		case sig := <-s.Signals:
			s.forward(sig.(syscall.Signal))
		case sig := <-s.stops:
			s.onStopSignal(sig.(syscall.Signal))
		case <-s.children:
			s.pollCommand()
		case <-s.job.confirmed:
			s.thaw()
		case <-over:
			over = nil
			s.stop(s.whyLost())
		case <-timer.C:
		}
		s.enforceDeadlines()
		s.advanceSuspension()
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
		s.onContinue()
	case syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH:
		if s.status == nil {
			_ = syscall.Kill(s.pid, sig)
		}
	default:
		s.pollCommand()
		if s.status == nil {
			s.interrupted = cmp.Or(s.interrupted, sig)
		} else if s.why == nil && s.leftOver() {
			s.leftovers.interrupted = sig
			s.stopLeftovers()
		}
		if sig == syscall.SIGTERM && s.LimitsForwarded { // an interactive command can survive the others on purpose
			s.killAfter(s.Grace)
		}
		s.signalGroup(sig)
		s.wake()
	}
}

// pollCommand handles a stop or the exit of the command.
func (s *Supervisor) pollCommand() {
	if s.status != nil {
		return
	}
	switch status, changed := s.poll(); {
	case !changed:
	case status.Exited(), status.Signaled():
		s.status = &status
		if s.why != nil {
			s.signalOtherGroups(syscall.SIGTERM)
		}
	default:
		s.onCommandStopped(status.StopSignal())
	}
}

// killAfter starts or shortens the grace period.
func (s *Supervisor) killAfter(grace time.Duration) {
	if at := time.Now().Add(grace); s.killAt.IsZero() || at.Before(s.killAt) {
		s.killAt = at
	}
}

// stop sends SIGTERM. The end of the hold replaces errLeftOver as the reason, but never extends the
// grace period.
func (s *Supervisor) stop(why error) {
	if s.why != nil && !errors.Is(s.why, errLeftOver) {
		return
	}
	grace := s.Grace
	if errors.Is(why, lockerr.ErrLost) {
		grace = min(grace, s.longest/killReserve, maxOverlap)
	}
	s.why = why
	go s.Logf("%v: stopping the process group of the command", why) // standard error can block
	s.killAfter(grace)
	s.signalGroup(syscall.SIGTERM)
	if s.status != nil { // a running command stops its own children
		s.signalOtherGroups(syscall.SIGTERM)
	}
	s.wake()
}

func (s *Supervisor) enforceDeadlines() {
	left := s.left()
	s.longest = max(s.longest, left)
	untilEnd := s.untilEnd()
	if untilEnd != math.MaxInt64 {
		s.furthestEnd = max(s.furthestEnd, untilEnd)
	}
	switch {
	case s.status != nil && !s.leftOver():
		return
	case untilEnd <= s.endReserve():
		s.stop(ErrEndTime)
		s.killAfter(untilEnd)
	case s.why == nil && left <= s.longest/termReserve && !s.job.frozen(): // a stopped command can wait for the next renewal
		s.stop(ErrNotRenewed)
	case s.why == nil && s.status != nil:
		s.awaitLeftovers()
	}
	leaseRunsOut := s.why != nil && left <= s.longest/killReserve
	if !s.killAt.IsZero() && (s.killed || leaseRunsOut || !time.Now().Before(s.killAt)) {
		s.killed = true // repeated, because new groups can appear
		s.signalGroup(syscall.SIGKILL)
		s.signalOtherGroups(syscall.SIGKILL)
	}
}

// untilDue returns the time until the next deadline or poll.
func (s *Supervisor) untilDue() time.Duration {
	if s.killed {
		return fastPoll
	}
	next := slowPoll
	if s.status != nil || s.job.phase != running {
		next = fastPoll
	}
	if s.why == nil && s.leftovers.announced {
		next = leftoverPoll
	}
	if !s.killAt.IsZero() {
		next = min(next, time.Until(s.killAt))
	}
	if s.why == nil {
		next = min(next, s.untilEnd()-s.endReserve())
	}
	if s.why != nil {
		next = min(next, s.left()-s.longest/killReserve)
	} else if !s.job.frozen() {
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
