package protocol

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// A multi-lock request first waits without blocking others. After that, it may join the queue of one
// lock after another, at the position of its arrival, and keep what it acquires.
const (
	// maxReservationDelay is how long a request without a timeout lets others pass.
	maxReservationDelay = 5 * time.Minute
	// A request with a timeout lets others pass for this fraction of it.
	reservationDelayDivisor = 10
)

// ReservationDelay returns how long a multi-lock request lets other waiters pass, in whole seconds.
func ReservationDelay(r request.Request) time.Duration {
	timeout := Soonest(r.Timeout, r.ClientTimeout)
	if timeout == 0 {
		return maxReservationDelay
	}
	return min(timeout/reservationDelayDivisor, maxReservationDelay).Truncate(time.Second)
}

// AnnotateWait records in a new multi-lock claim how long its creator waits. Zero means indefinitely.
func AnnotateWait(c *v1alpha1.LockClaim, wait time.Duration) {
	if wait > 0 && IsMultiLock(c.Spec.LockName) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, v1alpha1.WaitAnnotation, fmt.Sprintf("%.0f", max(wait.Seconds(), 1)))
	}
}

// UntilReservation returns how long a multi-lock request must still wait before it may reserve. since
// includes its priority. Both times are by the API server's clock. Of the requests that may, and that
// CanReserve, each does so unless it shares a lock with an older one that does. Reservations
// therefore never wait for each other, which prevents deadlock (rule: all or none).
func UntilReservation(since time.Time, delay time.Duration, now time.Time) time.Duration {
	if delay == 0 { // now can be a second behind
		return 0
	}
	return max(since.Add(delay).Sub(now), 0)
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
