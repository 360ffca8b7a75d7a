package diagnosis

// A lock stays paused until all its pauses have ended. So whatever describes the lock names the pause that ends last.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// MaxPauseReason is the maximum length of a pause's reason, in characters.
const MaxPauseReason = 200

// PauseText describes one pause, to follow "the lock is". Use PausesText for a lock that can have others.
func PauseText(c *v1alpha1.LockClaim) string { return "paused" + pauseDetails(c) }

// OtherPauseText describes a pause that does not end last, to follow "the lock has".
func OtherPauseText(c *v1alpha1.LockClaim) string { return "another pause" + pauseDetails(c) }

func pauseDetails(c *v1alpha1.LockClaim) string {
	until := ""
	if end := lockclaim.PauseEnd(c); !end.IsZero() {
		until = " until " + TimeText(end) + PauseEndQualifier(c)
	}
	reason := fmt.Sprintf("%.*s", MaxPauseReason, lockclaim.PauseReason(c))
	return until + ": " + printable.Quote(reason)
}

// PauseEndQualifier returns the words that follow the time at which a pause ends, or "" if that time is final.
func PauseEndQualifier(c *v1alpha1.LockClaim) string {
	if lockclaim.IsPauseEndProvisional(c) {
		return " at the earliest"
	}
	return ""
}

// PausesText describes the pause that ends last and counts the others, to follow "the lock is". It needs at least one pause.
func PausesText(pauses []*v1alpha1.LockClaim) string {
	text := PauseText(LastToEndFirst(pauses)[0])
	if others := len(pauses) - 1; others > 0 {
		text += " (and " + OtherPauses(others) + ")"
	}
	return text
}

// PausesBlocking returns the pauses that a request does not name, in the same order.
func PausesBlocking(r protocol.Request, pauses []*v1alpha1.LockClaim) []*v1alpha1.LockClaim {
	if r.DuringPause == "" {
		return pauses
	}
	return slices.DeleteFunc(slices.Clone(pauses), func(c *v1alpha1.LockClaim) bool { return c.Name == r.DuringPause })
}

// awaitsPause reports whether a request names a pause that is still waiting for the lock.
func (s Situation) awaitsPause(r protocol.Request) bool {
	return r.DuringPause != "" && s.State.StoredPauseOrder().MovesAhead(r) && !s.State.PassesPause(r)
}

// WithPauseNote continues the cause of a wait with why the pause that the Job names does not let it start yet, if there is
// such a reason.
func (s Situation) WithPauseNote(text string, r protocol.Request) string {
	if note := s.pauseObstacle(r); note != "" {
		return text + "; " + note
	}
	return text
}

// pauseObstacle says why the pause that a Job names does not let it start. It returns "" if the Job names none, or if that
// pause holds the lock and is the only one.
func (s Situation) pauseObstacle(r protocol.Request) string {
	if r.DuringPause == "" {
		return ""
	}
	named := protocol.PauseID(s.Name, r.DuringPause)
	exists := s.State.StoredPauseOrder().MovesAhead(r)
	switch blocking := s.blockingPauseID(r); {
	case blocking != "" && exists:
		return fmt.Sprintf("the pause %s blocks the Job, which names only the pause %s", blocking, named)
	case blocking != "":
		return fmt.Sprintf("the pause %s blocks the Job, and the pause %s that the Job names does not exist", blocking, named)
	case !exists:
		return fmt.Sprintf("the pause %s that the Job names does not exist", named)
	case s.awaitsPause(r):
		return fmt.Sprintf("the Job can start once the pause %s holds the lock", named)
	}
	return ""
}

// blockingPauseID returns the ID of a pause that a request does not name, or "". That is the pause of PausesText, if the claims
// were read.
func (s Situation) blockingPauseID(r protocol.Request) string {
	if blocking := PausesBlocking(r, s.Pauses); len(blocking) > 0 {
		return protocol.PauseID(s.Name, LastToEndFirst(blocking)[0].Name)
	}
	for _, name := range s.State.StoredPauseOrder().Pauses {
		if name != r.DuringPause {
			return protocol.PauseID(s.Name, name)
		}
	}
	return ""
}

// OtherPauses returns a positive count, such as "2 other pauses".
func OtherPauses(count int) string {
	if count == 1 {
		return "1 other pause"
	}
	return fmt.Sprintf("%d other pauses", count)
}

// LastToEndFirst returns a sorted copy of a lock's pauses. Those without an end time come first, then those with a provisional
// one, and then the latest end. The result does not depend on the given order, so that all readers name the same pause.
func LastToEndFirst(pauses []*v1alpha1.LockClaim) []*v1alpha1.LockClaim {
	return slices.SortedFunc(slices.Values(pauses), func(a, b *v1alpha1.LockClaim) int {
		return cmp.Or(compareEnds(b, a), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
}

// compareEnds orders two pauses by their end times. A pause without one ends after any other, and a provisional one can
// move beyond any that is final.
func compareEnds(a, b *v1alpha1.LockClaim) int {
	endOfA, endOfB := lockclaim.PauseEnd(a), lockclaim.PauseEnd(b)
	if endOfA.IsZero() || endOfB.IsZero() {
		return endOfB.Compare(endOfA) // the zero time is the earliest
	}
	aCanMove, bCanMove := lockclaim.IsPauseEndProvisional(a), lockclaim.IsPauseEndProvisional(b)
	switch {
	case aCanMove && !bCanMove:
		return 1
	case bCanMove && !aCanMove:
		return -1
	}
	return endOfA.Compare(endOfB)
}

// ResumeCommand returns the command that ends a pause, and no other. It has no text that needs quoting.
func ResumeCommand(pause *v1alpha1.LockClaim) string {
	lock := pause.Spec.LockName
	return fmt.Sprintf("kubectl distlock resume -n %s %s --id %s", pause.Namespace, lock, protocol.PauseID(lock, pause.Name))
}

// ResumeCommandOf is ResumeCommand for the pause behind a holder or waiter, whose claim the user may be unable to read.
func (u *Usage) ResumeCommandOf(ref *v1alpha1.ObjectRef) string {
	pause := &v1alpha1.LockClaim{}
	pause.Namespace = u.Key.Namespace
	pause.Name = ref.Name
	pause.Spec.LockName = u.Key.Name
	return ResumeCommand(pause)
}
