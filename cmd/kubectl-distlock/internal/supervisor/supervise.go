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

// Polling intervals for the clocks, and for processes that are being stopped.
const (
	slowPoll = time.Second
	fastPoll = 20 * time.Millisecond
)

// Errors of Run.
var (
	// ErrStart means that the command could not be executed.
	ErrStart = errors.New("cannot be started")
	// ErrNotRenewed means that the hold's validity was about to run out.
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	// ErrEndTime means that Supervisor.End was near or had passed.
	ErrEndTime = errors.New("the reservation is ending")
)

// Hold is the hold that a command runs under.
type Hold interface {
	Context() context.Context
	ValidUntil() time.Time
	Check(ctx context.Context) error
}

// Supervisor runs one command, and cannot be reused.
type Supervisor struct {
	// Signals delivers the signals to forward, which ForwardedSignals lists.
	Signals <-chan os.Signal
	// Grace is the maximum time between SIGTERM and SIGKILL. Processes that outlive the command also get this long
	// to finish before SIGTERM.
	Grace time.Duration
	// LimitsForwarded applies Grace to a forwarded SIGTERM too. Otherwise its sender decides when to kill the command,
	// and under RunAsInit also the processes that outlive it.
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
	guard           *guard
	sessions        sessions
	denials         denials

	deadline      time.Time           // the hold's last ValidUntil before any loss
	longest       time.Duration       // the longest validity observed
	furthestEnd   time.Duration       // the longest time until an end
	groupGone     bool                // the group is empty, so its ID can be reused
	status        *syscall.WaitStatus // set once the command has exited
	endedByItself bool                // the command has exited without being stopped, so all its sessions are daemons
	interrupted   syscall.Signal      // the first terminating signal that was forwarded before that
	mayBeDying    bool                // another signal was forwarded that the command does not handle
	survivesAt    time.Time           // from when the command has survived the signals so far
	changed       time.Time           // when the command exited or was last told to stop
	shutdown      shutdown
	leftovers     leftovers
	ctrlC         *int // the argument of kill(2) that propagates Ctrl-C, if that ended the command
}

// Result describes how a command ended.
type Result struct {
	// Code is the exit code as a shell reports it.
	Code int
	// Interrupted is the first terminating signal that was forwarded to the running command, or 0.
	Interrupted syscall.Signal
	// Stopped names the processes that outlived the command and had to be stopped. It is empty if there were none, if only
	// sleep remained, or if they ended in time after a forwarded SIGTERM.
	Stopped string
	// Denied reports that SIGTERM or SIGKILL could not be sent to one of the processes, which belongs to another user.
	Denied bool
	// Abandoned reports that such a process is still running under RunAsInit. The caller must exit at once and must not
	// release the hold, so that the kernel kills the process before the lease ends.
	Abandoned bool
}

// Run starts a command and waits until all its processes have exited, or are abandoned. An error is either ErrStart or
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
		s.guard.dismiss()
		return Result{Code: -1}, err
	}
	s.followCommand()
	s.guard.dismiss()
	s.job.enter(running)
	if !s.denials.abandoned {
		s.restoreTerminal()
		s.flushOutput()
	}
	return s.outcome()
}

// outcome returns the results of Run for a command that was started.
func (s *Supervisor) outcome() (Result, error) {
	why := s.shutdown.why
	expiredUnnoticed := s.shutdown.stage < clearing && s.left() <= 0
	lostDuringCleanup := s.shutdown.stage == clearing && s.hold.Context().Err() != nil
	if expiredUnnoticed || lostDuringCleanup {
		why = s.whyLost()
	}
	result := Result{
		Code: signalBase + int(syscall.SIGKILL), Interrupted: s.interrupted, Stopped: s.leftovers.stopped,
		Denied: s.denials.unstopped != "", Abandoned: s.denials.abandoned,
	}
	if !s.commandRuns() {
		result.Code = exitCodeOf(*s.status)
	}
	if result.Code == 0 && result.Abandoned { // its work is about to be cut off
		result.Code = signalBase + int(syscall.SIGKILL)
	}
	if s.interrupted == syscall.SIGTERM && !s.shutdown.isKilling() { // they have shut down as the sender has asked
		result.Stopped = ""
	}
	if result.Code == 0 && s.leftovers.interrupted != 0 {
		result.Code = signalBase + int(s.leftovers.interrupted)
	}
	switch {
	case why == nil:
		return result, nil
	case result.Denied:
		return result, fmt.Errorf("the command could not be stopped, because %s belongs to another user: %w", s.denials.unstopped, why)
	}
	return result, fmt.Errorf("the command was stopped: %w", why)
}

