package timeline

// This file says what kept a request waiting: a missing lock, holders, cooldowns, pauses, or something that is not recorded.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// namedHolders is the number of holders that an explanation names.
const namedHolders = 3

// period is a span of time.
type period struct{ start, end time.Time }

// covered returns for how long within p at least one of some periods lasts.
func (p period) covered(by []period) (total time.Duration) {
	seen := p.start // the time before it is accounted for
	for _, other := range slices.SortedFunc(slices.Values(by), func(x, y period) int { return x.start.Compare(y.start) }) {
		start, end := laterOf(other.start, seen), other.end
		if end.After(p.end) {
			end = p.end
		}
		if end.After(start) {
			total += end.Sub(start)
			seen = end
		}
	}
	return total
}

// cooldowns derives the cooldowns from the holds and the lock's current spec, because no object records past ones.
func (b *builder) cooldowns() (found []period) {
	spec := b.Lock.Spec
	if spec.Hub != nil { // the cooldown applies at the hub
		return nil
	}
	var grants []time.Time
	for _, e := range b.entries {
		if e.Token != 0 || e.State == SummedUp {
			grants = append(grants, e.HeldSince)
		}
	}
	slices.SortFunc(grants, time.Time.Compare)
	for _, e := range b.entries {
		cooldown := period{start: e.Until, end: e.cooldownEnd(spec)}
		// A grant shows that the cooldown was over. It may have had other settings.
		next, _ := slices.BinarySearchFunc(grants, laterOf(e.Until, e.HeldSince.Add(time.Nanosecond)), time.Time.Compare)
		if next < len(grants) && grants[next].Before(cooldown.end) {
			cooldown.end = grants[next]
		}
		if cooldown.end.After(cooldown.start) {
			found = append(found, cooldown)
		}
	}
	return found
}

// cooldownEnd returns the time before which a hold that has ended keeps its lock from being granted, or zero.
func (e Entry) cooldownEnd(spec v1alpha1.DistLockSpec) time.Time {
	minHoldEnd := e.HeldSince.Add(time.Duration(spec.MinHoldSeconds) * time.Second)
	switch {
	case e.isPause(), e.Outcome == v1alpha1.OutcomeYielded:
		return time.Time{}
	case e.State == Expired:
		return laterOf(minHoldEnd, e.Until.Add(time.Duration(spec.LockDelaySeconds)*time.Second))
	case e.State == Released, e.State == Revoked:
		return minHoldEnd
	}
	return time.Time{}
}

func (e Entry) isPause() bool {
	return strings.HasPrefix(e.Holder, "LockClaim/"+protocol.PausePrefix) && e.State != SummedUp
}

func (e Entry) isJob() bool { return strings.HasPrefix(e.Holder, "Job/") && e.State != SummedUp }

// hasNamed reports whether an entry belongs to a Job that was not blocked by another entry, because that is the pause which it
// names. For a deleted Job, only a grant during the pause shows that.
func (t Timeline) hasNamed(job, pause Entry) bool {
	if !job.isJob() || !pause.isPause() {
		return false
	}
	if named, exists := t.namedPauses[job.Holder]; exists {
		return pause.Holder == named
	}
	grantedLater := pause.Token > 0 && job.Token > pause.Token
	return grantedLater && pause.State != Unknown && pause.end(t.To).Sub(job.HeldSince) > precision
}

// blocker is a hold or a gap, with the part of a wait for which it has lasted.
type blocker struct {
	Entry
	overlap time.Duration
}

// period returns the time for which a blocker has lasted.
func (b blocker) period(now time.Time) period {
	return period{start: b.HeldSince, end: firstNonZero(b.Until, now)}
}

