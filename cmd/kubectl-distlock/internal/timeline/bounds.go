package timeline

import (
	"cmp"
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// endBeforeNext ends each hold no later than the start of the next one, unless both are Shared. The recorded end can be
// missing or too late. A Job's hold does not end a pause, because the Job may have named it.
func (b *builder) endBeforeNext() {
	var holds []*Entry
	for i, e := range b.entries {
		if e.Token != 0 {
			holds = append(holds, &b.entries[i])
		}
	}
	// Among the holds that began at the same time, none is followed by a greater token, so none ends another.
	slices.SortFunc(holds, func(x, y *Entry) int { return cmp.Or(x.HeldSince.Compare(y.HeldSince), cmp.Compare(y.Token, x.Token)) })
	var all, exclusive, otherThanJobs laterHolds
	for _, e := range slices.Backward(holds) {
		next := exclusive.firstAbove(e.Token)
		if e.Mode == v1alpha1.Exclusive {
			next = all.firstAbove(e.Token)
			exclusive = exclusive.with(e)
		}
		if e.isPause() {
			next = otherThanJobs.firstAbove(e.Token)
		}
		if !e.isJob() {
			otherThanJobs = otherThanJobs.with(e)
		}
		all = all.with(e)
		if next != nil && e.State != Holding && next.HeldSince.Before(firstNonZero(e.Until, b.now)) {
			e.Until = next.HeldSince
		}
	}
}

// laterHolds are the holds that can end an earlier one, latest first. Their tokens decrease, because a hold hides every later
// one whose token is not greater.
type laterHolds []*Entry

// above returns the holds whose tokens are greater than a token.
func (holds laterHolds) above(token int64) laterHolds {
	count, _ := slices.BinarySearchFunc(holds, token, func(e *Entry, token int64) int { return cmp.Compare(token, e.Token) })
	return holds[:count]
}

// firstAbove returns the earliest hold with a greater token, or nil.
func (holds laterHolds) firstAbove(token int64) *Entry {
	if greater := holds.above(token); len(greater) > 0 {
		return greater[len(greater)-1]
	}
	return nil
}

// with adds a hold that began no later than the others. It invalidates the receiver.
func (holds laterHolds) with(earliest *Entry) laterHolds {
	return append(holds.above(earliest.Token), earliest)
}

// narrowGaps shrinks each gap by the periods in which a known holder had the lock exclusively. Jobs can hold it
// during a pause, so that does not count.
func (b *builder) narrowGaps() {
	var byStart []period
	for _, e := range b.entries {
		if e.Mode == v1alpha1.Exclusive && e.State != Unknown && !e.isPause() {
			byStart = append(byStart, period{start: e.HeldSince, end: e.end(b.now)})
		}
	}
	slices.SortFunc(byStart, func(x, y period) int { return x.start.Compare(y.start) })
	byEnd := slices.SortedFunc(slices.Values(byStart), func(x, y period) int { return x.end.Compare(y.end) })
	for i := range b.entries {
		gap := &b.entries[i]
		if gap.State != Gap {
			continue
		}
		for _, held := range byStart {
			if held.end.After(gap.HeldSince) && !held.start.After(gap.HeldSince.Add(precision)) {
				gap.HeldSince = held.end
			}
		}
		for _, held := range slices.Backward(byEnd) {
			if held.start.Before(gap.Until) && !held.end.Before(gap.Until.Add(-precision)) {
				gap.Until = held.start
			}
		}
	}
}
