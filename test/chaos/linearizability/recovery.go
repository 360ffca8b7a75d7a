package linearizability

import (
	"fmt"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// The workers use the shortest allowed lease, so that a one-minute run covers many expirations.
const (
	leaseSeconds = 3
	lease        = leaseSeconds * time.Second
)

// recovery is how long a lock with waiters may stay free after a fault: the rest of a dead holder's lease, plus a
// control plane restart.
const recovery = lease + 15*time.Second

// recoveryLimit is the prefix of the finding for a slow recovery.
const recoveryLimit = "it took too long until all locks were granted again:"

// checkRecoveryTimes checks the recovery time of each fault class.
func checkRecoveryTimes(recoveries map[string]time.Duration) (broken []string) {
	for class, took := range recoveries {
		if took > recovery {
			broken = append(broken, fmt.Sprintf("%s %s after %q, more than %s", recoveryLimit, took, class, recovery))
		}
	}
	return broken
}

// recoveries returns, for each fault class, the longest time that a lock with an earlier waiter stayed free after the
// fault had ended. Periods with another fault are ignored.
func recoveries(turns []*history.Turn, all []injected) map[string]time.Duration {
	longest, locks := map[string]time.Duration{}, map[string]bool{}
	for _, t := range turns {
		locks[t.Lock] = true
	}
	for _, f := range all {
		works, took := f.ended, int64(0)
		for name := range locks {
			if free, granted := nextGrant(turns, name, f.ended); granted > free {
				works, took = max(works, granted), max(took, granted-free)
			}
		}
		disturbed := slices.ContainsFunc(all, func(other injected) bool { return other != f && other.began < works && other.ended > f.ended })
		if !disturbed {
			longest[f.class] = max(longest[f.class], time.Duration(took))
		}
	}
	return longest
}

// nextGrant returns the first grant after a time to a request that was already waiting, and when the lock became free.
// It ignores Jobs and multi-lock requests.
func nextGrant(turns []*history.Turn, lock string, after int64) (free, granted int64) {
	free = after
	var next *history.Turn
	waited := false
	for _, t := range turns {
		switch {
		case t.Lock != lock || t.Granted == 0:
		case t.Granted >= after:
			waited = waited || t.Requested < after && t.AllLocks == ""
			if next == nil || t.Granted < next.Granted {
				next = t
			}
		case t.ReleaseStarted != 0 || t.Job:
			free = max(free, t.EarliestEnd())
		}
	}
	if !waited || next.Job {
		return 0, 0
	}
	for _, t := range turns {
		if t.Lock == lock && history.Ahead(t.AllLocks) > 0 && t.Requested < next.Granted { // it may reserve the lock while it waits for another
			free = max(free, min(max(t.Granted, t.Refused), next.Granted))
		}
	}
	return free, next.Granted
}