// describeWait names the cause of each part of a wait, or says that it is not recorded.
func (t Timeline) describeWait(waiter Entry, wait period, blockers []blocker) string {
	var sentences []string
	var closed []period // in which the lock was granted to no such request, regardless of its holders
	missing := period{start: wait.start, end: t.lockCreated}
	heldBefore := func(b blocker) bool { return b.State != Gap && t.lockCreated.Sub(b.HeldSince) > precision }
	switch {
	case wait.covered([]period{missing}) <= precision:
	case slices.ContainsFunc(blockers, heldBefore):
		sentences = append(sentences, "The lock was recreated at "+t.clockTime(t.lockCreated)+".")
	default:
		sentences = append(sentences, "The lock was missing, and was created only at "+t.clockTime(t.lockCreated)+".")
		closed = append(closed, missing)
	}
	var held []period
	var sum time.Duration
	for _, b := range blockers {
		held = append(held, b.period(t.To))
		if b.Mode == v1alpha1.Shared && b.State != Unknown {
			sum += b.overlap
		}
	}
	if len(blockers) > 0 {
		sentences = append(sentences, "While it waited, the lock was held by "+describeBlockers(blockers)+".")
	}
	if sum > wait.covered(held)+precision {
		sentences = append(sentences, "These holds overlapped.")
	}
	if cooled := wait.covered(t.cooldowns); cooled >= precision {
		sentences = append(sentences, "The lock was in cooldown for "+formatDuration(cooled)+" of the wait (minHoldSeconds, lockDelaySeconds).")
		closed = append(closed, t.cooldowns...)
	}
	if pauses := t.pausesDuring(waiter, wait); len(pauses) > 0 {
		sentences = append(sentences, t.describePauses(pauses))
		for _, e := range pauses {
			closed = append(closed, period{start: e.startTime(), end: e.end(t.To)})
		}
	}
	if t.mayHaveHadRoom(waiter, wait, blockers, closed) {
		sentences = append(sentences, "If the holders left room for it, the cause is not recorded: an earlier request or a pause may have come first.")
	}
	rest := wait.end.Sub(wait.start) - wait.covered(slices.Concat(held, closed))
	switch {
	case len(sentences) == 0:
		return t.describeUnrecorded("the time it waited")
	case rest >= minExplainedDelay:
		sentences = append(sentences, t.describeUnrecorded("the other "+formatDuration(rest)))
	}
	return strings.Join(sentences, " ")
}

// mayHaveHadRoom reports whether a part of a wait is explained only by holds with which the request may have been able to share the
// lock. Neither their permits nor the capacity at that time are recorded. closed are the periods that have another cause.
func (t Timeline) mayHaveHadRoom(waiter Entry, wait period, blockers []blocker, closed []period) bool {
	mode := cmp.Or(waiter.Mode, t.modes[waiter.Holder]) // empty for a deleted waiter
	certain := slices.Clone(closed)
	var doubtful []period
	for _, b := range blockers {
		switch {
		case b.Mode == v1alpha1.Shared && mode != v1alpha1.Exclusive, b.State == SummedUp && mode == v1alpha1.Shared:
			doubtful = append(doubtful, b.period(t.To))
		case b.Mode == v1alpha1.Exclusive:
			certain = append(certain, b.period(t.To))
		}
	}
	return wait.covered(slices.Concat(certain, doubtful))-wait.covered(certain) > precision
}

// WithDeletedHistory returns the timeline of a per-key lock that may have been deleted during the period.
func (t Timeline) WithDeletedHistory() Timeline {
	const note = "DistLock deletes an idle per-key lock together with its history, by default after an hour. For the time until then, only the existing Jobs are known."
	t.Incomplete = strings.TrimSpace(t.Incomplete + " " + note)
	t.whyUnknown = cmp.Or(t.whyUnknown, "the lock's history may have been deleted")
	return t
}

// WithLateHistory returns the timeline of a per-key lock that was created during the period, and that DistLock now keeps.
func (t Timeline) WithLateHistory() Timeline {
	const note = "The history of this per-key lock begins with its creation. For the time until then, only the existing Jobs are known."
	t.Incomplete = strings.TrimSpace(t.Incomplete + " " + note)
	return t
}

// describeUnrecorded describes a part of a wait that has no known cause.
func (t Timeline) describeUnrecorded(part string) string {
	if t.whyUnknown != "" {
		return "The holder is unknown for " + part + ", because " + printable.Line(t.whyUnknown) + "."
	}
	return "No holder or other cause is recorded for " + part + "."
}

// describeBlockers names the longest holds, and counts the rest. It claims no order, because holds can overlap.
func describeBlockers(blockers []blocker) string {
	var clauses []string
	var others int64
	var unrecorded time.Duration
	for _, b := range slices.SortedStableFunc(slices.Values(blockers), func(x, y blocker) int { return cmp.Compare(y.overlap, x.overlap) }) {
		switch {
		case b.State == Gap:
			unrecorded += b.overlap
		case len(clauses) < namedHolders:
			clauses = append(clauses, b.describe())
		default:
			others += max(b.Turns, 1)
		}
	}
	if others > 0 {
		clauses = append(clauses, fmt.Sprintf("%d more", others))
	}
	if unrecorded > 0 {
		clauses = append(clauses, "unrecorded holders, if any, for "+formatDuration(unrecorded))
	}
	return enumerate(clauses)
}

// describe describes a hold, or merged holds.
func (b blocker) describe() string {
	length := formatDuration(b.overlap)
	switch {
	case b.State == SummedUp && b.Holder == "":
		return fmt.Sprintf("others (%d holds) for %s", b.Turns, length)
	case b.State == SummedUp:
		return fmt.Sprintf("others (%d holds, the longest by %s for %s) for %s", b.Turns, b.objectName(), b.longest(), length)
	case b.State == Unknown:
		return fmt.Sprintf("%s for at most %s", b.holderName(), length)
	}
	return fmt.Sprintf("%s for %s", b.holderName(), length) + b.lateRelease()
}
