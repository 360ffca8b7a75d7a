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

// Index has the Jobs and claims of each lock. Those that wait are kept in order, so a
// decision has to look only at the first few of thousands.
//
// The watches update it before they update the cache. After a watch was interrupted, the
// whole new list is in here before any of it wakes a lock. So nobody gets the lock before
// somebody who came first but is shown a moment later. It is safe for concurrent use.
type Index struct {
	mu    sync.Mutex
	locks map[types.NamespacedName]*lockEntries
}

// lockEntries has those of one lock. What a pointer leads to is replaced, and never changed.
type lockEntries struct {
	byUID     map[types.UID]*Entry
	waiting   []*Entry                       // those that wait, the first one first
	multiLock []*Entry                       // those that wait for several locks, the first one first
	needCheck map[types.UID]struct{}         // those that every decision has to look at
	groups    map[string]sets.Set[types.UID] // by Contender.Group
}

// NewIndex returns Contenders that know nobody yet.
func NewIndex() *Index {
	return &Index{locks: map[types.NamespacedName]*lockEntries{}}
}

// Update notes what the watch shows of a Job or claim, unless something newer is known.
// What this process found out about it stays.
func (s *Index) Update(lock types.NamespacedName, e Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		l = &lockEntries{byUID: map[types.UID]*Entry{}, needCheck: map[types.UID]struct{}{}}
		s.locks[lock] = l
	}
	e.FirstVersion, e.NeedsReport = e.Version, !e.Leased
	if previous, known := l.byUID[e.UID]; known {
		if e.Version < previous.Version {
			return
		}
		l.dequeue(previous)
		l.leaveGroup(previous)
		e.FirstVersion, e.NeedsReport, e.Finding = previous.FirstVersion, previous.NeedsReport, previous.Finding
	}
	l.joinGroup(&e)
	l.store(e)
}

// store stores a Job or claim, and adds it to those that wait, or removes it from them.
func (l *lockEntries) store(e Entry) {
	e.Finding = e.currentFinding()
	waits := e.IsActive()
	e.NeedsReport = e.NeedsReport && waits
	l.byUID[e.UID] = &e
	if e.needsCheck() {
		l.needCheck[e.UID] = struct{}{}
	} else {
		delete(l.needCheck, e.UID)
	}
	waiters := l.queueOf(&e)
	i, found := slices.BinarySearchFunc(*waiters, &e, (*Entry).compare)
	switch {
	case waits && found:
		(*waiters)[i] = &e
	case waits:
		*waiters = slices.Insert(*waiters, i, &e)
	case found:
		*waiters = slices.Delete(*waiters, i, i+1)
	}
}

// queueOf returns those among whom a Job or claim waits.
func (l *lockEntries) queueOf(e *Entry) *[]*Entry {
	if e.Locks != "" {
		return &l.multiLock
	}
	return &l.waiting
}

// dequeue removes a Job or claim from those that wait.
func (l *lockEntries) dequeue(e *Entry) {
	waiters := l.queueOf(e)
	if i, found := slices.BinarySearchFunc(*waiters, e, (*Entry).compare); found {
		*waiters = slices.Delete(*waiters, i, i+1)
	}
}

// MarkDeleted notes that a Job or claim was deleted. It reports whether it stays here all
// the same: a Job does until its pods have ended.
func (s *Index) MarkDeleted(lock types.NamespacedName, uid types.UID) (stays bool) {
	if e, _ := s.Find(lock, uid); e.MayHavePods() {
		s.change(lock, uid, func(e *Entry) { e.Deleted = true })
		return true
	}
	s.Remove(lock, uid)
	return false
}

// MarkHoldEnded notes that a hold has ended. A claim's holder has then finished. And a deleted
// Job has no pods left: whoever ended its hold has made sure of that.
func (s *Index) MarkHoldEnded(lock types.NamespacedName, uid types.UID) {
	if e, _ := s.Find(lock, uid); e.Deleted {
		s.Remove(lock, uid)
	}
	s.change(lock, uid, func(e *Entry) {
		switch {
		case e.Leased && e.Locks == "" || !e.requestsLock():
			e.Finding = Finished
		case e.Finding == NoFinding:
			e.Finding = HoldEnded
		}
	})
}

// Deactivate notes that a Job is finished, or that a Job or claim has given up. The watch may
// never show it.
func (s *Index) Deactivate(lock types.NamespacedName, uid types.UID) {
	s.change(lock, uid, func(e *Entry) { e.Phase = Inactive })
}

// SetFinding notes what this process found out about a Job or claim.
func (s *Index) SetFinding(lock types.NamespacedName, uid types.UID, found Finding) {
	s.change(lock, uid, func(e *Entry) { e.Finding = found })
}

// SetReported notes whether a Job or claim has been told why it waits. Leased claims need not
// be told: their holders watch the lock themselves.
func (s *Index) SetReported(lock types.NamespacedName, uid types.UID, reported bool) {
	s.change(lock, uid, func(e *Entry) { e.NeedsReport = !reported && !e.Leased })
}

