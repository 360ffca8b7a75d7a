package protocol

// A Job that names a pause comes before the waiters that this pause blocks, whether the pause is holding the lock or waiting
// for it (rule: order). This file is the only place that decides so. Supersession, duplicates, the grants, the stored queue and
// the reports all follow the resulting order.
//
// The order only says who is next. The Job still starts only once its pause holds the lock (see duringpause.go), because the
// pause comes before it. When the pause ends, the Job returns to its own position.

import (
	"cmp"
	"slices"
)

// PauseOrder is how a lock's pauses change the order of its waiters. The zero value changes nothing.
type PauseOrder struct {
	// Pauses has the name of each pause's claim. One that holds the lock is the first.
	Pauses []string
}

// PauseOrder returns the order under the pause that holds the lock, and those among its requests. It ignores the stored queue,
// which can lack a new pause and still have one that has ended.
func (s State) PauseOrder(requests []Request) (o PauseOrder) {
	if holding := s.HoldingPause(); holding != "" {
		o.Pauses = append(o.Pauses, holding)
	}
	for _, r := range requests {
		if IsPauseWaiter(r.Waiter) && !slices.Contains(o.Pauses, r.Ref.Name) {
			o.Pauses = append(o.Pauses, r.Ref.Name)
		}
	}
	return o
}

// StoredPauseOrder returns the order under the pauses in the lock's status, for reports.
func (s State) StoredPauseOrder() PauseOrder {
	stored := make([]Request, len(s.Status.Queue))
	for i, w := range s.Status.Queue {
		stored[i].Waiter = w
	}
	return s.PauseOrder(stored)
}

// MovesAhead reports whether a request names one of the pauses.
func (o PauseOrder) MovesAhead(r Request) bool { return slices.Contains(o.Pauses, r.DuringPause) }

// Compare returns a negative number if the pauses put a before b, and zero if they leave that to the positions.
func (o PauseOrder) Compare(a, b Request) int { return cmp.Compare(o.rank(a), o.rank(b)) }

// rank keeps a Job that moves ahead from overtaking a pause, or pods that are running without a hold.
func (o PauseOrder) rank(r Request) int {
	switch {
	case r.Running, r.isPause():
		return 0
	case o.MovesAhead(r):
		return 1
	}
	return 2
}

// apply returns the result of InOrder in the order of the grants.
func (o PauseOrder) apply(ordered []Request) []Request {
	if !slices.ContainsFunc(ordered, o.MovesAhead) {
		return ordered
	}
	return slices.SortedStableFunc(slices.Values(ordered), o.Compare)
}

// SplitGroup divides the competing Jobs of a supersede group into parts, each sorted from oldest to newest. A Job is superseded
// only by the newest of its part. It is in another part than a waiting Job that its pause blocks, or neither would run during the
// pause.
func (o PauseOrder) SplitGroup(group []GroupMember) (parts [][]GroupMember) {
	rest := slices.SortedFunc(slices.Values(group), compareAge)
	rest = slices.DeleteFunc(rest, func(m GroupMember) bool { return !m.Competes() })
	for len(rest) > 0 {
		newest := rest[len(rest)-1]
		var part, spared []GroupMember
		for _, m := range rest {
			if o.runsBefore(m, newest) {
				spared = append(spared, m)
			} else {
				part = append(part, m)
			}
		}
		parts = append(parts, part)
		rest = spared
	}
	return parts
}

// runsBefore reports whether an older Job names a pause that keeps a newer one waiting.
func (o PauseOrder) runsBefore(older, newer GroupMember) bool {
	pause := NamedPause(older.Request)
	isWaiting := newer.Stopped && !newer.Decided
	return slices.Contains(o.Pauses, pause) && isWaiting && NamedPause(newer.Request) != pause
}
