package linearizability

import (
	"fmt"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// The workers have the shortest lease that is allowed, so that much happens within a
// minute.
const (
	leaseSeconds = 3
	lease        = leaseSeconds * time.Second
)

// recovery is how long after a fault a lock may be free while somebody waits for it: the
// rest of a dead holder's lease, and the time that a control plane needs to start again.
const recovery = lease + 15*time.Second

// tooLate is how the report of a recovery that took longer begins.
const tooLate = "it took too long until all locks were granted again:"

// slow checks that after each class of faults, everything works again in time.
func slow(recoveries map[string]time.Duration) (broken []string) {
	for class, took := range recoveries {
		if took > recovery {
			broken = append(broken, fmt.Sprintf("%s %s after %q, more than %s", tooLate, took, class, recovery))
		}
	}
	return broken
}

// recoveries returns, for each class of faults, the longest time that a lock was free after
// the end of a fault, although somebody had waited for it since before that. If something
// else failed in that time, it doesn't count.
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

// nextGrant returns the first grant after a given time, if its holder was waiting then. It
// also returns since when nobody held the lock and worked. Jobs don't count: a Job is
// granted the lock some time before its pod knows. Who waits for several locks keeps nobody from
// using one that is free.
func nextGrant(turns []*history.Turn, lock string, after int64) (free, granted int64) {
	free = after
	var next *history.Turn
	waited := false
	for _, t := range turns {
		switch {
		case t.Lock != lock || t.Granted == 0:
		case t.Granted >= after:
			waited = waited || t.Asked < after && t.With == ""
			if next == nil || t.Granted < next.Granted {
				next = t
			}
		case t.Given != 0 || t.Job:
			free = max(free, t.Over())
		}
	}
	if !waited || next.Job {
		return 0, 0
	}
	for _, t := range turns {
		if t.Lock == lock && history.Ahead(t.With) > 0 && t.Asked < next.Granted { // it may keep the lock while it waits for another one
			free = max(free, min(max(t.Granted, t.Refused), next.Granted))
		}
	}
	return free, next.Granted
}
