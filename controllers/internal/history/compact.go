package history

import (
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// entry is a PastTurn, with the versions of the lock that showed it.
type entry struct {
	v1alpha1.PastTurn
	startedAt int64 // 0: not known
	ended     int64 // 0: it has not ended
	// earlier: it began before the batch that it is in. So the history may have its beginning, and
	// it must be found there.
	earlier bool
}

func (t entry) isOpen() bool { return t.State == v1alpha1.TurnHolding }

// end returns when a turn ended; for one that has not, when it began.
func (t entry) end() time.Time {
	if t.Until == nil {
		return t.HeldSince.Time
	}
	return t.Until.Time
}

// longest returns how long a turn, or the longest of several, lasted.
func (t entry) longest() time.Duration {
	if t.Longest != nil {
		return t.Longest.Duration
	}
	return max(0, t.end().Sub(t.HeldSince.Time))
}

// compact makes at most so many turns of some that are in the order in which they began. It puts
// neighbors together: first those that are short compared with how long ago they were. So long
// turns and recent ones stay as they are. It keeps more if too many have not ended, or have to be found
// in the history.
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

// cheapestPair returns the two neighbors with which the least is lost; -1: there are none. A gap
// stays apart from turns.
func cheapestPair(turns []entry, now time.Time) (first, second int) {
	first, second = -1, -1
	least, before := math.Inf(1), -1
	for i, t := range turns {
		if t.isOpen() || t.earlier {
			continue
		}
		if before >= 0 && isGap(turns[before]) == isGap(t) {
			span := t.end().Sub(turns[before].HeldSince.Time)
			age := max(now.Sub(t.end()), 0) + time.Second
			if cost := float64(span) / float64(age); cost < least {
				least, first, second = cost, before, i
			}
		}
		before = i
	}
	return first, second
}

func isGap(t entry) bool { return t.State == v1alpha1.TurnsMissing }

// merge returns one turn for two.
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
	both.State, both.Turns = v1alpha1.TurnsSummedUp, max(a.Turns, 1)+max(b.Turns, 1)
	both.Holder, both.Longest = a.Holder, &metav1.Duration{Duration: a.longest()}
	if b.longest() > a.longest() {
		both.Holder, both.Longest.Duration = b.Holder, b.longest()
	}
	both.Longest.Duration = both.Longest.Truncate(time.Millisecond)
	return both
}
