package progress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

// WaitStatus describes a waiter's progress.
type WaitStatus struct {
	Target            string               // is waited for
	partOf            string               // the locks of the request, if Target is one of several
	position, waiting int                  // one-based queue position and number of waiters; 0 if unknown
	holder            string               // such as Job/nightly +2, or "anna, until 17:00, load test"; empty if the lock is free
	since             time.Time            // when the first holder was granted the lock
	attribution       v1alpha1.Attribution // of the first holder
	paused            bool                 // the first holder is a pause
	Note              string               // additional detail
}

// changeKey returns a text that changes whenever the status is worth reporting.
func (s WaitStatus) changeKey() string { return fmt.Sprint(s.Target, s.position, s.holder, s.Note) }

// String puts a person first, and otherwise the position, because a narrow terminal truncates the line.
func (s WaitStatus) String() string {
	var facts []string
	switch {
	case s.position > 0:
		facts = append(facts, fmt.Sprintf("position %d of %d", s.position, max(s.position, s.waiting)))
	case s.waiting > 0:
		facts = append(facts, fmt.Sprintf("%d waiting", s.waiting))
	}
	lead := ""
	switch {
	case s.holder == "":
	case s.paused:
		lead = cmp.Or(s.Note, "paused") + "; "
		facts = append(facts, "paused for "+inspect.Age(s.since)+attribution.Details(s.attribution))
	case s.attribution == v1alpha1.Attribution{}:
		facts = append(facts, fmt.Sprintf("held for %s by %s", inspect.Age(s.since), s.holder))
	default:
		lead = "held by " + s.holder + "; "
		facts = append(facts, "held for "+inspect.Age(s.since)+attribution.Details(s.attribution))
	}
	if s.Note != "" && !s.paused {
		facts = append(facts, s.Note)
	}
	if s.partOf != "" {
		facts = append(facts, "one of "+s.partOf)
	}
	return "waiting for " + s.Target + ": " + lead + strings.Join(facts, ", ")
}

// WaitStatusOf returns the status of a request of package lock.
func WaitStatusOf(name string, w lock.Waiting) WaitStatus {
	s := WaitStatus{Target: name, position: w.Place, waiting: w.Waiting, since: w.Since, attribution: w.Attribution}
	s.holder = attribution.Summary(w.Attribution, w.HeldBy, time.Now())
	s.paused = strings.HasPrefix(w.HeldBy, "LockClaim/"+protocol.PausePrefix)
	switch {
	case w.Holders == 0:
		s.Note = "in cooldown, or not yet granted to the next waiter"
	case w.Holders > 1:
		s.holder += fmt.Sprintf(" +%d", w.Holders-1)
	}
	return s
}

// waitStatusFor returns an owner's wait status for the first lock that is not free. Locks that have not been observed
// yet are nil. It reports false if the status is unknown.
func waitStatusFor(asked string, locks []*v1alpha1.DistLock, owner string) (s WaitStatus, known bool) {
	s.Target = asked
	if i := slices.IndexFunc(locks, isUnavailable); len(locks) > 1 && i >= 0 {
		s.Target = locks[i].Name
		s.partOf = asked
		locks = locks[i : i+1]
	}
	switch l := locks[0]; {
	case slices.Contains(locks, nil):
		return s, false
	case len(locks) > 1:
		s.Note = "all are free, and the controller has yet to grant them"
	case len(l.Status.Holders) == 0:
		s.Note = lockState(l)
	default:
		s.holder = Holder(l)
		s.since = l.Status.Holders[0].AcquireTime.Time
		s.attribution = protocol.AttributionIn(l.Status, l.Status.Holders[0].Owner)
		s.paused = protocol.IsPauseHold(l.Status.Holders[0])
	}
	if !protocol.IsMultiLock(asked) { // multi-lock requests have no position
		s.position, s.waiting = protocol.DisplayedPosition(locks[0].Status, owner)
	}
	return s, true
}

func isUnavailable(l *v1alpha1.DistLock) bool {
	return l != nil && (len(l.Status.Holders) > 0 || l.Status.ClosedSeconds > 0)
}

// Holder describes a lock's holders from its status alone, without reading their Jobs or claims.
func Holder(l *v1alpha1.DistLock) string { return inspect.Holders(&diagnosis.Usage{Lock: l}) }

// lockState gives the whole length of a cooldown, because a wait's status is printed again whenever it changes.
func lockState(l *v1alpha1.DistLock) string {
	untimed := *l
	untimed.Status.TokenTimes = nil
	return inspect.State(&diagnosis.Usage{Lock: &untimed})
}
