package lock

import (
	"reflect"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Waiting describes a queued request.
type Waiting struct {
	// Place is the queue position, starting at 1. It is 0 if unknown, for example beyond position 16.
	Place int
	// Waiting is the approximate number of waiters.
	Waiting int
	// HeldBy is the first holder's [Holder.Name]. It is empty during a cooldown or handover.
	HeldBy string
	// Holders is the number of holders.
	Holders int
	// Since is when HeldBy acquired the lock, on the granting process's clock.
	Since time.Time
	// Attribution is that of HeldBy, as in [HeldError].
	Attribution v1alpha1.Attribution
}

// OnWait calls f when a request is queued and when its [Waiting] state changes, which is
// checked every few seconds. f runs synchronously and must not block. TryAcquire never calls
// it, and [LocalTurns] and AcquireAll do not support it. If f panics, the request leaves the queue.
func OnWait(f func(Waiting)) Option {
	return func(o *options) error {
		if f == nil {
			return lockerr.Invalid("%s: nil: pass a function", lockerr.OnWait)
		}
		var reported Waiting
		o.OnWait = new(func(l *v1alpha1.DistLock, owner string) {
			if now := waitingFor(l, owner); !reflect.DeepEqual(now, reported) {
				reported = now
				f(now)
			}
		})
		return nil
	}
}

func waitingFor(l *v1alpha1.DistLock, owner string) Waiting {
	w := Waiting{Holders: len(l.Status.Holders)}
	w.Place, w.Waiting = protocol.DisplayedPosition(l.Status, owner)
	if w.Holders > 0 {
		first := l.Status.Holders[0]
		w.HeldBy = attribution.HolderName(first)
		w.Since = first.AcquireTime.Time
		w.Attribution = protocol.AttributionIn(l.Status, first.Owner)
	}
	return w
}
