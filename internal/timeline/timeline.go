// Package timeline shows who waited for a lock and who held it. Build makes a Timeline of what
// was read from the cluster. Text, JSON and SVG print it. Nothing here does any other IO, or reads
// a clock.
package timeline

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Timeline is what is known about the turns of a lock between two times. All its times are in the
// same time zone.
type Timeline struct {
	Namespace string    `json:"namespace"`
	Lock      string    `json:"lock"`
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	// Answer says in words why somebody had to wait, if Explain was asked.
	Answer string `json:"answer,omitempty"`
	// Incomplete says that recent holds may be missing, if so.
	Incomplete string `json:"incomplete,omitempty"`
	// Entries has turns, waiters and gaps, in the order in which they got the lock. Those that
	// wait come last, in the order in which they came.
	Entries []Entry `json:"entries"`
	// Notes has the events about the lock that say more than the entries, the first one first.
	Notes []Note `json:"notes,omitempty"`
}

// Entry is somebody's turn or wait, several turns in one, or a time that nobody recorded.
type Entry struct {
	// Holder waited or held, such as Job/nightly. Programs may choose any text. For several turns,
	// it is who held the lock for longest; for a gap, it is empty.
	Holder string `json:"who,omitempty"`
	State  State  `json:"state"`
	// WaitingSince is when it came; zero: not known, or it did not wait.
	WaitingSince time.Time `json:"waitingSince,omitzero"`
	// HeldSince is when it got the lock, or when the gap begins; zero: it never had the lock.
	HeldSince time.Time `json:"heldSince,omitzero"`
	// Until is when it stopped to hold or to wait, or when the gap ends. It is zero for who still
	// does. If the State is Unknown, it had stopped by then, or it is zero.
	Until time.Time     `json:"until,omitzero"`
	Token int64         `json:"fencingToken,omitempty"`
	Mode  v1alpha1.Mode `json:"mode,omitempty"`
	// StartedAt is when its Job was resumed, if that was long after the grant.
	StartedAt time.Time `json:"startedAt,omitzero"`
	// FinishedAt is when its Job finished, if the hold lasted much longer.
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// Turns is how many turns this is, if several are summed up.
	Turns int64 `json:"turns,omitempty"`
	// LongestSeconds is how long the longest of them lasted.
	LongestSeconds float64 `json:"longestSeconds,omitempty"`
}

// State says what an Entry is, and how it ended.
type State string

// The states of an Entry.
const (
	Waiting     State = "Waiting"                  // it still waits
	GaveUp      State = "GaveUp"                   // it stopped waiting and gave up
	AlreadyDone State = v1alpha1.ReasonAlreadyDone // its run-once work had already succeeded
	Superseded  State = v1alpha1.ReasonSuperseded  // a newer Job replaced it while it was waiting
	Deleted     State = "Deleted"                  // it was deleted while waiting, at an unknown time
	Unguarded   State = "Unguarded"                // it ran without the lock, from HeldSince
	Holding     State = v1alpha1.TurnHolding       // it still holds the lock
	Released    State = v1alpha1.TurnReleased      // it gave the lock back
	Expired     State = v1alpha1.TurnExpired       // its lease ran out
	Revoked     State = v1alpha1.TurnRevoked       // it was asked to stop, and did
	Unknown     State = v1alpha1.TurnUnknown       // it held the lock, and nobody saw how and when that ended
	SummedUp    State = v1alpha1.TurnsSummedUp     // several turns, to save space
	Gap         State = v1alpha1.TurnsMissing      // there may have been turns that nobody recorded
)

// Note is an event about the lock.
type Note struct {
	Time   time.Time `json:"time"`
	About  string    `json:"about"` // such as Job/nightly
	Reason string    `json:"reason"`
	Text   string    `json:"text"`
}

// Waited returns for how long an entry has waited, up to its turn or to now. It is never
// negative, although the times may come from different clocks.
func (e Entry) Waited(now time.Time) time.Duration {
	if e.WaitingSince.IsZero() {
		return 0
	}
	return max(0, firstNonZero(e.HeldSince, e.end(now)).Sub(e.WaitingSince))
}

// Held returns for how long an entry has held the lock, up to now if it still does. It is zero if
// nobody knows the end, and never negative.
func (e Entry) Held(now time.Time) time.Duration {
	if e.HeldSince.IsZero() || e.State == Unknown && e.Until.IsZero() {
		return 0
	}
	return max(0, firstNonZero(e.Until, now).Sub(e.HeldSince))
}

// began returns when an entry came or, if that is not known, when it got the lock.
func (e Entry) began() time.Time { return firstNonZero(e.WaitingSince, e.HeldSince, e.Until) }

// firstNonZero returns the first of some times that is known.
func firstNonZero(times ...time.Time) time.Time {
	for _, t := range times {
		if !t.IsZero() {
			return t
		}
	}
	return time.Time{}
}
