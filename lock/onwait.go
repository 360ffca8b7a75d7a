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

// Waiting describes a queued request.
type Waiting struct {
	// Place is the queue position, starting at 1. It is 0 if unknown, as it is beyond position 16.
	Place int
	// Waiting is the approximate number of waiters.
	Waiting int
	// HeldBy names the first holder, such as Job/nightly or anna@laptop. It is empty during a
	// cooldown or handover.
	HeldBy string
	// Holders is the number of holders.
	Holders int
	// Since is when HeldBy acquired the lock, on the granting process's clock.
	Since time.Time
}

// OnWait calls f when a request is queued and when its [Waiting] state changes, which is
// checked every few seconds. f runs synchronously and must not block. TryAcquire never calls
// it, and [LocalTurns] and AcquireAll do not support it.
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
