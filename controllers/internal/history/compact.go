package history

import (
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// entry is a PastTurn with the lock versions in which it started and ended.
type entry struct {
	v1alpha1.PastTurn
	startedAt int64 // zero if unknown
	ended     int64 // zero if the hold is open
	// startedBeforeBatch is true if the hold started before its batch, so the history may already contain its start.
	startedBeforeBatch bool
}

func (t entry) isOpen() bool { return t.State == v1alpha1.TurnHolding }

// end returns the end of a hold, or its start if it is open.
func (t entry) end() time.Time {
	if t.Until == nil {
		return t.HeldSince.Time
	}
	return t.Until.Time
}

// longest returns the duration of a hold, or the maximum duration of merged holds.
func (t entry) longest() time.Duration {
	if t.Longest != nil {
		return t.Longest.Duration
	}
	return max(0, t.end().Sub(t.HeldSince.Time))
}

// compact merges adjacent holds, which are sorted by start, until they fit the limit. It prefers holds that are short
// relative to their age. Open holds and those that continue a stored hold are never merged, so the result can exceed
// the limit.
func compact(turns []entry, most int, now time.Time) []entry {
	for len(turns) > most {
		first, second := cheapestPair(turns, now)
		if first < 0 {
			break
		}
		turns[first] = merge(turns[first], turns[second])
		turns = slices.Delete(turns, second, second+1)
	}
	return turns
}

// cheapestPair returns the index of the adjacent holds whose merge loses the least detail, or -1. A gap is never
// merged with a hold.
func cheapestPair(turns []entry, now time.Time) (first, second int) {
	first, second = -1, -1
	least, before := math.Inf(1), -1
	for i, t := range turns {
		if t.isOpen() || t.startedBeforeBatch {
			continue
		}
		if before >= 0 && isGap(turns[before]) == isGap(t) {
			if cost := mergeCost(turns[before].HeldSince.Time, t.end(), now); cost < least {
				least, first, second = cost, before, i
			}
		}
		before = i
	}
	return first, second
}

// mergeCost returns the length of a period relative to its age.
func mergeCost(from, to, now time.Time) float64 {
	age := max(now.Sub(to), 0) + time.Second
	return float64(to.Sub(from)) / float64(age)
}

func isGap(t entry) bool { return t.State == v1alpha1.TurnsMissing }

// merge combines two holds.
func merge(a, b entry) entry {
	until := a.end()
	if b.end().After(until) {
		until = b.end()
	}
	both := entry{
		PastTurn:  v1alpha1.PastTurn{State: a.State, HeldSince: a.HeldSince, Until: &metav1.Time{Time: until}},
		startedAt: min(a.startedAt, b.startedAt), ended: max(a.ended, b.ended),
	}
	if isGap(a) {
		return both
	}
	both.State = v1alpha1.TurnsSummedUp
	both.Turns = max(a.Turns, 1) + max(b.Turns, 1)
	both.Holder = a.Holder
	both.Longest = &metav1.Duration{Duration: a.longest()}
	if b.longest() > a.longest() {
		both.Holder = b.Holder
		both.Longest.Duration = b.longest()
	}
	both.Longest.Duration = both.Longest.Truncate(time.Millisecond)
	return both
}
