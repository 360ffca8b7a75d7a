package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

// standing is how somebody stands who waits for a lock.
type standing struct {
	what           string    // is waited for
	place, waiting int       // place in the queue, 1 for the next one, and how many wait; 0: not known
	holder         string    // such as Job/nightly +2; empty: nobody
	since          time.Time // when the first holder was granted the lock
	note           string    // what else there is to know
}

// news is another text when there is something to tell.
func (s standing) news() string { return fmt.Sprint(s.what, s.place, s.holder, s.note) }

// String has the place first, because a terminal may have no room for all of a long name.
func (s standing) String() string {
	var facts []string
	switch {
	case s.place > 0:
		facts = append(facts, fmt.Sprintf("position %d of %d", s.place, max(s.place, s.waiting)))
	case s.waiting > 0:
		facts = append(facts, fmt.Sprintf("%d waiting", s.waiting))
	}
	if s.holder != "" {
		facts = append(facts, fmt.Sprintf("held for %s by %s", inspect.Age(s.since), s.holder))
	}
	if s.note != "" {
		facts = append(facts, s.note)
	}
	return "waiting for " + s.what + ": " + strings.Join(facts, ", ")
}

// standingOf is how a request of package lock stands.
func standingOf(name string, w lock.Waiting) standing {
	s := standing{what: name, place: w.Place, waiting: w.Waiting, holder: w.HeldBy, since: w.Since}
	switch {
	case w.Holders == 0:
		s.note = "in cooldown, or not yet granted to the next waiter"
	case w.Holders > 1:
		s.holder += fmt.Sprintf(" +%d", w.Holders-1)
	}
	return s
}

// standingBehind is how an owner stands who waits for these locks: behind the first one that is not
// free. A lock that was not seen yet is nil. It reports false while it can't be told.
func standingBehind(asked string, locks []*v1alpha1.DistLock, owner string) (s standing, known bool) {
	s.what = asked
	if i := slices.IndexFunc(locks, isTaken); len(locks) > 1 && i >= 0 {
		s.what, locks = locks[i].Name+", one of "+asked, locks[i:i+1]
	}
	switch l := locks[0]; {
	case slices.Contains(locks, nil):
		return s, false
	case len(locks) > 1:
		s.note = "all are free, and the controller has yet to grant them"
	case len(l.Status.Holders) == 0:
		s.note = lockState(l)
	default:
		s.holder, s.since = holder(l), l.Status.Holders[0].AcquireTime.Time
	}
	if !protocol.IsMultiLock(asked) { // else it has no place
		s.place, s.waiting = protocol.PlaceIn(locks[0].Status, owner)
	}
	return s, true
}

func isTaken(l *v1alpha1.DistLock) bool {
	return l != nil && (len(l.Status.Holders) > 0 || l.Status.ClosedSeconds > 0)
}
