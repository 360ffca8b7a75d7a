package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// Do acquires the lock, calls f, and releases the lock, even if f panics. The context passed to
// f is canceled when ctx ends, the hold is lost or revoked, or the Client is closed;
// [context.Cause] gives the reason. f must then return by [Hold.ValidUntil].
//
// Do returns f's error joined with any [ErrLost], [ErrRevoked] or [ErrClosed]. After a loss, another
// holder might have overlapped f. If f's error would read as a failure to acquire this lock, Do returns
// it as a [*CallbackError]. A failed release is not an error, because the lease expires, unless it
// leaves [Once] work unrecorded. During an outage, the release waits as described for [Hold.Release].
func (c *Client) Do(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	return c.DoAll(ctx, []string{name}, f, opts...)
}

// TryDo is [Client.Do] without waiting. If the lock is not free, it returns a [*HeldError] and does not
// call f; see [Client.TryAcquire].
//
// Skip on [ErrHeld] only if the next run makes up for the work, as with a poll. For work that must happen,
// use Do with [Wait] and [Once].
func (c *Client) TryDo(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	return c.Do(ctx, name, f, append(slices.Clip(opts), noWait)...)
}

// DoAll is [Client.Do] for up to eight locks, which it acquires as [Client.AcquireAll] does. The context
// passed to f is canceled if any of them is lost or revoked.
func (c *Client) DoAll(ctx context.Context, names []string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	h, err := c.AcquireAll(ctx, names, opts...)
	if errors.Is(err, ErrAlreadyDone) {
		return nil
	}
	if err != nil {
		return err
	}
	return errorOf(h.run(ctx, c.backend.Protect, f))
}

// Lead acquires the lock and calls f with a context that is canceled if leadership is lost.
// After a loss, it waits for f to return and campaigns again. There is one leader at a time as long
// as f honors its context, and each has a greater token. The hold is Exclusive even on a semaphore,
// unless the caller passes [Shared] or [Permits]. On a lock with slots, pass Shared to elect one leader for
// each slot, because an Exclusive hold has all of them.
//
// Lead returns f's result if f returns while leading. It also returns when ctx ends, the Client is
// closed, the API server rejects the request, or the lock is not acquired within [Wait]. It retries
// through outages, and once it has led, even beyond Wait.
func (c *Client) Lead(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	o, _ := resolve(opts) // Acquire reports invalid options
	shared := o.Has(lockerr.Shared) || o.Has(lockerr.Permits)
	if !shared {
		opts = append(slices.Clip(opts), Exclusive())
	}
	led := false
	for loop := retry.NewLoop(); ; {
		h, err := c.Acquire(ctx, name, opts...)
		if err != nil {
			outlastsOutage := errors.Is(err, ErrUnavailable) && (led || o.Wait == 0)
			rejectedAfterLeading := led && retry.Rejected(err)
			transient := outlastsOutage || rejectedAfterLeading
			if !transient || ctx.Err() != nil || loop.Permanent(err, c.config.Now().Mono) {
				return err
			}
			sleeping, cancel := retry.Either(ctx, c.backend.Open)
			retry.Sleep(sleeping, loop.Delay(err))
			cancel()
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", err, ctx.Err())
			}
			continue
		}
		sharesLeadership := shared && h.Slot() == "" // a slot has only one leader
		if sharesLeadership && !led {
			c.config.Log.WarnContext(ctx, "Lead with a Shared hold allows several leaders; remove lock.Shared and lock.Permits", "lock", protocol.PrintableName(name))
		}
		led, loop = true, retry.NewLoop()
		outcome := h.run(ctx, c.backend.Protect, f)
		if outcome.Interrupted == nil || errors.Is(outcome.Interrupted, ErrClosed) || ctx.Err() != nil {
			return errorOf(outcome)
		}
	}
}

// run calls f while protect keeps Close from releasing the hold.
func (h *Hold) run(ctx context.Context, protect func(*hold.Hold) (func(), error), f func(context.Context, *Hold) error) hold.Outcome {
	defer h.reportEnd()
	done, closed := protect(h.hold)
	if closed != nil {
		_ = h.Release(ctx) // Close reports a failure
		return hold.Outcome{Interrupted: closed}
	}
	defer done()
	return h.hold.Run(ctx, func(ctx context.Context) error { return f(ctx, h) })
}

// errorOf returns the error of Do. It leaves the callback's error unwrapped where possible.
func errorOf(o hold.Outcome) error {
	err := cmp.Or(fromCallback(o.Err), o.Unrecorded)
	switch {
	case o.Interrupted == nil, errors.Is(err, o.Interrupted):
		return err
	case err == nil:
		return o.Interrupted
	}
	return errors.Join(o.Interrupted, err)
}
