package overload

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// window limits a client's claims for a busy Shared lock, for the requests whose deadline does not show when they will
// give up. It reads no clock.
//
// A claim costs the API server several writes, so one for each request of an overload would stop the renewals. The
// controller needs only enough for one batch, and each client gets a share of those. The next request joins when one has
// left, as of its arrival, which keeps the order among clients.
//
// If callers cancel, the oldest requests are those that are about to. The newest then goes first, except for requests
// that have outlasted the canceled ones.
type window struct {
	queued   []*Ticket // the requests that it has let into the queue
	waiting  []*Ticket // in FIFO order
	patience patience
	scanned  time.Time // when takeAged last considered all waiting requests
}

// appliesTo reports whether a new Shared request goes through the window, instead of the model.
func (w *window) appliesTo(req request, load Load, now time.Time) bool {
	switch limit := w.patience.limit(now); {
	case req.aheadSeconds > 0: // it must not wait behind the others
		return false
	case req.deadline.IsZero():
		return true
	default:
		mayCancelFirst := limit > 0 && req.timeout > limit
		return w.isEngaged(load) && (mayCancelFirst || req.timeout >= maxCautiousTimeout)
	}
}

// isEngaged reports whether the limit applies. A slow lock has few writes, so all its waiters can be in the queue. A lock
// that stalls under overload looks slow too, so the limit stays until no request is waiting.
func (w *window) isEngaged(load Load) bool {
	isFast := load.Pace > 0 && load.Pace < SlowPace
	isBusyAndFast := load.Batch > 0 && isFast
	return isBusyAndFast || len(w.waiting) > 0
}

// windowSize returns the client's share of the waiters that keep the lock busy. It is positive.
func windowSize(load Load, callersCancel bool) float64 {
	equalShare := 1 / float64(1+load.Rivals)
	if callersCancel { // only a short queue serves them in time
		return equalShare * float64(max(load.Batch, v1alpha1.MaxQueue))
	}
	// One write can fill the lock, as after an Exclusive hold. The stored queue has the oldest claims, so a client that
	// fills much of it needs more to keep the order.
	share := max(equalShare, float64(load.Own)/v1alpha1.MaxQueue)
	return share * float64(load.MaxHolders+v1alpha1.MaxQueue)
}

// add lets a request queue at once, or adds it to the waiting ones.
func (w *window) add(t *Ticket, load Load) (queues bool) {
	if w.isEngaged(load) {
		w.waiting = append(w.waiting, t)
		return false
	}
	w.queued = append(w.queued, t)
	return true
}

// cancelLimit returns the wait within which most callers cancel, or zero while no request has waited for half as long as
// the canceled ones. Cancellations during a pause, or those of one errgroup, say nothing about much shorter waits.
func (w *window) cancelLimit(now time.Time) time.Duration {
	for _, tickets := range [][]*Ticket{w.queued, w.waiting} {
		if len(tickets) > 0 && now.Sub(tickets[0].joinedAt) >= w.patience.mean/2 {
			return w.patience.limit(now)
		}
	}
	return 0
}

// next removes and returns the request that may queue now, or nil.
func (w *window) next(load Load, now time.Time) *Ticket {
	limit := w.cancelLimit(now)
	isFull := float64(len(w.queued)-load.Room) >= windowSize(load, limit > 0)
	if len(w.waiting) == 0 || isFull {
		return nil
	}
	t := w.waiting[0]
	if now.Sub(t.joinedAt) < limit {
		t = w.waiting[len(w.waiting)-1]
	}
	w.waiting = withoutOldest(w.waiting, t)
	w.queued = append(w.queued, t)
	return t
}

// takeAged removes and returns the requests that have used half of their timeout. The model decides about them.
// Each waiting request calls it with each poll, so it skips most calls. That keeps the cost of a backlog linear.
func (w *window) takeAged(now time.Time) (aged []*Ticket) {
	if now.Sub(w.scanned) < readSpacing {
		return nil
	}
	w.scanned = now
	w.waiting = slices.DeleteFunc(w.waiting, func(t *Ticket) bool {
		isAged := !t.deadline.IsZero() && now.Sub(t.joinedAt) > t.timeout/2
		if isAged {
			aged = append(aged, t)
		}
		return isAged
	})
	return aged
}