// start starts the command in the foreground if it is the terminal's only user. Otherwise, the command
// gets the foreground when it first accesses the terminal.
func (s *Supervisor) start(cmd Command) (err error) {
	mark := newMark()
	if !underInit { // the kernel kills every process of a container when PID 1 exits
		if s.guard, err = startGuard(mark); err != nil {
			go s.Logf("warning: SIGTERM will go to the command's whole process group, because its guard cannot be started: %v", err)
		}
	}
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
	if s.child, err = cmd.start(mark, foreground); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.guard.follow(s.pid)
	s.longest = s.left()
	return nil
}

func (s *Supervisor) commandRuns() bool { return s.status == nil }

func (s *Supervisor) whyLost() error { return cmp.Or(context.Cause(s.hold.Context()), lockerr.ErrLost) }

// left returns how long the command may run if no renewal succeeds. If the hold is removed before its
// lease ends, the earlier deadline stays, so that evict can allow a brief grace period.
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

// followCommand handles events until the command and all its processes have exited, or are abandoned.
func (s *Supervisor) followCommand() {
	done := make(chan struct{})
	defer close(done)
	signals := withoutRepeats(s.Signals, done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	over := s.hold.Context().Done()
	for {
		select {
		case sig := <-signals:
			s.forward(sig.(syscall.Signal))
		case sig := <-s.stops:
			s.onStopSignal(sig.(syscall.Signal))
		case <-s.children:
			s.pollCommand()
		case <-s.job.confirmed:
			s.thaw()
		case <-over:
			over = nil
			s.evict(s.whyLost())
		case <-timer.C:
		}
		s.advanceShutdown()
		s.advanceSuspension()
		hasEnded := !s.commandRuns() && !s.leftOver()
		if hasEnded || s.denials.abandoned {
			return
		}
		timer.Reset(s.untilDue())
	}
}

// pollCommand handles a stop or the exit of the command.
func (s *Supervisor) pollCommand() {
	if !s.commandRuns() {
		return
	}
	switch status, changed := s.poll(); {
	case !changed:
	case status.Exited(), status.Signaled():
		s.status = &status
		s.endedByItself = !s.wasStopped()
		if s.endedByItself {
			s.spareSessions()
		}
		s.changed = time.Now()
	default:
		s.onCommandStopped(status.StopSignal())
	}
}

// untilDue returns the time until the next deadline or poll.
func (s *Supervisor) untilDue() time.Duration {
	poll := slowPoll
	switch {
	case s.shutdown.isKilling():
		return pollSince(s.shutdown.killAt)
	case s.job.phase != running || len(s.job.expectedStops()) > 0:
		poll = fastPoll
	case !s.commandRuns() || s.shutdown.stage != working:
		poll = pollSince(s.changed)
	}
	return max(min(poll, s.untilDeadline()), time.Millisecond)
}

// pollSince returns the polling interval after a change. Most processes exit soon after it, but some take an hour.
func pollSince(change time.Time) time.Duration {
	return min(max(time.Since(change)/10, fastPoll), leftoverPoll)
}

// leftOver reports whether any of the command's processes might still be running.
func (s *Supervisor) leftOver() bool {
	if !s.groupGone && !GroupRuns(s.pid) {
		s.groupGone = true
		s.guard.follow(0)
	}
	return !s.groupGone || len(s.otherGroups()) > 0
}
