package linearizability

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

const (
	// tickInterval is the pause between two ticks.
	tickInterval = 200 * time.Millisecond
	// maxWriteLatency is the write latency above which the machine is too busy for timing checks.
	maxWriteLatency = time.Second
)

// period is a span of time on the clock of history.Now.
type period struct{ from, to int64 }

func (p period) length() time.Duration { return time.Duration(p.to - p.from) }

func (p period) overlaps(other period) bool { return p.from < other.to && other.from < p.to }

// tick is a successful write by the test, which stored a revision within a period. Ticks date the versions of other
// objects, whose own timestamps come from clocks that the run falsifies.
type tick struct {
	period
	revision int64
}

// storedHold is a hold in one version of a lock. Its period includes every instant at which that version may have been
// the current one.
type storedHold struct {
	period
	v1alpha1.Hold
}

// timeline tells when locks were held, according to their stored versions. The workers' histories can't tell that: a
// claim can be withdrawn before its worker sees the grant, and a Job holds its lock before and after its process runs.
type timeline struct {
	holds      map[string][]storedHold // by lock
	responsive []period                // writes were fast
	stalls     []period                // writes were slow or failed
	expiries   []period                // a hold may have expired
}

// newTimeline dates the versions of locks. Versions and ticks must be in the order in which they were stored.
func newTimeline(versions []invariants.Version, ticks []tick) *timeline {
	l := &timeline{holds: map[string][]storedHold{}}
	for i := 1; i < len(ticks); i++ {
		gap := period{ticks[i-1].to, ticks[i].to}
		if gap.length() > tickInterval+maxWriteLatency {
			l.stalls = append(l.stalls, gap)
		} else {
			l.responsive = append(l.responsive, gap)
		}
	}
	byLock := map[string][]*v1alpha1.DistLock{}
	for _, v := range versions {
		if lock, ok := v.Object.(*v1alpha1.DistLock); ok {
			byLock[lock.Name] = append(byLock[lock.Name], lock)
		}
	}
	for _, all := range byLock {
		l.addLock(all, ticks)
	}
	return l
}

// addLock adds the versions of one lock.
func (l *timeline) addLock(versions []*v1alpha1.DistLock, ticks []tick) {
	renewed := map[string]int64{} // when each renewal was stored, at the earliest
	for i, lock := range versions {
		current := period{storedWithin(lock, ticks).from, math.MaxInt64}
		if i+1 < len(versions) {
			current.to = storedWithin(versions[i+1], ticks).to
		}
		for _, h := range lock.Status.Holders {
			l.holds[lock.Name] = append(l.holds[lock.Name], storedHold{current, h})
			renewal := fmt.Sprint(h.Owner, h.RenewTime.UnixMicro())
			renewed[renewal] = cmp.Or(renewed[renewal], current.from)
			if h.LeaseDurationSeconds != nil && current.to-renewed[renewal] > int64(lease) {
				l.expiries = append(l.expiries, current)
			}
		}
	}
}

// storedWithin returns a period in which a version was stored.
func storedWithin(lock *v1alpha1.DistLock, ticks []tick) period {
	revision, _ := strconv.ParseInt(lock.ResourceVersion, 10, 64)
	next, _ := slices.BinarySearchFunc(ticks, revision, func(t tick, revision int64) int { return cmp.Compare(t.revision, revision) })
	within := period{0, math.MaxInt64}
	if next > 0 {
		within.from = ticks[next-1].from
	}
	if next < len(ticks) {
		within.to = ticks[next].to
	}
	return within
}

// judgedTime returns for how much of a window a free lock would count as idle. That excludes the stalls, and the time
// that no two ticks enclose.
func (l *timeline) judgedTime(window period) (total time.Duration) {
	for _, p := range l.responsive {
		total += max(0, period{max(p.from, window.from), min(p.to, window.to)}.length())
	}
	return total
}

// idle returns how long a turn waited for no reason within a window: in total, and at most without interruption.
func (l *timeline) idle(t *history.Turn, turns []*history.Turn, window period) (total, longest time.Duration) {
	free := max(t.Requested, window.from)
	end := min(max(t.Granted, t.Refused), window.to)
	if end <= free {
		return 0, 0
	}
	reasons := append(l.reasonsToWait(t, turns), period{end, end})
	slices.SortFunc(reasons, func(a, b period) int { return cmp.Compare(a.from, b.from) })
	for _, r := range reasons {
		gap := max(0, period{free, min(r.from, end)}.length())
		total += gap
		longest = max(longest, gap)
		free = max(free, min(r.to, end))
	}
	return total, longest
}

// reasonsToWait returns the periods in which a turn could not expect to start. Its own hold is no reason, because a
// waiter that doesn't learn of its grant has lost a wakeup too.
func (l *timeline) reasonsToWait(t *history.Turn, turns []*history.Turn) []period {
	reasons := slices.Clone(l.stalls)
	for lock := range strings.SplitSeq(t.Lock, ",") {
		for _, h := range l.holds[lock] {
			own := h.FencingToken == t.Token || (h.Ref != nil && h.Ref.Name == t.Name)
			if !own {
				reasons = append(reasons, h.period)
			}
		}
	}
	for _, other := range turns { // local turns pass a hold on without a write
		if t.Local != 0 && other.Local == t.Local && other != t && other.Granted != 0 {
			reasons = append(reasons, period{other.Granted, cmp.Or(other.ReleaseStarted, math.MaxInt64)})
		}
	}
	return reasons
}
