// Package queue knows which Jobs and claims name a lock, and in which order they wait. The
// watches tell it.
package queue

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"k8s.io/apimachinery/pkg/util/sets"
)

// Contenders has the Jobs and claims of each lock. Those that wait are kept in order, so a
// decision has to look only at the first few of thousands.
//
// The watches update it before they update the cache. After a watch was interrupted, the
// whole new list is in here before any of it wakes a lock. So nobody gets the lock before
// somebody who came first but is shown a moment later. It is safe for concurrent use.
type Contenders struct {
	mu    sync.Mutex
	locks map[types.NamespacedName]*contendersOfLock
}

// contendersOfLock has those of one lock. What a pointer leads to is replaced, and never changed.
type contendersOfLock struct {
	byUID     map[types.UID]*Contender
	waiting   []*Contender                   // those that wait, the first one first
	multiLock []*Contender                   // those that wait for several locks, the first one first
	needCheck map[types.UID]struct{}         // those that every decision has to look at
	groups    map[string]sets.Set[types.UID] // by Contender.Group
}

// New returns Contenders that know nobody yet.
func New() *Contenders {
	return &Contenders{locks: map[types.NamespacedName]*contendersOfLock{}}
}

// Update notes what the watch shows of a Job or claim, unless something newer is known.
// What this process found out about it stays.
func (s *Contenders) Update(lock types.NamespacedName, a Contender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		l = &contendersOfLock{byUID: map[types.UID]*Contender{}, needCheck: map[types.UID]struct{}{}}
		s.locks[lock] = l
	}
	a.Seen, a.Untold = a.Version, !a.Leased
	if was, known := l.byUID[a.UID]; known {
		if a.Version < was.Version {
			return
		}
		l.stopWaiting(was)
		l.leaveGroup(was)
		a.Seen, a.Untold, a.Found = was.Seen, was.Untold, was.Found
	}
	l.joinGroup(&a)
	l.store(a)
}

// store stores a Job or claim, and adds it to those that wait, or removes it from them.
func (l *contendersOfLock) store(a Contender) {
	a.Found = a.currentFinding()
	waits := a.Waits()
	a.Untold = a.Untold && waits
	l.byUID[a.UID] = &a
	if a.needsCheck() {
		l.needCheck[a.UID] = struct{}{}
	} else {
		delete(l.needCheck, a.UID)
	}
	line := l.lineOf(&a)
	i, found := slices.BinarySearchFunc(*line, &a, (*Contender).before)
	switch {
	case waits && found:
		(*line)[i] = &a
	case waits:
		*line = slices.Insert(*line, i, &a)
	case found:
		*line = slices.Delete(*line, i, i+1)
	}
}

// lineOf returns those among whom a Job or claim waits.
func (l *contendersOfLock) lineOf(a *Contender) *[]*Contender {
	if a.Locks != "" {
		return &l.multiLock
	}
	return &l.waiting
}

// stopWaiting removes a Job or claim from those that wait.
func (l *contendersOfLock) stopWaiting(a *Contender) {
	line := l.lineOf(a)
	if i, found := slices.BinarySearchFunc(*line, a, (*Contender).before); found {
		*line = slices.Delete(*line, i, i+1)
	}
}

// ObjectDeleted notes that a Job or claim was deleted. It reports whether it stays here all
// the same: a Job does until its pods have ended.
func (s *Contenders) ObjectDeleted(lock types.NamespacedName, uid types.UID) (stays bool) {
	if a, _ := s.Find(lock, uid); a.MayHavePods() {
		s.change(lock, uid, func(a *Contender) { a.Gone = true })
		return true
	}
	s.Remove(lock, uid)
	return false
}

// HoldEnded notes that a hold has ended. A claim's holder has then finished. And a deleted
// Job has no pods left: whoever ended its hold has made sure of that.
func (s *Contenders) HoldEnded(lock types.NamespacedName, uid types.UID) {
	if a, _ := s.Find(lock, uid); a.Gone {
		s.Remove(lock, uid)
	}
	s.change(lock, uid, func(a *Contender) {
		switch {
		case a.Leased && a.Locks == "" || !a.wantsLock():
			a.Found = Done
		case a.Found == Nothing:
			a.Found = HoldOver
		}
	})
}

// NotWaiting notes that a Job is finished, or that a Job or claim has given up. The watch may
// never show it.
func (s *Contenders) NotWaiting(lock types.NamespacedName, uid types.UID) {
	s.change(lock, uid, func(a *Contender) { a.Phase = Over })
}

// Note notes what this process found out about a Job or claim.
func (s *Contenders) Note(lock types.NamespacedName, uid types.UID, found Finding) {
	s.change(lock, uid, func(a *Contender) { a.Found = found })
}

// NoteTold notes whether a Job or claim has been told why it waits. Leased claims need not
// be told: their holders watch the lock themselves.
func (s *Contenders) NoteTold(lock types.NamespacedName, uid types.UID, told bool) {
	s.change(lock, uid, func(a *Contender) { a.Untold = !told && !a.Leased })
}

