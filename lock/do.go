package lock

import (
	"context"
	"errors"
	"fmt"
)

// Do acquires the lock, calls f, and releases the lock, even if f panics. The context passed to
// f is canceled when ctx ends or the hold is lost or revoked; [context.Cause] gives the reason.
// f must then return by [Hold.ValidUntil].
//
// Do returns f's error joined with any loss, in which case another holder might have overlapped
// f. An unreachable API server during the release is not an error, because the lease expires.
func (c *Client) Do(ctx context.Context, name string, f func(ctx context.Context, h *Hold) error, opts ...Option) error {
	h, err := c.Acquire(ctx, name, opts...)
	if errors.Is(err, ErrAlreadyDone) {
		return nil
	}
	if err != nil {
		return err
	}
	lost, err := h.do(ctx, f)
	if lost != nil {
		return errors.Join(lost, err)
	}
	return err
}

// do calls f and releases the hold. It returns f's error, and why the hold was lost if
// it was.
func (h *Hold) do(ctx context.Context, f func(ctx context.Context, h *Hold) error) (lost, err error) {
	returned := false
	defer func() {
		if lost = h.ended(); errors.Is(lost, ErrNotHeld) { // f has released it
			lost = nil
		}
		h.done.Store(returned && err == nil && lost == nil)
		released := h.Release(ctx)
		switch {
		case errors.Is(released, ErrNotHeld) && lost == nil:
			lost = errors.Join(ErrLost, released)
		case released != nil && h.once != "" && h.done.Load():
			err = fmt.Errorf("%s has succeeded, and may be done again, because this could not be noted: %w", h.once, released)
		}
	}()
	guarded, cancel := untilEitherEnds(ctx, h.ctx)
	defer cancel()
	err = f(guarded, h)
	returned = true
	return nil, err
}
