package linearizability

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// These checks hold only while nothing fails. Each returns a line per violation.

const (
	// The workers use the shortest allowed lease, so that a short run covers many expirations.
	leaseSeconds = 3
	lease        = leaseSeconds * time.Second
	// maxIdleTime is how long a lock with waiters may stay free. It is usually milliseconds, but a busy control plane can
	// take seconds.
	maxIdleTime = 10 * time.Second
	// maxRecoveryTime is the same after a fault: the rest of a dead holder's lease, plus a control plane restart.
	maxRecoveryTime = lease + 15*time.Second
	// Requests within orderTolerance may be served in either order, because the queue is ordered by the second, and a direct
	// request follows only the stored waiters. Package invariants checks the stored queue.
	orderTolerance = maxIdleTime
	// faultFreeTime is the default duration of the fault-free phase. The checks are vacuous unless it exceeds their bounds.
	faultFreeTime = 3 * maxIdleTime
)

// checkProgress checks that no request waits after a given time while all its locks are free. The free periods
// add up, so that later requests can't hide a lost wakeup. It ignores Jobs, whose processes start long after the grant.
func (l *timeline) checkProgress(turns []*history.Turn, since int64) (broken []string) {
	for _, t := range turns {
		if t.Job {
			continue
		}
		idle, _ := l.idle(t, turns, period{since, math.MaxInt64})
		if idle > maxIdleTime {
			broken = append(broken, fmt.Sprintf("%s: it was free for %s while %s waited, which got token %d (0: none)", t.Lock, idle, t.Name, t.Token))
		}
	}
	return broken
}

// checkJudgedTime checks that checkProgress could have failed in a fault-free phase that is long enough for that.
func (l *timeline) checkJudgedTime(phase period) (undecided []string) {
	judged := l.judgedTime(phase)
	if phase.length() <= maxIdleTime || judged > maxIdleTime {
		return nil
	}
	return []string{fmt.Sprintf("writes were fast for only %s of the fault-free phase, and a lost wakeup shows only after %s", judged, maxIdleTime)}
}

// checkOrder checks that the requests since a given time are granted in arrival order. Multi-lock requests yield unless
// they are moved ahead, and local turns have no queue position. A client's waiters lose theirs if its hold expires.
func (l *timeline) checkOrder(turns []*history.Turn, since int64) (broken []string) {
	disruptions := slices.Concat(l.stalls, l.expiries)
	for _, a := range turns {
		if a.Requested <= since || a.Granted == 0 || a.AllLocks != "" || a.Local != 0 {
			continue
		}
		if slices.ContainsFunc(disruptions, period{a.Requested, a.Granted}.overlaps) {
			continue
		}
		for _, b := range turns {
			if b.Lock != a.Lock || b.Granted == 0 || b.Local != 0 || history.Ahead(b.AllLocks) > 0 {
				continue
			}
			later := time.Duration(b.Requested - a.Requested)
			if later > orderTolerance && b.Token < a.Token {
				broken = append(broken, fmt.Sprintf("%s: %s got it with token %d before %s with token %d, and had asked %s later",
					a.Lock, b.Name, b.Token, a.Name, a.Token, later))
			}
		}
	}
	return broken
}

// recoveries returns, for each fault class, the longest time that a lock stayed free between the end of a fault and the
// next fault, while an earlier request waited for its grant. It ignores Jobs and multi-lock requests.
func (l *timeline) recoveries(turns []*history.Turn, all []injected) map[string]time.Duration {
	longest := map[string]time.Duration{}
	for _, f := range all {
		calm := period{f.ended, math.MaxInt64}
		for _, other := range all {
			if other.ended > f.ended {
				calm.to = min(calm.to, other.began)
			}
		}
		for _, t := range turns {
			waited := t.Requested < f.ended && t.Granted > f.ended
			if waited && calm.length() > 0 && !t.Job && !history.IsMultiLock(t.Lock) {
				_, idle := l.idle(t, turns, calm)
				longest[f.class] = max(longest[f.class], idle.Round(time.Millisecond))
			}
		}
	}
	return longest
}

// checkRecoveryTimes checks the recovery time of each fault class.
func checkRecoveryTimes(recoveries map[string]time.Duration) (broken []string) {
	for class, took := range recoveries {
		if took > maxRecoveryTime {
			broken = append(broken, fmt.Sprintf("a lock with waiters was free for %s after %q, more than %s", took, class, maxRecoveryTime))
		}
	}
	return broken
}
