package hold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
)

// This file frees a hold. The holder, Close and a retry in the background can all do that, even at the same time. So releases
// run one at a time, and once one has succeeded or found the hold gone, later ones do nothing. Each ends the hold first,
// because the next holder can start as soon as the write is stored.
//
// Complete also marks the hold's run-once work as succeeded. The Backing, which keeps the hold in the lock, stores that
// record in the write that removes the hold, so that no other holder can repeat the work in between (rule: once).

// ErrReleased ends a hold that its holder releases.
var ErrReleased = fmt.Errorf("%w: it was released", lockerr.ErrNotHeld)

// EndedByRelease reports whether the holder has begun to release the hold.
func (h *Hold) EndedByRelease() bool { return errors.Is(context.Cause(h.lifetime), ErrReleased) }

// Release ends and frees the hold. It outlasts ctx as described in retry.ForCleanup. It returns
// ErrNotHeld if the hold was lost, even if it was still stored.
func (h *Hold) Release(ctx context.Context) error {
	_ = h.Err()
	cause := h.End(ErrReleased) // first, because this cancels a ctx that derives from the hold's
	bounded := retry.IgnoreCanceled(ctx)
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithDeadline(bounded, deadline)
		defer cancel()
	}
	bounded, cancel := retry.ForCleanup(bounded)
	defer cancel()
	err := h.ReleaseWithin(bounded)
	if errors.Is(cause, lockerr.ErrLost) && !errors.Is(err, lockerr.ErrNotHeld) {
		return errors.Join(fmt.Errorf("%w: %w", lockerr.ErrNotHeld, cause), err)
	}
	return err
}

// ReleaseWithin is Release bounded by ctx alone.
func (h *Hold) ReleaseWithin(ctx context.Context) error {
	_ = h.End(ErrReleased)
	if !h.lockRelease(ctx) {
		return fmt.Errorf("releasing DistLock %s: %w: %w", protocol.PrintableName(h.Name), lockerr.ErrNoResponse, context.Cause(ctx))
	}
	defer func() { <-h.releasing }()
	if h.isReleased() {
		return nil
	}
	err := h.backing.Release(ctx)
	if err == nil || errors.Is(err, lockerr.ErrNotHeld) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.state = released
		h.foundGone = err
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
	return h.notRecorded(cmp.Or(err, before, errNoRecord))
}

func (h *Hold) notRecorded(why error) error {
	return fmt.Errorf("run-once work %s: %w: %w", h.Once, lockerr.ErrNotRecorded, why)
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
