package backend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// This file shuts a client down. Releasing its holds spares the waiters a whole lease, but a hold must not be released while
// a callback might still be working under it (rule: the holder stops first). So Close first interrupts the callbacks, and
// waits for them while their leases are still renewed. A hold whose callback has not returned in time is "abandoned": it is
// no longer renewed, and is left to expire. The session's heartbeat is then abandoned too, because its release would free
// that hold.

var errReleasedByClose = fmt.Errorf("%w: %w", lockerr.ErrNotHeld, lockerr.ErrClosed)

// Close cancels acquisitions, waits for callbacks, releases the holds and closes the connections. A
// later call retries the releases that failed.
func (b *Backend) Close(ctx context.Context) error {
	b.endOpen()
	releasing, cancel := retry.WithGrace(retry.IgnoreCanceled(ctx))
	defer cancel()
	unfinished := b.stopCallbacks(ctx)
	select {
	case b.closing <- struct{}{}:
		defer func() { <-b.closing }()
	case <-releasing.Done():
		return context.Cause(releasing)
	}
	b.Renewals.Reopen()
	defer b.disconnect(ctx)
	_, hasDeadline := retry.IgnoreCanceled(ctx).Deadline()
	return errors.Join(unfinished, b.drain(releasing, hasDeadline))
}

// stopCallbacks interrupts the running callbacks and waits for them.
func (b *Backend) stopCallbacks(ctx context.Context) error {
	for h := range b.inUse() {
		h.Interrupt(lockerr.ErrClosed)
	}
	waiting := ctx
	if ctx.Err() != nil { // callbacks that the same signal canceled are about to return
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(context.WithoutCancel(ctx), retry.Grace/2)
		defer cancel()
	}
	if b.callbacks.wait(waiting) {
		return nil
	}
	if h, running := b.inUse().PopAny(); running {
		return fmt.Errorf("a callback is still running, so DistLock %s stays held until its lease expires: %w", lockerr.LockName(h.Name), ctx.Err())
	}
	return nil
}

// inUse returns the holds that running callbacks rely on, including those that they acquired.
func (b *Backend) inUse() sets.Set[*hold.Hold] {
	b.mu.Lock()
	defer b.mu.Unlock()
	holds := sets.New[*hold.Hold]()
	for h := range b.running {
		if !h.EndedByRelease() {
			holds.Insert(h.Tree()...)
		}
	}
	for h := range b.stored {
		if h.Within(holds) {
			holds.Insert(h)
		}
	}
	return holds
}

// drain releases the holds and waits for background cleanup. Without a deadline, it gives up when no
// release has succeeded for RequestTimeout, unless the cleanup is working through a backlog.
func (b *Backend) drain(ctx context.Context, hasDeadline bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	released := make(chan struct{}, 1)
	if !hasDeadline {
		go b.cancelWithoutProgress(ctx, released, cancel)
	}
	ordinary, heartbeats := b.endHolds()
	err := hold.Each(ordinary, func(h *hold.Hold) error {
		err := h.ReleaseWithin(ctx)
		if err == nil {
			select {
			case released <- struct{}{}:
			default:
			}
		}
		return err
	})
	for _, h := range heartbeats {
		if failure := h.ReleaseWithin(ctx); !errors.Is(failure, lockerr.ErrNotHeld) {
			err = errors.Join(err, failure)
		}
	}
	if !b.tasks.wait(ctx) && err == nil {
		return fmt.Errorf("cleaning up claims: %w: %w", b.Requests.WhyLate(), context.Cause(ctx))
	}
	return err
}

func (b *Backend) cancelWithoutProgress(ctx context.Context, released <-chan struct{}, cancel context.CancelCauseFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-released:
		case <-time.After(retry.RequestTimeout):
			if !b.Requests.Queue.Busy() {
				cancel(context.DeadlineExceeded)
			}
		}
	}
}

// endHolds abandons the holds that are still in use, and returns those that are safe to release.
func (b *Backend) endHolds() (ordinary, heartbeats []*hold.Hold) {
	inUse := b.inUse()
	for h := range inUse {
		_ = h.End(hold.ErrAbandoned)
	}
	b.mu.Lock()
	stored := maps.Clone(b.stored)
	b.mu.Unlock()
	for h, role := range stored {
		if role == Heartbeat {
			heartbeats = append(heartbeats, h)
		} else if !inUse.Has(h) {
			_ = h.End(errReleasedByClose)
			ordinary = append(ordinary, h)
		}
	}
	if len(inUse) == 0 {
		return ordinary, heartbeats
	}
	for _, h := range heartbeats {
		_ = h.End(hold.ErrAbandoned)
	}
	return ordinary, nil
}

func (b *Backend) disconnect(ctx context.Context) {
	b.endLifetime()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), retry.Grace) // a task can be stuck in a user's hook
	defer cancel()
	b.tasks.wait(ctx)
	b.Requests.Close()
	b.Renewals.Close()
}
