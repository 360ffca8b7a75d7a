package protocol

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// reserveAfter is how long a multi-lock request waits without blocking others. After that, it may
// join the queue of one lock after another, and keep what it acquires.
const reserveAfter = 5 * time.Minute

// UntilReservation returns how long a multi-lock request must still wait before it may reserve. since
// includes its priority. Both times are by the API server's clock. Only the oldest waiting request
// of a namespace that CanReserve does so, which prevents deadlock (rule: all or none).
func UntilReservation(since, now time.Time) time.Duration {
	return max(since.Add(reserveAfter).Sub(now), 0)
}

// CanReserve reports whether a request for these locks can ever acquire all of them.
func CanReserve(locks []State) bool {
	return !slices.ContainsFunc(locks, func(s State) bool { return s.Missing || s.Deleted || s.Spec.Hub != nil })
}

// Queued returns a multi-lock request as a waiter in one lock's queue. It keeps that lock while it waits for the
// others. The hold has no lease, because nothing renews it.
func (r Request) Queued() Request {
	r.MultiLock, r.LeaseDurationSeconds = false, nil
	return r
}

// NextToReserve returns the index of the lock that a multi-lock request should queue for, or -1 if all its missing
// locks are free. It stays in a queue that it has joined. Otherwise it picks the lock that has been held longest,
// which is likely to be free first.
func NextToReserve(locks []State, owner string) int {
	next := -1
	for i, s := range locks {
		if slices.ContainsFunc(s.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == owner }) {
			return i
		}
		if _, holds := s.Hold(owner); holds || len(s.Status.Holders) == 0 {
			continue
		}
		if next < 0 || s.Status.Holders[0].AcquireTime.Before(&locks[next].Status.Holders[0].AcquireTime) {
			next = i
		}
	}
	return next
}
