package overload

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// smallLock is the number of holders up to which a small API server can keep rewriting a lock, and still renew them.
	smallLock = 64
	// lateGrant is the wait that shows an overload, unless half of the timeout is less. A distant client's grants take less.
	lateGrant = time.Second
)

// isBusy reports whether the claims for a Shared lock must be limited. delay is how long the client's oldest request has
// waited. A slow lock has few writes, so all its waiters can be in the queue. A flood can keep a lock from showing a pace
// too, but then requests wait although it has room.
func (l Load) isBusy(delay time.Duration) bool {
	isFast := l.Pace > 0 && l.Pace < SlowPace
	isStalled := l.Room > 0 && delay >= SlowPace
	return l.Batch > 0 && (isFast || isStalled)
}

// share returns how many claims the client may have in the queue of a busy Shared lock. It is positive. delay and timeout
// are those of its oldest request.
//
// All clients together have enough claims to fill the lock in one write, and the stored queue behind it. While grants are
// prompt, each may also use all the room, so that a burst does not wait. A delay behind an Exclusive request says nothing
// about the writes.
//
// On a large lock, each further holder slows every write, which in turn keeps the holders for longer. So at the first
// delay, it gets the total of a small lock, and under overload only one stored queue.
func (l Load) share(delay, timeout time.Duration) float64 {
	isLarge := l.MaxHolders > smallLock
	isLate := delay >= protocol.Soonest(lateGrant, timeout/2)
	isDelayed := delay >= SlowPace && (isLarge || isLate)
	// The stored queue has the oldest claims, so a client that fills much of it needs more to keep the order.
	ofQueue := float64(l.Own) / v1alpha1.MaxQueue
	switch {
	case l.Exclusive || !isDelayed:
		return max(1/float64(1+l.Rivals), ofQueue)*float64(l.MaxHolders+v1alpha1.MaxQueue) + float64(l.Room)
	case isLarge && isLate:
		return l.OwnFraction * v1alpha1.MaxQueue
	default: // a lock with room has no stored queue, and so shows no rivals
		return max(l.OwnFraction, ofQueue) * float64(min(l.MaxHolders, smallLock)+v1alpha1.MaxQueue)
	}
}
