package history

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The bounds of what is kept. A turn needs about 160 bytes in the API server, so a full history has
// about 11 KiB, and 10,000 of them 110 MB.
const (
	maxStored  = 64                 // turns in a LockHistory
	maxPending = 16                 // turns of a lock in memory
	maxAge     = 7 * 24 * time.Hour // of a turn in a LockHistory
)

// batch has the turns of a lock that have yet to be stored. The zero value has none.
type batch struct {
	lock    *v1alpha1.DistLock // the last version in which a hold began or ended
	before  int64              // the lock's version before the first change
	token   int64              // the lock's token then
	since   time.Time          // when the first change was seen
	entries []entry
	// Which write it is after a pause in which nothing happened.
	isFirst, isSecond bool
}

// observe adds what a new version of a lock shows. before is nil for a new lock.
func (b *batch) observe(before, now *v1alpha1.DistLock, changes []metrics.HoldChange, at time.Time) {
	if before == nil {
		before = &v1alpha1.DistLock{}
	}
	if b.lock == nil {
		b.before, b.token, b.since = versionBefore(before), before.Status.FencingToken, at
	}
	b.lock = now
	version, skipped := objects.VersionOf(now), skippedVersions(before, now)
	for _, c := range changes {
		from := now
		if c.Ending != "" {
			from = before
		}
		i := slices.IndexFunc(from.Status.Holders, func(h v1alpha1.Hold) bool { return h.Owner == c.Owner && h.FencingToken == c.Token })
		if i < 0 {
			continue // the lock was deleted and created again meanwhile
		}
		b.put(entryOf(from.Status.Holders[i], c, version, skipped, at))
	}
	slices.SortStableFunc(b.entries, compareEntries)
	b.entries = compact(b.entries, maxPending, at)
}

func versionBefore(l *v1alpha1.DistLock) int64 {
	if l.ResourceVersion == "" {
		return 0
	}
	return objects.VersionOf(l)
}

// skippedVersions reports whether a watch that was interrupted has not shown all versions of a lock,
// and somebody may have held it in between. The token of a grant tells which version the grant
// replaced (see nextToken in package protocol).
func skippedVersions(before, now *v1alpha1.DistLock) bool {
	next := max(before.Status.FencingToken+1, versionBefore(before), now.Spec.MinFencingToken)
	return before.ResourceVersion != "" && slices.ContainsFunc(now.Status.Holders, func(h v1alpha1.Hold) bool {
		return h.FencingToken > next && (h.Ref == nil || h.Ref.APIVersion != v1alpha1.SeveralLocks) // several locks share the greatest token
	})
}

func entryOf(h v1alpha1.Hold, c metrics.HoldChange, version int64, skipped bool, at time.Time) entry {
	t := entry{PastTurn: v1alpha1.PastTurn{
		Holder: protocol.HistoryNameOf(h.Owner, h.Ref), State: v1alpha1.TurnHolding, HeldSince: metav1.NewTime(c.Since), FencingToken: h.FencingToken,
	}}
	if h.Mode != v1alpha1.Exclusive {
		t.Mode = h.Mode
	}
	if !c.Waited.IsZero() && c.Since.Sub(c.Waited) >= time.Second {
		t.WaitingSince = &metav1.Time{Time: c.Waited}
	}
	if c.Ending == "" {
		t.startedAt = version
		return t
	}
	t.earlier, t.ended, t.Until = true, version, &metav1.Time{Time: at}
	if t.State = string(c.Ending); skipped {
		t.State = v1alpha1.TurnUnknown
	}
	return t
}

// put adds a turn, in place of what was known when it began.
func (b *batch) put(t entry) {
	if i := slices.IndexFunc(b.entries, t.continues); i >= 0 {
		t.startedAt, t.earlier = b.entries[i].startedAt, b.entries[i].earlier
		if t.WaitingSince == nil { // after a restart, nobody has seen it wait
			t.WaitingSince = b.entries[i].WaitingSince
		}
		b.entries[i] = t
		return
	}
	b.entries = append(b.entries, t)
}

// continues reports whether a turn is another one that had not ended yet.
func (t entry) continues(earlier entry) bool {
	return earlier.isOpen() && protocol.MatchesName(earlier.Holder, t.Holder) && earlier.FencingToken == t.FencingToken
}

