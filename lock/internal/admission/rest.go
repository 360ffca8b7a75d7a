package admission

import (
	"math/rand/v2"
	"time"
)

// restAfter returns how long an overloaded client queues no multi-lock request, after one has waited for
// the given time. No lock counts such waiters, so that wait is the only measure of their number.
func restAfter(waited, timeout time.Duration) time.Duration {
	share := waited.Seconds() / timeout.Seconds()
	longest := min(3*timeout, maxRest)
	return time.Duration(min(4*share*share, 1) * (1 - rand.Float64()*0.75) * float64(longest))
}

// restAmong returns how long an overloaded client queues no further request, so that many clients don't fill
// the queue at once. On average, it allows each client twice its share of the grants.
func restAmong(load Load, timeout time.Duration) time.Duration {
	if load.Rivals < manyRivals {
		return 0
	}
	return rand.N(1 + min(time.Duration(load.Rivals)*load.boundedPace(), 2*timeout, maxRest))
}

// mustRest reports whether the client may not queue any request of an overloaded class now.
func (l *Line) mustRest(load Load, now time.Time) bool {
	resting := now.Before(l.restUntil)
	switch {
	case load.Outdated:
		return true
	case l.multiLock:
		resting = resting && load.Rivals > minQueue // with fewer, one request each makes no long queue
		return resting || l.admitted > 0 || load.MultiLockWaits
	}
	subsided := len(l.outside) == 1 && load.Waiting < minQueue
	return resting && !subsided
}
