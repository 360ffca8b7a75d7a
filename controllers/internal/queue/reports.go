package queue

// A reconcile makes only a few writes to tell waiters why they wait. If the others kept their NeedsReport, each reconcile
// would read them all again, and the reports to n waiters would take quadratic time. So they stand in a line of their own,
// from which each reconcile gets only as many as it can serve.

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
)

// postponedReports are the waiters of one lock whose reports have to wait, oldest first. A waiter can have left since.
type postponedReports struct {
	line   []types.UID
	inLine sets.Set[types.UID]
}

// PostponeReport adds a waiter to the end of the line of postponed reports, unless it is in that line already.
func (s *Index) PostponeReport(lock types.NamespacedName, uid types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil || l.postponed.inLine.Has(uid) {
		return
	}
	if l.postponed.inLine == nil {
		l.postponed.inLine = sets.New[types.UID]()
	}
	l.postponed.inLine.Insert(uid)
	l.postponed.line = append(l.postponed.line, uid)
}

// ResumeReports takes the first n waiters from the line of postponed reports, and marks them as not notified. It reports
// whether there was one.
func (s *Index) ResumeReports(lock types.NamespacedName, n int) bool {
	resumed := s.takePostponed(lock, n)
	for _, uid := range resumed {
		s.SetReported(lock, uid, false)
	}
	return len(resumed) > 0
}

func (s *Index) takePostponed(lock types.NamespacedName, n int) []types.UID {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	taken := l.postponed.line[:min(n, len(l.postponed.line))]
	l.postponed.line = l.postponed.line[len(taken):]
	l.postponed.inLine.Delete(taken...)
	return taken
}
