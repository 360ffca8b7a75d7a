//go:build unix

package supervisor

import (
	"errors"
	"math"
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

// maxOverlap limits the grace period after a loss, when another holder might have started.
const maxOverlap = time.Second

// stage says why the command's processes are being stopped. It only advances, and can skip stages.
//
//	working ─SIGTERM─▶ asked ─the command exits─▶ clearing ─the hold is ending─▶ evicting
//
// After working, the processes receive SIGTERM from the top down. In any stage, all of them receive SIGKILL from
// shutdown.killAt on.
type stage int

const (
	// working means that nothing has called for SIGTERM.
	working stage = iota
	// asked means that a SIGTERM was forwarded. The command can ignore it, and its sender decides when to kill.
	asked
	// clearing means that the processes that have outlived the command are being stopped. The hold is intact.
	clearing
	// evicting means that the hold is ending.
	evicting
)

// shutdown is the state of stopping the command's processes.
type shutdown struct {
	stage     stage
	why       error     // the reason for evicting
	forwarded int       // the number of SIGTERMs that this process has received
	killAt    time.Time // zero while there is no time limit
	sigterms  termination
}

// killAfter starts or shortens the grace period.
func (d *shutdown) killAfter(grace time.Duration) {
	at := time.Now().Add(grace)
	if d.killAt.IsZero() || at.Before(d.killAt) {
		d.killAt = at
	}
}

// round returns how many SIGTERMs a process should have had, once it is due.
func (d *shutdown) round() int { return max(d.forwarded, 1) }

func (d *shutdown) isKilling() bool { return !d.killAt.IsZero() && !time.Now().Before(d.killAt) }

// forwardSIGTERM passes on a SIGTERM that this process has received.
func (s *Supervisor) forwardSIGTERM() {
	s.shutdown.forwarded++
	if s.LimitsForwarded {
		s.shutdown.killAfter(s.Grace)
	}
	s.enterStage(asked)
}

// clearLeftovers stops the processes that have outlived the command.
func (s *Supervisor) clearLeftovers() {
	s.leftovers.stopped = s.leftoverNames()
	go s.Logf("the command has exited: stopping its remaining processes: %s", s.leftovers.stopped) // standard error can block
	kubeletKills := underInit && s.shutdown.forwarded > 0
	if !kubeletKills {
		s.shutdown.killAfter(s.Grace)
	}
	s.enterStage(clearing)
}

// evict stops the command because its hold is ending. It never extends the grace period.
func (s *Supervisor) evict(why error) {
	grace := s.Grace
	if errors.Is(why, lockerr.ErrLost) { // the next holder can be running, so no worker may wait for its parent
		grace = min(grace, s.longest/killReserve, maxOverlap)
		s.terminateGroup()
	}
	if s.shutdown.stage == evicting {
		return
	}
	s.shutdown.why = why
	go s.Logf("%v: stopping the command", why)
	s.shutdown.killAfter(grace)
	s.enterStage(evicting)
}

// enterStage advances to a stage, unless a later one has been reached, and sends the SIGTERMs that are due.
func (s *Supervisor) enterStage(next stage) {
	s.shutdown.stage = max(s.shutdown.stage, next)
	s.changed = time.Now()
	s.terminate()
	s.guard.detach()
	s.wakeIfStopped()
}

// terminate sends the SIGTERMs that are due. A process gets one for each that was forwarded. If none was, it gets one.
// Many programs abort at a second SIGTERM, so a further reason to stop adds none, except for a lost hold.
func (s *Supervisor) terminate() {
	sigterms := &s.shutdown.sigterms
	round := s.shutdown.round()
	isGuarded := underInit || s.guard.isWatching() // otherwise the children could outlive this process, and so the hold
	if isGuarded && s.terminateFromTop(round) {
		return
	}
	if sigterms.group < round {
		s.terminateGroup()
	} else {
		s.adoptSessions()
	}
	if !s.commandRuns() && sigterms.otherGroups < round { // a running command stops its own children
		sigterms.otherGroups = round
		s.terminateGroups(s.createdGroups(), syscall.SIGTERM)
	}
}

// terminateGroup sends SIGTERM to the whole process group and the adopted sessions, which ends the round from the top down.
func (s *Supervisor) terminateGroup() {
	s.shutdown.sigterms.group = s.shutdown.round()
	s.adoptSessions()
	s.terminateGroups(append(s.commandGroup(), s.ownSessionGroups()...), syscall.SIGTERM)
}

// advanceShutdown enforces the deadlines. During a shutdown, it also adopts new sessions, and signals the processes whose
// parent has exited since the last call.
func (s *Supervisor) advanceShutdown() {
	left := s.left()
	s.longest = max(s.longest, left)
	untilEnd := s.untilEnd()
	if untilEnd != math.MaxInt64 {
		s.furthestEnd = max(s.furthestEnd, untilEnd)
	}
	switch {
	case !s.commandRuns() && !s.leftOver():
		return
	case untilEnd <= s.endReserve():
		s.shutdown.killAfter(untilEnd)
		s.evict(ErrEndTime)
	case s.shutdown.stage >= clearing:
	case left <= s.longest/termReserve && !s.job.frozen(): // a stopped command can wait for the next renewal
		s.evict(ErrNotRenewed)
	case !s.commandRuns():
		s.awaitLeftovers()
	}
	leaseRunsOut := s.shutdown.stage >= clearing && left <= s.longest/killReserve
	if leaseRunsOut {
		s.shutdown.killAfter(0)
	}
	switch {
	case s.shutdown.isKilling(): // repeated, because new groups can appear
		s.terminateGroups(s.freeze(), syscall.SIGKILL)
	case s.shutdown.stage != working:
		s.terminate()
	default:
		s.forgetEndedSessions()
	}
}

// untilDeadline returns the time until advanceShutdown has a deadline to enforce.
func (s *Supervisor) untilDeadline() time.Duration {
	next := time.Duration(math.MaxInt64)
	if !s.shutdown.killAt.IsZero() {
		next = time.Until(s.shutdown.killAt)
	}
	if s.shutdown.stage != evicting {
		next = min(next, s.untilEnd()-s.endReserve())
	}
	switch {
	case s.shutdown.stage >= clearing:
		next = min(next, s.left()-s.longest/killReserve)
	case !s.job.frozen():
		next = min(next, s.left()-s.longest/termReserve)
	}
	return next
}

// endReserve returns how long before its end time the command receives SIGTERM.
func (s *Supervisor) endReserve() time.Duration { return min(s.Grace, s.furthestEnd/termReserve) }

// termination records the SIGTERMs that were sent. Each count is the round of the last one.
type termination struct {
	group, otherGroups int               // as a whole, where single processes cannot be signaled
	processes          map[processID]int // only those that still exist
	scanned            int               // the round for which owed was recorded
	// owed has the processes that existed at the time of the signal, and were left to their parents.
	owed map[processID]bool
}

// processID identifies a process, even after its PID has been reused.
type processID struct {
	pid     int
	started string // in clock ticks since the boot
}
