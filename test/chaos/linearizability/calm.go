package linearizability

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// These checks are only true while nothing fails. Each looks at the requests since a given
// time, and returns a line for each one that breaks it.

const (
	// If two requests come within sameTime, they may be in either order. The queue is
	// ordered by the second. And a program that asks directly only comes after those that
	// the controller has put into the queue. Package invariants checks that nobody overtakes
	// these.
	sameTime = prompt
	// prompt is how long a lock may be free while somebody waits for it. Usually, it is
	// some milliseconds. But on a busy machine, the control plane itself takes seconds.
	prompt = 10 * time.Second
)

// overtaken checks that nobody who came later is granted the lock sooner. Who wants several locks lets
// others go first, unless it goes ahead of them. Local turns have no places of their own in the queue.
func overtaken(turns []*history.Turn, since int64) (broken []string) {
	for _, a := range turns {
		if a.Asked <= since || a.With != "" || a.Local != 0 {
			continue
		}
		for _, b := range turns {
			if b.Local != 0 || history.Ahead(b.With) > 0 {
				continue
			}
			if a.Lock == b.Lock && a.Granted != 0 && b.Granted != 0 && b.Asked-a.Asked > int64(sameTime) && b.Token < a.Token {
				broken = append(broken, fmt.Sprintf("%s: %s got it with token %d before %s with token %d, and had asked %s later",
					a.Lock, b.Process, b.Token, a.Process, a.Token, time.Duration(b.Asked-a.Asked)))
			}
		}
	}
	return broken
}

// forgotten checks that nobody waits for a free lock, or for several that are free.
func forgotten(turns []*history.Turn, since int64) (broken []string) {
	each := atEachLock(turns, nil)
	for _, t := range turns {
		locks := strings.Split(t.Lock, ",")
		waitedUntil := max(t.Granted, t.Refused)
		if t.Asked < since || waitedUntil == 0 || t.Job {
			continue
		}
		free := t.Asked
		for _, other := range each {
			if other == t || !slices.Contains(locks, other.Lock) || other.Asked > waitedUntil {
				continue
			}
			if history.Ahead(other.With) > 0 { // it may keep the lock while it waits for another one
				free = max(free, min(max(other.Granted, other.Refused), waitedUntil))
			}
			if other.Granted != 0 && other.Granted < waitedUntil {
				free = max(free, other.Granted, min(other.Over(), waitedUntil))
			}
		}
		if waited := time.Duration(waitedUntil - free); waited > prompt {
			broken = append(broken, fmt.Sprintf("%s: it was free for %s while %s waited, which got token %d (0: none)", t.Lock, waited, t.Process, t.Token))
		}
	}
	return broken
}
