package overload

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// smallLock is the number of holders up to which a small API server can keep rewriting a lock, and still renew them.
const smallLock = 64

// isBusy reports whether the claims for a Shared lock must be limited. A slow lock has few writes, so
// all its waiters can be in the queue. One with much room would grant them all, even if a flood keeps it from showing a pace.
func (l Load) isBusy() bool {
	isFast := l.Pace > 0 && l.Pace < SlowPace
	return l.Batch > 0 && (isFast || l.Room > smallLock)
}

// share returns how many claims the client may have in the queue of a busy Shared lock. It is positive. delay is how long
// its oldest request has waited.
//
// All clients together have enough claims to fill the lock in one write, and the stored queue behind it. On a large lock,
// each further holder slows every write, which in turn keeps the holders for longer. So once its grants are slow, the
// total is one stored queue. That also slows a lock that could just keep up, but allowing a delay of one second lets the
// beginning of a flood stop holders. A delay behind an Exclusive request says nothing about the writes.
func (l Load) share(delay time.Duration) float64 {
	if l.MaxHolders > smallLock && delay >= SlowPace && !l.Exclusive {
		return l.OwnFraction * v1alpha1.MaxQueue // its stored queue is usually empty, and so shows no rivals
	}
	// The stored queue has the oldest claims, so a client that fills much of it needs more to keep the order.
	fraction := max(1/float64(1+l.Rivals), float64(l.Own)/v1alpha1.MaxQueue)
	return fraction*float64(l.MaxHolders+v1alpha1.MaxQueue) + float64(l.Room)
}
