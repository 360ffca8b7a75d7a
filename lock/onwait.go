package lock

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// How long after a request has asked for its place it looks for that in the queue, and how often
// it reads the lock at least after that. Both are only for those who have OnWait.
const (
	placeIsThere = 300 * time.Millisecond
	newsEvery    = 15 * time.Second
)

// Waiting says how a request stands that waits for its lock.
type Waiting struct {
	// Place is its place in the queue, 1 for the next one. It is 0 while that is not known: a
	// lock shows the first 16 at most.
	Place int
	// Waiting is how many wait. It may be out of date.
	Waiting int
	// HeldBy is who holds the lock, or the first of several: a Job, LockClaim or Pod, such as
	// Job/nightly, or a program, such as anna@laptop. It is empty where the lock is closed for
	// a while, or about to go to the next one.
	HeldBy string
	// Holders is how many hold the lock.
	Holders int
	// Since is when HeldBy was granted the lock, by the clock of whoever granted it.
	Since time.Time
}

// OnWait has f called when the request has to wait, and again when its Waiting has changed. This
// costs hardly any requests, because f hears of what is read anyway, every few seconds. Acquire, Do
// and Lead call f while they wait, so f must return soon. TryAcquire never calls it. OnWait does not
// go with LocalTurns and AcquireAll.
func OnWait(f func(Waiting)) Option {
	return func(o *options) error {
		if f == nil {
			return invalid("lock.OnWait: nil: give it a function")
		}
		o.onWait = &f
		return nil
	}
}

// tellWaiting calls the function of OnWait if there is something new. It reports false if the
// place of the request is not known yet, and should be in a moment.
func (a *acquisition) tellWaiting() bool {
	lock := a.view.latest()
	if a.onWait == nil || lock == nil {
		return true
	}
	now := waitingFor(lock, a.owner)
	if now.Place == 0 && a.readsInQueue == 0 {
		return false
	}
	if now != a.told {
		a.told = now
		(*a.onWait)(now)
	}
	return true
}

func waitingFor(lock *v1alpha1.DistLock, owner string) Waiting {
	w := Waiting{Holders: len(lock.Status.Holders)}
	w.Place, w.Waiting = protocol.PlaceIn(lock.Status, owner)
	if w.Holders > 0 {
		first := lock.Status.Holders[0]
		w.HeldBy, w.Since = protocol.NameOf(first.Owner, first.Ref), first.AcquireTime.Time
	}
	return w
}
