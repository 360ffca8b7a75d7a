// Package timeline shows who waited for a lock and who held it. Build creates a Timeline from cluster objects, and
// Text, JSON and SVG render it. The package does no other I/O and reads no clock.
package timeline

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Timeline is the known history of a lock over a period. All its times are in one time zone.
type Timeline struct {
	Namespace string    `json:"namespace"`
	Lock      string    `json:"lock"`
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	// Answer explains a wait, or summarizes the runs of a CronJob. Only Explain and ExplainCronJob set it.
	Answer string `json:"answer,omitempty"`
	// Incomplete is a warning that recent holds may be missing, or empty.
	Incomplete string `json:"incomplete,omitempty"`
	// Entries are the holds and gaps in grant order, followed by the waiters in arrival order.
	Entries []Entry `json:"entries"`
	// Runs are the scheduled runs of the period and the gaps in their record, by scheduled time. In addition to the outcomes
	// of a LockHistory, they can be Running, Pending or Waiting. Such runs are included even if they were scheduled earlier.
	Runs []v1alpha1.PastRuns `json:"runs,omitempty"`
	// Reruns are those that have ended in the period, or have not ended. They have the outcomes of Runs.
	Reruns []v1alpha1.PastRerun `json:"reruns,omitempty"`
	// Notes are the events that the entries don't cover, oldest first.
	Notes []Note `json:"notes,omitempty"`

	cronJobs  map[string]cronJobFacts // those that request the lock, by their name in Runs
	cooldowns []period
	// whyUnknown is a clause that says why Entries can lack holders even outside a gap, or empty.
	whyUnknown string
	// lockCreated is when the lock was created. A wait can begin earlier.
	lockCreated time.Time
	// ungrantedPauses are the recorded pauses that ended before they got the lock. They are not in Entries.
	ungrantedPauses []Entry
	// holdBacks has the last hold-back of each existing Job that has had one, by Entry.Holder.
	holdBacks map[string]holdBack
	// modes has the mode that each existing Job or claim requests, by Entry.Holder.
	modes map[string]v1alpha1.Mode
	// otherLocks has the other locks that each existing multi-lock Job requests, by Entry.Holder.
	otherLocks map[string][]string
	// namedPauses maps the Entry.Holder of each existing Job that names a pause to that of the pause.
	namedPauses map[string]string
}

// Entry is a hold, a wait, several merged holds, runs of a CronJob that ended without the lock, or a gap in the record.
type Entry struct {
	// Holder is the holder or waiter, such as Job/nightly. Programs can use any text. For merged holds it is the
	// longest holder, unless that has its own entry. For a gap it is empty.
	Holder string `json:"who,omitempty"`
	State  State  `json:"state"`
	// EndReason is why the controller released a startup lock, such as PodReady.
	EndReason string `json:"endReason,omitempty"`
	// Outcome is what became of a Job, or of a CronJob's runs. It is empty for other requests.
	Outcome v1alpha1.Outcome `json:"outcome,omitempty"`
	// Cause is a clause that says why a CronJob's runs ended without the lock, or empty.
	Cause string `json:"cause,omitempty"`
	// WaitingSince is the start of the wait, or zero if there was none or it is unknown.
	WaitingSince time.Time `json:"waitingSince,omitzero"`
	// HeldSince is the start of the hold or gap, or zero if the lock was never granted.
	HeldSince time.Time `json:"heldSince,omitzero"`
	// Until is the end of the hold, wait or gap, or zero if it continues. If State is Unknown, it is an upper bound or
	// zero.
	Until time.Time     `json:"until,omitzero"`
	Token int64         `json:"fencingToken,omitempty"`
	Mode  v1alpha1.Mode `json:"mode,omitempty"`
	// StartedAt is when its Job was resumed, if that was long after the grant.
	StartedAt time.Time `json:"startedAt,omitzero"`
	// FinishedAt is when its Job finished, if the hold lasted much longer.
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// RevokedAt is when a current hold was revoked.
	RevokedAt time.Time `json:"revokedAt,omitzero"`
	// Attribution says who acquired the hold and why, if that is known.
	Attribution v1alpha1.Attribution `json:"attribution,omitzero"`
	// Turns is the number of merged holds, or of a CronJob's runs.
	Turns int64 `json:"turns,omitempty"`
	// LongestSeconds is the duration of the longest merged hold.
	LongestSeconds float64 `json:"longestSeconds,omitempty"`

	// mayHaveWaited means that a zero WaitingSince does not rule out a wait, because no source has seen the request arrive.
	mayHaveWaited bool
}

// State is the kind and outcome of an Entry.
type State string

// The states of an Entry.
const (
	Waiting     State = "Waiting"                  // it is still waiting
	GaveUp      State = "GaveUp"                   // it stopped waiting and gave up
	Skipped     State = "Skipped"                  // a CronJob's runs were skipped, from WaitingSince to Until
	AlreadyDone State = v1alpha1.ReasonAlreadyDone // its run-once work had already succeeded
	Superseded  State = v1alpha1.ReasonSuperseded  // a newer Job replaced it while it was waiting
	Deleted     State = "Deleted"                  // it was deleted while waiting, at an unknown time
	Unguarded   State = "Unguarded"                // it ran without the lock, from HeldSince
	Holding     State = v1alpha1.TurnHolding       // it still holds the lock
	Released    State = v1alpha1.TurnReleased      // it released the lock
	Expired     State = v1alpha1.TurnExpired       // its lease expired, or it reached its end time
	Revoked     State = v1alpha1.TurnRevoked       // it stopped after a revocation
	Unknown     State = v1alpha1.TurnUnknown       // the end of the hold was not observed
	SummedUp    State = v1alpha1.TurnsSummedUp     // several merged holds
	Gap         State = v1alpha1.TurnsMissing      // holds may be missing
)

// Note is an event about the lock.
type Note struct {
	Time   time.Time `json:"time"`
	About  string    `json:"about"` // such as Job/nightly
	Reason string    `json:"reason"`
	Text   string    `json:"text"`
}

// isSeries reports whether an entry stands for runs of a CronJob, which were scheduled from WaitingSince to Until.
func (e Entry) isSeries() bool { return e.Turns > 0 && e.State != SummedUp }

// Waited returns an entry's waiting time so far. It is never negative, despite clock skew.
func (e Entry) Waited(now time.Time) time.Duration {
	if e.WaitingSince.IsZero() || e.isSeries() {
		return 0
	}
	return max(0, firstNonZero(e.HeldSince, e.end(now)).Sub(e.WaitingSince))
}

// Held returns an entry's holding time so far. It is zero if the end is unknown, and never negative.
func (e Entry) Held(now time.Time) time.Duration {
	endUnknown := e.State == Unknown && e.Until.IsZero()
	if e.HeldSince.IsZero() || endUnknown {
		return 0
	}
	return max(0, firstNonZero(e.Until, now).Sub(e.HeldSince))
}

// startTime returns the start of an entry's wait or, if that is unknown, of its hold.
func (e Entry) startTime() time.Time { return firstNonZero(e.WaitingSince, e.HeldSince, e.Until) }

// firstNonZero returns the first time that is not zero.
func firstNonZero(times ...time.Time) time.Time {
	for _, t := range times {
		if !t.IsZero() {
			return t
		}
	}
	return time.Time{}
}
