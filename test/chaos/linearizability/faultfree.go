package linearizability

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// These checks hold only without faults. Each returns a line per violation among the requests since a given time.

const (
	// Requests within orderTolerance may be served in either order, because the queue is ordered by the second, and a direct
	// request follows only the stored waiters. Package invariants checks the stored queue.
	orderTolerance = maxIdleTime
	// maxIdleTime is how long a lock with waiters may stay free. It is usually milliseconds, but a busy control plane can
	// take seconds.
	maxIdleTime = 10 * time.Second
)

// checkOrder checks that requests are granted in arrival order. Multi-lock requests yield unless they are moved ahead,
// and local turns have no queue position.
func checkOrder(turns []*history.Turn, since int64) (broken []string) {
	for _, a := range turns {
		if a.Requested <= since || a.AllLocks != "" || a.Local != 0 {
			continue
		}
		for _, b := range turns {
			if b.Local != 0 || history.Ahead(b.AllLocks) > 0 {
				continue
			}
			if a.Lock == b.Lock && a.Granted != 0 && b.Granted != 0 && b.Requested-a.Requested > int64(orderTolerance) && b.Token < a.Token {
				broken = append(broken, fmt.Sprintf("%s: %s got it with token %d before %s with token %d, and had asked %s later",
					a.Lock, b.Process, b.Token, a.Process, a.Token, time.Duration(b.Requested-a.Requested)))
			}
		}
	}
	return broken
}

// checkProgress checks that no request waits while all its locks are free.
func checkProgress(turns []*history.Turn, since int64) (broken []string) {
	each := turnsByLock(turns, nil)
	for _, t := range turns {
		locks := strings.Split(t.Lock, ",")
		waitedUntil := max(t.Granted, t.Refused)
		if t.Requested < since || waitedUntil == 0 || t.Job {
			continue
		}
		free := t.Requested
		for _, other := range each {
			if other == t || !slices.Contains(locks, other.Lock) || other.Requested > waitedUntil {
				continue
			}
			if history.Ahead(other.AllLocks) > 0 { // it may reserve the lock while it waits for another
				free = max(free, min(max(other.Granted, other.Refused), waitedUntil))
			}
			if other.Granted != 0 && other.Granted < waitedUntil {
				free = max(free, other.Granted, min(other.EarliestEnd(), waitedUntil))
			}
		}
		if waited := time.Duration(waitedUntil - free); waited > maxIdleTime {
			broken = append(broken, fmt.Sprintf("%s: it was free for %s while %s waited, which got token %d (0: none)", t.Lock, waited, t.Process, t.Token))
		}
	}
	return broken
}
