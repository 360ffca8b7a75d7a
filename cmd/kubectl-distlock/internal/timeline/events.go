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
	waits := map[types.UID][]time.Time{}
	for _, e := range b.Events {
		if e.Reason == diagnosis.EventWaiting {
			waits[e.InvolvedObject.UID] = append(waits[e.InvolvedObject.UID], LastSeen(e))
		}
	}
	for _, e := range b.Events {
		holder, hold := "Job/"+e.InvolvedObject.Name, diagnosis.HoldOf(&e)
		if e.Reason != diagnosis.EventGranted || hold.Token <= written || b.find(holder, hold.Token) != nil {
			continue
		}
		entry := Entry{Holder: holder, State: Unknown, HeldSince: LastSeen(e), Token: hold.Token, Mode: hold.Mode, mayHaveWaited: true}
		for _, since := range waits[e.InvolvedObject.UID] {
			if since.Before(entry.HeldSince) {
				entry.WaitingSince = since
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
	lastRevoked := map[int64]time.Time{} // by token
	for _, event := range b.Events {
		if event.Reason == diagnosis.EventRevoked {
			token := diagnosis.HoldOf(&event).Token
			lastRevoked[token] = laterOf(lastRevoked[token], LastSeen(event))
		}
	}
	longestWait := map[time.Time]time.Time{} // its start, by the time of the grant in UTC
	for _, e := range b.entries {
		since, found := longestWait[e.HeldSince.UTC()]
		if !e.WaitingSince.IsZero() && (!found || e.WaitingSince.Before(since)) {
			longestWait[e.HeldSince.UTC()] = e.WaitingSince
		}
	}
	for i, e := range b.entries {
		revoked, wasRevoked := lastRevoked[e.Token]
		since, wentToWaiter := longestWait[e.Until.UTC()]
		if wasRevoked && e.State == Unknown && !e.Until.IsZero() && wentToWaiter && !since.After(revoked) {
			b.entries[i].State = Revoked
		}
	}
}

// notesFromEvents returns the events that the entries don't already cover. An event on both the lock and a Job counts
// once.
func notesFromEvents(events []corev1.Event, entries []Entry, from time.Time) (notes []Note) {
	type content struct{ reason, text string }
	holders, noted := sets.New[string](), sets.New[content]()
	for _, e := range entries {
		holders.Insert(e.Holder)
	}
	for _, e := range events {
		n := Note{Time: LastSeen(e), About: e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name, Reason: e.Reason, Text: e.Message}
		isTurn := e.Reason == diagnosis.EventGranted || e.Reason == diagnosis.EventWaiting
		switch {
		case n.Time.Before(from):
		case isTurn && holders.Has(n.About):
		case noted.Has(content{n.Reason, n.Text}):
		default:
			notes = append(notes, n)
			noted.Insert(content{n.Reason, n.Text})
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
