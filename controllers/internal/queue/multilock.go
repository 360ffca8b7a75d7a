package queue

import (
	"cmp"
	"iter"
	"slices"

	"k8s.io/apimachinery/pkg/types"
)

// MultiLockWaiters returns the first n multi-lock requests that are waiting for a lock, in order.
func (s *Contenders) MultiLockWaiters(lock types.NamespacedName, n int) []Contender {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	return l.unstartedMultiLock(n)
}

// unstartedMultiLock returns the first n multi-lock requests, excluding Jobs that have pods.
func (l *contendersOfLock) unstartedMultiLock(n int) (found []Contender) {
	for _, a := range l.multiLock {
		if len(found) == n {
			break
		}
		if a.Phase == Waiting {
			found = append(found, *a)
		}
	}
	return found
}

// MultiLockWaitersIn returns all waiting multi-lock requests of a namespace, in an order on which all
// replicas agree. Seen can't break ties, because it differs after a restart.
func (s *Contenders) MultiLockWaitersIn(namespace string) []Contender {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Contender
	for lock, l := range s.locks {
		if lock.Namespace == namespace {
			all = append(all, l.unstartedMultiLock(len(l.multiLock))...)
		}
	}
	slices.SortFunc(all, func(a, b Contender) int {
		return cmp.Or(cmp.Compare(a.Since.Unix(), b.Since.Unix()), cmp.Compare(a.Name, b.Name), cmp.Compare(a.UID, b.UID))
	})
	return slices.CompactFunc(all, func(a, b Contender) bool { return a.UID == b.UID })
}

// WaitingBefore iterates over the single-lock requests that precede a multi-lock request, in order.
func (s *Contenders) WaitingBefore(lock types.NamespacedName, request types.UID) iter.Seq[Contender] {
	return func(yield func(Contender) bool) {
		limit, _ := s.Find(lock, request)
		next := s.WaitingAfter(lock, Contender{}, 1)
		for len(next) > 0 && next[0].before(&limit) < 0 && yield(next[0]) {
			next = s.WaitingAfter(lock, next[0], 1)
		}
	}
}
