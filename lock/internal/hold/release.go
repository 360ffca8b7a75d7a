package hold

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/retry"
)

// ErrReleased ends a hold that its holder releases.
var ErrReleased = fmt.Errorf("%w: it was released", lockerr.ErrNotHeld)

// EndedByRelease reports whether the holder has begun to release the hold.
func (h *Hold) EndedByRelease() bool { return errors.Is(context.Cause(h.lifetime), ErrReleased) }

// Release ends and frees the hold. It outlasts ctx as described in retry.ForCleanup.
func (h *Hold) Release(ctx context.Context) error {
	ctx, cancel := retry.ForCleanup(retry.IgnoreCanceled(ctx))
	defer cancel()
	return h.ReleaseWithin(ctx)
}

// ReleaseWithin is Release bounded by ctx alone.
func (h *Hold) ReleaseWithin(ctx context.Context) error {
	_ = h.End(ErrReleased)
	if !h.lockRelease(ctx) {
		return fmt.Errorf("releasing DistLock %s: %w: %w", h.Name, lockerr.ErrNoResponse, context.Cause(ctx))
	}
	defer func() { <-h.releasing }()
	if h.isReleased() {
		return nil
	}
	err := h.backing.Release(ctx)
	if err == nil || errors.Is(err, lockerr.ErrNotHeld) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.state, h.foundGone = released, err
	}
	return err
}

// lockRelease fails only if another release is in progress when ctx ends. An uncontended release
// always reaches the backing, which continues in the background.
func (h *Hold) lockRelease(ctx context.Context) bool {
	select {
	case h.releasing <- struct{}{}:
		return true
	default:
	}
	select {
	case h.releasing <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (h *Hold) isReleased() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state == released
}

// Complete is Release that also records the run-once work. It returns nil only if that is stored.
func (h *Hold) Complete(ctx context.Context) error {
	h.succeeded.Store(true)
	before := h.Err()
	err := h.Release(ctx)
	if h.Once == "" {
		return err
	}
	if h.recorded.Load() {
		return nil
	}
	return fmt.Errorf("run-once work %s: %w: %w", h.Once, lockerr.ErrNotRecorded, cmp.Or(err, before, errNoRecord))
}

var errNoRecord = errors.New("the lock was released without the record")

// WorkToRecord returns the run-once work that a release must record, or "".
func (h *Hold) WorkToRecord() string {
	if h.succeeded.Load() {
		return h.Once
	}
	return ""
}

// MarkRecorded notes that the stored lock records the run-once work.
func (h *Hold) MarkRecorded() { h.recorded.Store(true) }

// Run calls f and releases the hold, even if f panics. interrupted is the loss, revocation or shutdown
// that f ran into. err is f's error, or ErrNotRecorded.
//
//nolint:contextcheck // the callback also follows the hold's own context
func (h *Hold) Run(ctx context.Context, f func(context.Context) error) (interrupted, err error) {
	returned := false
	defer func() {
		release := h.Release
		if lost := lockerr.IsLoss(h.Err()); returned && err == nil && !lost {
			release = h.Complete
		}
		if outcome := release(ctx); errors.Is(outcome, lockerr.ErrNotRecorded) {
			err = outcome
		}
		if interrupted = h.Loss(); interrupted == nil && errors.Is(context.Cause(h.work), lockerr.ErrClosed) {
			interrupted = context.Cause(h.work)
		}
	}()
	guarded, cancel := context.WithCancelCause(h.enclose(ctx))
	defer cancel(nil)
	stop := func(error) { cancel(context.Cause(h.work)) }
	defer h.OnEnd(stop)() // synchronous, unlike an interruption
	defer context.AfterFunc(h.work, func() { stop(nil) })()
	err = f(guarded)
	returned = true
	return nil, err
}

// Loss returns the loss or revocation that ended the hold, even if only the release discovered it.
func (h *Hold) Loss() error {
	if cause := h.Err(); lockerr.IsLoss(cause) {
		return cause
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.foundGone != nil {
		return fmt.Errorf("%w: %w", lockerr.ErrLost, h.foundGone)
	}
	return nil
}
