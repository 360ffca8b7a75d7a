package lock

import (
	"context"
	"errors"
)

// Lead acquires the lock and calls f with a context that is canceled if leadership is lost.
// After a loss, it waits for f to return and campaigns again. On a mutex, there is one leader
// at a time as long as f honors its context, and each has a greater token.
//
// Lead returns f's result if f returns while leading. It also returns when ctx ends or
// acquisition fails. Once it has led, it retries through API server outages.
func (c *Client) Lead(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	led := false
	for retry := newRetrier(); ; {
		h, err := c.Acquire(ctx, name, opts...)
		switch {
		case led && ctx.Err() == nil && (errors.Is(err, errNoAnswer) || refused(err) && !retry.refusedForGood(err, c.now())):
			retry.pause(ctx)
			continue
		case err != nil:
			return err
		}
		led, retry = true, newRetrier()
		lost, err := h.do(ctx, f)
		switch {
		case lost == nil:
			return err
		case ctx.Err() != nil:
			return errors.Join(lost, err)
		}
	}
}