// ResetAllReported notes that nobody has been told yet why it waits. It returns all locks that somebody
// names.
func (s *Index) ResetAllReported() []types.NamespacedName {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.locks {
		l.resetReported()
	}
	return slices.SortedFunc(maps.Keys(s.locks), CompareLocks)
}

// ResetReported notes that every waiter of a lock needs a new report.
func (s *Index) ResetReported(lock types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		l.resetReported()
	}
}

func (l *lockEntries) resetReported() {
	for _, e := range l.byUID {
		next := *e
		next.NeedsReport = !e.Leased
		l.store(next)
	}
}

// Remove removes a Job or claim.
func (s *Index) Remove(lock types.NamespacedName, uid types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return
	}
	if e := l.byUID[uid]; e != nil {
		l.dequeue(e)
		l.leaveGroup(e)
	}
	delete(l.byUID, uid)
	delete(l.needCheck, uid)
	if len(l.byUID) == 0 {
		delete(s.locks, lock)
	}
}

func (s *Index) change(lock types.NamespacedName, uid types.UID, change func(*Entry)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		if e := l.byUID[uid]; e != nil {
			next := *e
			change(&next)
			l.store(next)
		}
	}
}

// WaitingAfter returns the next n that wait for a lock behind the given one, in order. The
// zero Contender stands before all others.
func (s *Index) WaitingAfter(lock types.NamespacedName, position Entry, n int) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	i := 0
	if position != (Entry{}) {
		var found bool
		if i, found = slices.BinarySearchFunc(l.waiting, &position, (*Entry).compare); found {
			i++
		}
	}
	return valuesOf(l.waiting[i:min(i+n, len(l.waiting))])
}

func valuesOf(all []*Entry) []Entry {
	values := make([]Entry, len(all))
	for i, e := range all {
		values[i] = *e
	}
	return values
}

// NeedingCheck returns those that every decision about a lock has to look at, whatever
// their place.
func (s *Index) NeedingCheck(lock types.NamespacedName) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	out := make([]Entry, 0, len(l.needCheck))
	for uid := range l.needCheck {
		out = append(out, *l.byUID[uid])
	}
	slices.SortFunc(out, func(e, b Entry) int { return e.compare(&b) })
	return out
}

// TimedOut returns those that wait for a lock, and stop waiting at the given time or earlier.
// It also returns when the next one does; zero: none does. A Job that runs, or still has pods,
// doesn't give up.
func (s *Index) TimedOut(lock types.NamespacedName, now time.Time) (due []Entry, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil, next
	}
	for _, waiters := range [][]*Entry{l.waiting, l.multiLock} {
		for _, e := range waiters {
			switch {
			case e.Phase != Waiting || e.Deadline.IsZero():
			case !e.Deadline.After(now):
				due = append(due, *e)
			case next.IsZero() || e.Deadline.Before(next):
				next = e.Deadline
			}
		}
	}
	return due, next
}

// AnyFrom reports whether somebody waits for a lock, from a namespace that is as wanted.
func (s *Index) AnyFrom(lock types.NamespacedName, wanted func(namespace string) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	return l != nil && (len(l.multiLock) > 0 || slices.ContainsFunc(l.waiting, func(e *Entry) bool { return wanted(cmp.Or(e.Namespace, lock.Namespace)) }))
}

// RequestingNamespace returns a lock's own namespace, or that of its first waiter if all waiters are in other namespaces.
func (s *Index) RequestingNamespace(lock types.NamespacedName) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil || len(l.waiting) == 0 || slices.ContainsFunc(l.waiting, func(e *Entry) bool { return e.Namespace == "" }) {
		return lock.Namespace
	}
	return l.waiting[0].Namespace
}

// LatestSince returns when the last in the queue of a lock joined it. It is zero if nobody
// waits for the lock or holds it.
func (s *Index) LatestSince(lock types.NamespacedName) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil && len(l.waiting) > 0 {
		return l.waiting[len(l.waiting)-1].Since
	}
	return time.Time{}
}

// Locks returns the locks of a namespace that somebody names, if their name is as wanted.
func (s *Index) Locks(namespace string, wanted func(name string) bool) []types.NamespacedName {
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
func (s *Index) Find(lock types.NamespacedName, uid types.UID) (Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.locks[lock]; l != nil {
		if e := l.byUID[uid]; e != nil {
			return *e, true
		}
	}
	return Entry{}, false
}

// Position returns the place of a Job or claim in the queue of a lock, and how many are in
// the queue. Both count the holders, too.
func (s *Index) Position(lock types.NamespacedName, uid types.UID) (position, total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return 0, 0
	}
	e := l.byUID[uid]
	if e == nil {
		return 0, len(l.waiting)
	}
	i, found := slices.BinarySearchFunc(l.waiting, e, (*Entry).compare)
	if !found {
		return 0, len(l.waiting)
	}
	return i + 1, len(l.waiting)
}
