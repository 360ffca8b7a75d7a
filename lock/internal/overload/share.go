package overload

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// This file limits a client's claims on a busy Shared lock, whose grants the controller stores in batches. A deadline does
// not protect such a lock: a flood of claims makes each write slower, until the holders cannot renew. So a client queues only
// its "share" of the claims that keep the lock full, and its further requests wait in the Line.

const (
	// smallLock is the number of holders up to which a small API server can keep rewriting a lock, and still renew them.
	smallLock = 64
	// lateGrant is the wait that shows an overload. A distant client's grants take less, and a timeout of a second leaves time to notice it.
	lateGrant = 750 * time.Millisecond
)

// isBusy reports whether the claims for a Shared lock must be limited. delay is how long the client's oldest request has
// waited. A slow lock has few writes, so all its waiters can be in the queue. A flood can keep a lock from showing a pace
// too, but then requests wait although it has room.
func (l Load) isBusy(delay time.Duration) bool {
	isFast := l.Pace > 0 && l.Pace < SlowPace
	isStalled := l.Room > 0 && delay >= SlowPace
	return l.Batch > 0 && (isFast || isStalled)
}

// share returns how many claims the client may have in the queue of a busy Shared lock. It is positive.
//
// All clients together have enough claims to fill the lock in one write, and the stored queue behind it. Each may also use
// all the room, so that a burst does not wait. Under overload, that would multiply the room by the number of clients. A lock
// with room has no stored queue, and so shows no rivals, but the recent grants show the client's part.
//
// On a large lock, each further holder slows every write, which in turn keeps the holders for longer. So at the first
// delay, it gets the total of a small lock, and under overload only one stored queue. A delay behind an Exclusive request
// says nothing about the writes.
func (l Load) share(delay time.Duration) float64 {
	isLarge := l.MaxHolders > smallLock && !l.Exclusive
	switch {
	case isLarge && delay >= lateGrant:
		return l.OwnFraction * v1alpha1.MaxQueue
	case isLarge && delay >= SlowPace, l.Room > 0 && delay >= lateGrant:
		return l.OwnFraction * float64(min(l.MaxHolders, smallLock)+v1alpha1.MaxQueue)
	}
	// The stored queue has the oldest claims, so a client that fills much of it needs more to keep the order.
	fraction := max(1/float64(1+l.Rivals), float64(l.Own)/v1alpha1.MaxQueue)
	return fraction*float64(l.MaxHolders+v1alpha1.MaxQueue) + float64(l.Room)
}
