package lock

import (
	"context"
	"errors"
	"slices"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/retry"
)

// Do acquires the lock, calls f, and releases the lock, even if f panics. The context passed to
// f is canceled when ctx ends, the hold is lost or revoked, or the Client is closed;
// [context.Cause] gives the reason. f must then return by [Hold.ValidUntil].
//
// Do returns f's error joined with any [ErrLost], [ErrRevoked] or [ErrClosed]. After a loss, another
// holder might have overlapped f. A failed release is not an error, because the lease expires, unless
// it leaves [Once] work unrecorded. During an outage, the release waits as described for [Hold.Release].
func (c *Client) Do(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	h, err := c.Acquire(ctx, name, opts...)
	if errors.Is(err, ErrAlreadyDone) {
		return nil
	}
	if err != nil {
		return err
	}
	return joinInterruption(h.run(ctx, c.backend.Protect, f))
}

// Lead acquires the lock and calls f with a context that is canceled if leadership is lost.
// After a loss, it waits for f to return and campaigns again. There is one leader at a time as long
// as f honors its context, and each has a greater token. The hold is Exclusive even on a semaphore,
// unless the caller passes [Shared] or [Permits].
//
// Lead returns f's result if f returns while leading. It also returns when ctx ends, the Client is
// closed or acquisition fails. Once it has led, it retries through outages.
func (c *Client) Lead(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	if o, _ := resolve(opts); o.Has(lockerr.Shared) || o.Has(lockerr.Permits) { // Acquire reports invalid options
		c.config.Log.WarnContext(ctx, "Lead with a Shared hold allows several leaders; remove lock.Shared and lock.Permits", "lock", name)
	} else {
		opts = append(slices.Clip(opts), Exclusive())
	}
	led := false
	for loop := retry.NewLoop(); ; {
		h, err := c.Acquire(ctx, name, opts...)
		switch {
		case led && ctx.Err() == nil && (errors.Is(err, ErrUnavailable) || retry.Rejected(err) && !loop.Permanent(err, c.config.Now().Mono)):
			loop.Sleep(ctx)
			continue
		case err != nil:
			return err
		}
		led, loop = true, retry.NewLoop()
		interrupted, err := h.run(ctx, c.backend.Protect, f)
		if interrupted == nil || errors.Is(interrupted, ErrClosed) || ctx.Err() != nil {
			return joinInterruption(interrupted, err)
		}
	}
}

// run calls f while protect keeps Close from releasing the hold.
func (h *Hold) run(ctx context.Context, protect func(*hold.Hold) (func(), error), f func(context.Context, *Hold) error) (interrupted, err error) {
	defer h.reportEnd()
	done, closed := protect(h.hold)
	if closed != nil {
		_ = h.Release(ctx) // Close reports a failure
		return closed, nil
	}
	defer done()
	return h.hold.Run(ctx, func(ctx context.Context) error { return f(ctx, h) })
}

// joinInterruption leaves the callback's error unwrapped if there was no interruption.
func joinInterruption(interrupted, err error) error {
	switch {
	case interrupted == nil, errors.Is(err, interrupted):
		return err
	case err == nil:
		return interrupted
	}
	return errors.Join(interrupted, err)
}
