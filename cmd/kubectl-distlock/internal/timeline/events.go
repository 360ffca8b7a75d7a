package timeline

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// addGrants adds the unrecorded holds of deleted Jobs from their events, which have no end time.
func (b *builder) addGrants() {
	var written int64
	if b.History != nil {
		written = b.History.FencingToken
	}
	for _, e := range b.Events {
		holder, hold := "Job/"+e.InvolvedObject.Name, diagnosis.HoldOf(&e)
		if e.Reason != diagnosis.EventGranted || hold.Token <= written || b.find(holder, hold.Token) != nil {
			continue
		}
		entry := Entry{Holder: holder, State: Unknown, HeldSince: LastSeen(e), Token: hold.Token, Mode: hold.Mode}
		for _, waits := range b.Events {
			if waits.Reason == diagnosis.EventWaiting && waits.InvolvedObject.UID == e.InvolvedObject.UID && LastSeen(waits).Before(entry.HeldSince) {
				entry.WaitingSince = LastSeen(waits)
			}
		}
		b.entries = append(b.entries, entry)
	}
}

// addDeletedWaiters adds the Jobs that were reported as waiting or superseded, have no known hold, and are gone.
func (b *builder) addDeletedWaiters() {
	if b.MissesJobs {
		return
	}
	known, lastSeen := sets.New[types.UID](), map[string]time.Time{}
	for _, j := range b.Jobs {
		known.Insert(j.UID)
	}
	for _, e := range b.entries {
		lastSeen[e.Holder] = laterOf(lastSeen[e.Holder], e.end(b.now))
	}
	queued := map[types.UID]time.Time{}
	for _, e := range b.Events {
		if e.Reason == diagnosis.EventWaiting {
			queued[e.InvolvedObject.UID] = LastSeen(e)
		}
	}
	for _, e := range slices.Backward(b.Events) {
		job := e.InvolvedObject
		if _, isRecorded := recordOf(b.runs, "Job/"+job.Name); isRecorded {
			continue
		}
		if e.Reason == diagnosis.EventSuperseded && !known.Has(job.UID) {
			b.entries = append(b.entries, Entry{Holder: "Job/" + job.Name, State: Superseded, WaitingSince: queued[job.UID], Until: LastSeen(e)})
			known.Insert(job.UID)
		}
		if e.Reason == diagnosis.EventWaiting && !known.Has(job.UID) && lastSeen["Job/"+job.Name].Before(LastSeen(e)) {
			b.entries = append(b.entries, Entry{Holder: "Job/" + job.Name, State: Deleted, WaitingSince: LastSeen(e)})
		}
		if e.Reason == diagnosis.EventWaiting || e.Reason == diagnosis.EventGranted {
			known.Insert(job.UID)
		}
	}
}

// addRevocations marks the unrecorded holds that ended by revocation. The end is known only if a waiter then got the
// lock.
func (b *builder) addRevocations() {
	for _, event := range b.Events {
		if event.Reason != diagnosis.EventRevoked {
			continue
		}
		token := diagnosis.HoldOf(&event).Token
		for i, e := range b.entries {
			if e.Token == token && e.State == Unknown && !e.Until.IsZero() && slices.ContainsFunc(b.entries, func(next Entry) bool {
				return next.HeldSince.Equal(e.Until) && !next.WaitingSince.IsZero() && !next.WaitingSince.After(LastSeen(event))
			}) {
				b.entries[i].State = Revoked
			}
		}
	}
}

// notesFromEvents returns the events that the entries don't already cover. An event on both the lock and a Job counts
// once.
func notesFromEvents(events []corev1.Event, entries []Entry, from time.Time) (notes []Note) {
	for _, e := range events {
		n := Note{Time: LastSeen(e), About: e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name, Reason: e.Reason, Text: e.Message}
		isTurn := e.Reason == diagnosis.EventGranted || e.Reason == diagnosis.EventWaiting
		switch {
		case n.Time.Before(from):
		case isTurn && slices.ContainsFunc(entries, func(e Entry) bool { return e.Holder == n.About }):
		case slices.ContainsFunc(notes, func(other Note) bool { return other.Reason == n.Reason && other.Text == n.Text }):
		default:
			notes = append(notes, n)
		}
	}
	slices.SortStableFunc(notes, func(a, b Note) int { return a.Time.Compare(b.Time) })
	return notes
}

// LastSeen returns the last occurrence of an event. The field depends on the API that wrote it.
func LastSeen(e corev1.Event) time.Time {
	switch {
	case e.Series != nil:
		return e.Series.LastObservedTime.Time
	case !e.LastTimestamp.IsZero():
		return e.LastTimestamp.Time
	}
	return e.EventTime.Time
}