func compareEntries(a, b entry) int {
	return cmp.Or(a.HeldSince.Compare(b.HeldSince.Time), cmp.Compare(a.FencingToken, b.FencingToken))
}

// followedBy returns the batch with what came after it.
func (b *batch) followedBy(later *batch) *batch {
	if later.lock == nil {
		return b
	}
	b.lock = later.lock
	for _, t := range later.entries {
		b.put(t)
	}
	b.entries = compact(b.entries, maxPending, later.since)
	return b
}

// addTo adds the turns to a history. It reports whether that changes anything: they may all be in
// there already, if the answer to an earlier write was lost. watchedSince is from when on this
// process has seen all changes.
func (b *batch) addTo(h *v1alpha1.LockHistory, watchedSince, now time.Time) bool {
	version := objects.VersionOf(b.lock)
	if h.LockVersion >= version {
		return false
	}
	stored := make([]entry, 0, len(h.Turns)+len(b.entries)+1)
	for _, t := range h.Turns {
		stored = append(stored, entry{PastTurn: t})
	}
	all := batch{entries: stored}
	switch {
	case h.LockVersion == 0 && b.token == 0:
		h.RecordedSince = b.lock.CreationTimestamp
	case h.LockVersion == 0:
		h.RecordedSince = metav1.NewTime(b.since)
	case h.LockVersion < b.before && h.FencingToken != b.token:
		until := watchedSince
		if until.Before(h.RecordedUntil.Time) {
			until = b.since // this process has seen them, and had no room for them
		}
		all.put(gap(h.RecordedUntil.Time, until))
	}
	for _, t := range b.entries {
		switch {
		case max(t.startedAt, t.ended) <= h.LockVersion: // it is in there
		case t.State == v1alpha1.TurnsSummedUp && t.startedAt <= h.LockVersion: // a part of it is
			all.put(gap(h.RecordedUntil.Time, t.end()))
		default:
			all.put(t)
		}
	}
	for i := range all.entries {
		all.entries[i].earlier = false
	}
	all.closeUnobserved(b.lock, watchedSince)
	slices.SortStableFunc(all.entries, compareEntries)
	h.Turns = trim(h, all.entries, now)
	h.LockVersion, h.FencingToken, h.RecordedUntil = version, b.lock.Status.FencingToken, metav1.NewTime(now)
	return true
}

// gap is a time in which there may have been turns that nobody recorded. It is never negative,
// although the times may be of two clocks.
func gap(from, to time.Time) entry {
	if to.Before(from) {
		to = from
	}
	return entry{PastTurn: v1alpha1.PastTurn{State: v1alpha1.TurnsMissing, HeldSince: metav1.NewTime(from), Until: &metav1.Time{Time: to}}}
}

// closeUnobserved ends the turns that had not ended when they were stored, and that ended while nobody
// watched.
func (b *batch) closeUnobserved(lock *v1alpha1.DistLock, watchedSince time.Time) {
	for i, t := range b.entries {
		held := slices.ContainsFunc(lock.Status.Holders, func(h v1alpha1.Hold) bool {
			return h.FencingToken == t.FencingToken && protocol.MatchesName(t.Holder, protocol.HistoryNameOf(h.Owner, h.Ref))
		})
		if t.isOpen() && !held {
			b.entries[i].State = v1alpha1.TurnUnknown
			b.entries[i].Until = gap(t.HeldSince.Time, watchedSince).Until
		}
	}
}

// trim returns the turns that a history keeps. If it forgets some, RecordedSince says so.
func trim(h *v1alpha1.LockHistory, turns []entry, now time.Time) []v1alpha1.PastTurn {
	turns = compact(turns, maxStored, now)
	kept := make([]v1alpha1.PastTurn, 0, len(turns))
	for i, t := range turns {
		tooMany := len(turns)-i > maxStored
		if !tooMany && (t.isOpen() || now.Sub(t.end()) <= maxAge) {
			kept = append(kept, t.PastTurn)
		} else if !t.isOpen() && t.end().After(h.RecordedSince.Time) { // the lock itself shows those that are open
			h.RecordedSince = metav1.NewTime(t.end())
		}
	}
	return kept
}
