package lock

import (
	"context"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// TryAcquire acquires the lock without waiting and without overtaking the stored queue. It
// returns a [*HeldError] if the lock is not free, [ErrNoLock] if it does not exist, and
// [ErrNotMade] if the controller does not create a per-key lock within ten seconds.
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Hold, error) {
	o, err := c.begin(name, opts)
	if err != nil {
		return nil, err
	}
	defer c.work.Done()
	ctx, cancel := untilEitherEnds(ctx, c.open)
	defer cancel()
	a := c.newAcquisition(name, o)
	return a.end(ctx, ctx, a.tryOnceMade(ctx, a.try(ctx)))
}

// Acquire waits in FIFO order until it holds the lock, ctx ends or [Wait] elapses. If a grant
// is lost or revoked before the client observes it, Acquire queues again.
//
// It returns [ErrHeld] joined with the context's error, [ErrNoLock], or an API error. It leaves
// the queue before returning. If the API server is unavailable, it tries for up to ten seconds
// and then continues in the background.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Hold, error) {
	o, err := c.begin(name, opts)
	if err != nil {
		return nil, err
	}
	defer c.work.Done()
	ctx, cancel := untilEitherEnds(ctx, c.open)
	defer cancel()
	bounded := ctx
	if o.wait > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeout(ctx, o.wait)
		defer cancel()
	}
	if o.localTurns > 0 {
		return c.acquireTurn(ctx, bounded, name, o)
	}
	for {
		a := c.newAcquisition(name, o)
		err := a.awaitMade(bounded, a.try(bounded))
		if errors.Is(err, ErrHeld) {
			err = a.wait(bounded)
		}
		h, err := a.end(ctx, bounded, err)
		if !isLoss(err) || bounded.Err() != nil {
			return h, err
		}
	}
}

// acquisition is one request for a lock. Not for concurrent use.
type acquisition struct {
	*Client
	options
	view  *view
	name  string
	owner string // of the hold it asks for

	// claimName is the name of the LockClaim that is its place in the queue, once it has
	// asked for one. claim is nil until that is known to be stored.
	claimName string
	claim     *v1alpha1.LockClaim
	watch     *subscription // while it waits, and then for the hold
	inQueue   func()        // is called when it has its place and has seen the lock; may be nil

	// leaseStart is where the lease is counted from once the hold is there: an instant
	// at which it was not there yet (rule: the holder stops first).
	leaseStart     instant
	seen           *v1alpha1.DistLock // the last version without the hold
	held           *v1alpha1.Hold     // as it was seen first
	slot           string             // of the hold; several are separated by commas
	outcomeUnknown bool               // a write may have been stored, or may still be
	guarded        bool               // only the controller expires other holds and opens the lock

	wasFree       bool    // the lock, at the last live read
	readsInQueue  int     // live reads while it waited
	told          Waiting // what the function of OnWait was told last
	doubtsAtCheck int64   // the client's count of doubts when it last looked for its claim
}

func (c *Client) newAcquisition(name string, o options) *acquisition {
	return &acquisition{Client: c, options: o, view: c.view(name), name: name, owner: c.me.newOwner()}
}

// end returns the Hold where the request has the lock. Otherwise it removes all that is left
// of the request. bounded is ctx, or ends before it.
func (a *acquisition) end(ctx, bounded context.Context, err error) (*Hold, error) {
	if err == nil {
		var h *Hold
		if h, err = newHold(bounded, a); err == nil {
			return h, nil
		}
	}
	a.watches.leave(a.watch)
	if errors.Is(err, ErrLost) {
		a.watches.doubts.Add(1)
	}
	err = a.explain(ctx, bounded, err)
	if a.claimName != "" || a.outcomeUnknown || a.held != nil {
		a.leaveForGood(ctx)
	}
	return nil, err
}

// explain makes a *HeldError of the end of a wait.
func (a *acquisition) explain(ctx, bounded context.Context, err error) error {
	ended := bounded.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded))
	switch {
	case a.open.Err() != nil:
		return errors.Join(errClosed, err)
	case ended && a.seen != nil:
		return fmt.Errorf("%w: %w", a.whyNot(), err)
	case ended && ctx.Err() == nil: // Wait is over, and nothing was seen
		return fmt.Errorf("%w or could not be reached: %w", ErrHeld, err)
	}
	return err
}

// whyNot says why the request does not have the lock, as it was seen last.
func (a *acquisition) whyNot() error {
	_, _, why := a.decide(a.seen)
	if why == nil {
		why = protocol.ErrHeld
	}
	return heldError(a.seen, why)
}
