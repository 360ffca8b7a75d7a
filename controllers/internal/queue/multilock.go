package queue

// A multi-lock request names several locks, and at first blocks no other waiter. The index therefore keeps such
// requests in a separate queue, and a reconcile finds them here. It also looks up the single-lock waiters that came
// earlier, which a multi-lock request would otherwise overtake while the lock's status does not list them yet (rule:
// order).

import (
	"cmp"
	"iter"

	"k8s.io/apimachinery/pkg/types"
)

// MultiLockWaiters returns the first n multi-lock requests that are waiting for a lock, in order.
func (s *Index) MultiLockWaiters(lock types.NamespacedName, n int) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	return l.unstartedMultiLock(n)
}

// unstartedMultiLock returns the first n multi-lock requests, excluding Jobs that have pods.
func (l *lockEntries) unstartedMultiLock(n int) (found []Entry) {
	for _, e := range l.multiLock {
		if len(found) == n {
			break
		}
		if e.Phase == Waiting {
			found = append(found, *e)
		}
	}
	return found
}

// CompareAge orders two multi-lock requests, the older first, in a way on which all replicas agree. FirstVersion can't
// break ties, because it changes with a restart.
func CompareAge(a, b Entry) int {
	return cmp.Or(cmp.Compare(a.QueuedAt().Unix(), b.QueuedAt().Unix()), cmp.Compare(a.Name, b.Name), cmp.Compare(a.UID, b.UID))
}

// WaitingBefore iterates over the single-lock requests that precede a multi-lock request, in order.
func (s *Index) WaitingBefore(lock types.NamespacedName, request types.UID) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		limit, _ := s.Find(lock, request)
		next := s.WaitingAfter(lock, Entry{}, 1)
		for len(next) > 0 && next[0].compare(&limit) < 0 && yield(next[0]) {
			next = s.WaitingAfter(lock, next[0], 1)
		}
	}
}