// TellAll notes that nobody has been told yet why it waits. It returns all locks that somebody
// names.
func (s *Contenders) TellAll() []types.NamespacedName {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.locks {
		l.markUntold()
	}
	return slices.SortedFunc(maps.Keys(s.locks), CompareLocks)
}

// TellAgain notes that every waiter of a lock needs a new report.
func (s *Contenders) TellAgain(lock types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		l.markUntold()
	}
}

func (l *contendersOfLock) markUntold() {
	for _, a := range l.byUID {
		next := *a
		next.Untold = !a.Leased
		l.store(next)
	}
}

// Remove removes a Job or claim.
func (s *Contenders) Remove(lock types.NamespacedName, uid types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return
	}
	if a := l.byUID[uid]; a != nil {
		l.stopWaiting(a)
		l.leaveGroup(a)
	}
	delete(l.byUID, uid)
	delete(l.needCheck, uid)
	if len(l.byUID) == 0 {
		delete(s.locks, lock)
	}
}

func (s *Contenders) change(lock types.NamespacedName, uid types.UID, change func(*Contender)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		if a := l.byUID[uid]; a != nil {
			next := *a
			change(&next)
			l.store(next)
		}
	}
}

// WaitingAfter returns the next n that wait for a lock behind the given one, in order. The
// zero Contender stands before all others.
func (s *Contenders) WaitingAfter(lock types.NamespacedName, place Contender, n int) []Contender {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	i := 0
	if place != (Contender{}) {
		var found bool
		if i, found = slices.BinarySearchFunc(l.waiting, &place, (*Contender).before); found {
			i++
		}
	}
	return valuesOf(l.waiting[i:min(i+n, len(l.waiting))])
}

func valuesOf(all []*Contender) []Contender {
	values := make([]Contender, len(all))
	for i, a := range all {
		values[i] = *a
	}
	return values
}

// NeedingCheck returns those that every decision about a lock has to look at, whatever
// their place.
func (s *Contenders) NeedingCheck(lock types.NamespacedName) []Contender {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	out := make([]Contender, 0, len(l.needCheck))
	for uid := range l.needCheck {
		out = append(out, *l.byUID[uid])
	}
	slices.SortFunc(out, func(a, b Contender) int { return a.before(&b) })
	return out
}

// GivingUp returns those that wait for a lock, and stop waiting at the given time or earlier.
// It also returns when the next one does; zero: none does. A Job that runs, or still has pods,
// doesn't give up.
func (s *Contenders) GivingUp(lock types.NamespacedName, now time.Time) (due []Contender, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil, next
	}
	for _, line := range [][]*Contender{l.waiting, l.multiLock} {
		for _, a := range line {
			switch {
			case a.Phase != Waiting || a.GivesUpAt.IsZero():
			case !a.GivesUpAt.After(now):
				due = append(due, *a)
			case next.IsZero() || a.GivesUpAt.Before(next):
				next = a.GivesUpAt
			}
		}
	}
	return due, next
}

// AnyFrom reports whether somebody waits for a lock, from a namespace that is as wanted.
func (s *Contenders) AnyFrom(lock types.NamespacedName, wanted func(namespace string) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	return l != nil && (len(l.multiLock) > 0 || slices.ContainsFunc(l.waiting, func(a *Contender) bool { return wanted(cmp.Or(a.From, lock.Namespace)) }))
}

// Requester returns a lock's own namespace, or that of its first waiter if all waiters are in other namespaces.
func (s *Contenders) Requester(lock types.NamespacedName) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil || len(l.waiting) == 0 || slices.ContainsFunc(l.waiting, func(a *Contender) bool { return a.From == "" }) {
		return lock.Namespace
	}
	return l.waiting[0].From
}

// LastJoined returns when the last in the queue of a lock joined it. It is zero if nobody
// waits for the lock or holds it.
func (s *Contenders) LastJoined(lock types.NamespacedName) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil && len(l.waiting) > 0 {
		return l.waiting[len(l.waiting)-1].Since
	}
	return time.Time{}
}

// Locks returns the locks of a namespace that somebody names, if their name is as wanted.
func (s *Contenders) Locks(namespace string, wanted func(name string) bool) []types.NamespacedName {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []types.NamespacedName
	for lock := range s.locks {
		if lock.Namespace == namespace && wanted(lock.Name) {
			found = append(found, lock)
		}
	}
	slices.SortFunc(found, CompareLocks)
	return found
}

// Find returns the Job or claim with this uid, if it names the lock.
func (s *Contenders) Find(lock types.NamespacedName, uid types.UID) (Contender, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		if a := l.byUID[uid]; a != nil {
			return *a, true
		}
	}
	return Contender{}, false
}

// Position returns the place of a Job or claim in the queue of a lock, and how many are in
// the queue. Both count the holders, too.
func (s *Contenders) Position(lock types.NamespacedName, uid types.UID) (place, of int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return 0, 0
	}
	a := l.byUID[uid]
	if a == nil {
		return 0, len(l.waiting)
	}
	i, found := slices.BinarySearchFunc(l.waiting, a, (*Contender).before)
	if !found {
		return 0, len(l.waiting)
	}
	return i + 1, len(l.waiting)
}
