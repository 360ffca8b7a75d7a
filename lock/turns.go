package lock

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// LocalTurns lets a Client's goroutines pass one Exclusive hold to each other in FIFO order,
// without API requests. After the given duration, the current turn finishes and the lock goes
// to the next waiter, if there is one.
//
// All turns share one fencing token, so a resource cannot reject a late write from an earlier
// turn. Use this option only if no write is in flight at release, including writes that timed
// out.
//
// Each turn has its own Hold, which also ends if the underlying hold is lost or revoked. Calls
// to Acquire and Do share a hold if their Lease and Ahead match. TryAcquire does not
// participate. With spec.minHoldSeconds, each turn acquires the lock separately.
func LocalTurns(atMost time.Duration) Option {
	return func(o *options) error {
		if atMost <= 0 {
			return invalid("lock.LocalTurns: %s: must be positive", atMost)
		}
		o.localTurns = atMost
		return nil
	}
}

// forLocalTurns makes a request with LocalTurns Exclusive, and refuses what does not go with it.
func (o *options) forLocalTurns() error {
	if o.localTurns == 0 {
		return nil
	}
	if o.once != "" || o.permits != nil || o.mode != nil && *o.mode == v1alpha1.Shared {
		return invalid("lock.LocalTurns is for an Exclusive hold that is passed on, so lock.Shared, lock.Permits and lock.Once do not go with it")
	}
	if o.onWait != nil {
		return invalid("lock.OnWait does not go with lock.LocalTurns, where a request may wait for others of this program")
	}
	o.mode = new(v1alpha1.Exclusive)
	return nil
}

// turn is what makes a Hold one of several that follow each other under a hold that is stored.
type turn struct {
	stored   *Hold
	unfollow func() bool // the end of the stored hold does not matter any more

	over     chan struct{} // closed when the turn is released
	end      sync.Once     // closes over
	settled  chan struct{} // closed when it is known what becomes of the stored hold
	settle   func()        // closes settled
	passedOn bool          // the next turn has the stored hold; else it is released with this turn
	gone     chan struct{} // closed after that release
}

// newTurn begins a turn under a stored hold, for a request with a context.
func (h *Hold) newTurn(ctx context.Context) *Hold {
	t := &turn{stored: h, over: make(chan struct{}), settled: make(chan struct{}), gone: make(chan struct{})}
	t.settle = sync.OnceFunc(func() { close(t.settled) })
	mine := &Hold{c: h.c, view: h.view, name: h.name, owner: h.owner, token: h.token, slot: h.slot, lease: h.lease, lost: make(chan struct{}), turn: t}
	mine.ctx, mine.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	t.unfollow = context.AfterFunc(h.ctx, mine.endWithStored) //nolint:contextcheck // a turn ends with the stored hold, not with the request
	return mine
}

// endWithStored ends the context of a turn, unless it has ended, because that of the stored hold has.
func (h *Hold) endWithStored() {
	why := context.Cause(h.turn.stored.ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return
	}
	h.cancel(why)
	if isLoss(why) {
		close(h.lost)
	}
}

// releaseTurn is Release of a turn. The next one begins only after this was called. If there is
// none, the stored hold is released.
func (h *Hold) releaseTurn(ctx context.Context) error {
	h.endContext()
	t, first := h.turn, false
	t.unfollow()
	t.end.Do(func() {
		first = true
		close(t.over)
	})
	<-t.settled
	if t.passedOn {
		return nil
	}
	if first {
		defer close(t.gone)
	}
	return t.stored.Release(ctx)
}
