package backend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// This file shuts a client down. Releasing its holds spares the waiters a whole lease, but a hold must not be released while
// the application might still be working under it (rule: the holder stops first). Such a hold is "in use": until its holder
// releases it, or else until the validity that it had when Close was called has passed. The hold of a running callback, and
// each hold that the callback has acquired, is in use at least until the callback returns.
//
// So Close first interrupts those holds, and waits while their leases are still renewed. A hold that is still in use when
// the wait ends is "abandoned": it is no longer renewed, and is left to expire. The session's heartbeat is then abandoned too,
// because its release would free that hold.

var errReleasedByClose = fmt.Errorf("%w: %w", lockerr.ErrNotHeld, lockerr.ErrClosed)

// Close cancels acquisitions, waits for the holders to stop, releases the holds and closes the connections. A
// later call retries the releases that failed.
func (b *Backend) Close(ctx context.Context) error {
	b.endOpen()
	releasing, cancel := retry.WithGrace(retry.IgnoreCanceled(ctx))
	defer cancel()
	unfinished := b.stopHolders(ctx)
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

// stopHolders interrupts the holds that are in use, and waits until none is.
func (b *Backend) stopHolders(ctx context.Context) error {
	acquired := b.withoutCallback()
	for _, h := range acquired {
		h.LimitValidity()
	}
	for h := range b.inUse() {
		h.Interrupt(lockerr.ErrClosed)
	}
	waiting, cancel := b.holdersDeadline(ctx)
	defer cancel()
	notice := time.AfterFunc(retry.Grace, func() { b.logUnreleased(ctx) })
	defer notice.Stop()
	returned := b.callbacks.wait(waiting)
	for _, h := range acquired {
		valid, cancel := context.WithDeadline(waiting, h.ValidUntil())
		retry.Await(valid, h.Reliance().Done())
		cancel()
	}
	h, inUse := b.inUse().PopAny()
	switch {
	case !inUse:
		return nil
	case returned:
		return fmt.Errorf("DistLock %s was not released, so it stays held until its lease expires; call Release before Close: %w", protocol.PrintableName(h.Name), ctx.Err())
	}
	return fmt.Errorf("a callback is still running, so DistLock %s stays held until its lease expires: %w", protocol.PrintableName(h.Name), ctx.Err())
}

// holdersDeadline returns the context that limits the wait for the holders. If ctx is already canceled, the cause is
// typically the signal that has also told the holders to stop, so it sets no time limit. The validity of the holds
// then limits the wait, so that a callback that hangs cannot keep the process alive.
func (b *Backend) holdersDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil {
		return context.WithCancel(ctx)
	}
	var valid time.Duration
	if errors.Is(ctx.Err(), context.Canceled) {
		for h := range b.inUse() {
			valid = max(valid, time.Until(h.ValidUntil()))
		}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), max(valid, retry.Grace/2))
}

// logUnreleased explains a slow shutdown.
func (b *Backend) logUnreleased(ctx context.Context) {
	if h, inUse := b.inUse().PopAny(); inUse {
		b.Log.InfoContext(ctx, "Close is waiting for a hold that has not been released", "lock", h.Name)
	}
}

// withoutCallback returns the application's holds, except those of running callbacks.
func (b *Backend) withoutCallback() []*hold.Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.handedOut.Difference(b.running).UnsortedList()
}

// inUse returns the holds under which the application might still be working, with their parts.
func (b *Backend) inUse() sets.Set[*hold.Hold] {
	b.mu.Lock()
	running := b.running.Clone()
	candidates := b.handedOut.Union(running)
	b.mu.Unlock()
	holds := sets.New[*hold.Hold]()
	for h := range candidates {
		ofCallback := h.Within(running) && !h.EndedByRelease()
		if ofCallback || time.Until(h.ValidUntil()) > 0 {
			holds.Insert(h.Tree()...)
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
	for _, h := range b.withoutCallback() {
		if !inUse.Has(h) {
			_ = h.End(errReleasedByClose) // before its parts, whose end would read as a loss
		}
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
