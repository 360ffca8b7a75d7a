package lock

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// Release releases the lock and grants it to the next waiter in the same write. Stop the
// protected work first. It is idempotent, works with a canceled ctx, and never affects a
// successor.
//
// It returns [ErrNotHeld] if the hold was lost. If the API server does not respond within ten
// seconds, Release returns an error and keeps trying in the background.
func (h *Hold) Release(ctx context.Context) error {
	if h.turn != nil {
		return h.releaseTurn(ctx)
	}
	err := h.releaseOne(ctx)
	for _, other := range h.others {
		err = errors.Join(err, other.releaseOne(ctx))
	}
	return err
}

func (h *Hold) releaseOne(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestPatience)
	defer cancel()
	err := h.giveUp(bounded)
	if err != nil && !errors.Is(err, ErrNotHeld) {
		h.c.inBackground(ctx, h.c.open, h.giveUpForSure)
	}
	return err
}

// giveUpForSure is giveUp for a try after which another one follows if this one fails. A hold that is bound
// to a session does not end with a lease of its own, so it is also given up if the API server refused that.
func (h *Hold) giveUpForSure(ctx context.Context) error {
	err := h.giveUp(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil || errors.Is(err, ErrNotHeld) || h.session == nil {
		return err
	}
	return errors.New(err.Error()) // no refusal, which would end the tries
}

// Complete records that the [Once] work has succeeded and releases the lock. If it returns an
// error, the work can run again.
func (h *Hold) Complete(ctx context.Context) error {
	h.done.Store(true)
	return h.Release(ctx)
}

// giveUp is Release within ctx.
func (h *Hold) giveUp(ctx context.Context) error {
	h.endContext()
	<-h.kept
	select {
	case h.releasing <- struct{}{}:
		defer func() { <-h.releasing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if h.released {
		return nil
	}
	err := h.release(ctx)
	if h.claim != nil { // nobody waits for it, and it goes also when the hold is left to its lease
		h.c.inBackground(ctx, h.c.life, func(ctx context.Context) error { return h.c.deleteClaim(ctx, h.claim.Name, h.claim.UID) })
	}
	if err != nil && !errors.Is(err, ErrNotHeld) {
		return fmt.Errorf("releasing DistLock %s: %w", h.name, err)
	}
	h.released = true
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.c.holds.Delete(h)
	return err
}

// endContext ends the context of a hold that is released. It does nothing where it was lost before.
func (h *Hold) endContext() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cancel(fmt.Errorf("DistLock %s: %w: it was released", h.name, ErrNotHeld))
}

// release tries to release for as long as the hold may be there.
func (h *Hold) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, h.lease)
	defer cancel()
	resume := h.c.watches.pause(h.view, h.answerIsLateAfter()/4)
	defer resume()
	for retry := newRetrier(); ; retry.pause(ctx) {
		began, pauses := h.c.now(), retryPauses()
		pauses.Duration /= 10 // others wait for the lock
		err := h.writeHedged(ctx, pauses, h.releaseOnce)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, protocol.ErrNotHeld):
			return fmt.Errorf("DistLock %s: %w: somebody took it away", h.name, ErrNotHeld)
		case retry.refusedForGood(err, began):
			return err
		case ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		}
	}
}

// isNoted reports whether the lock remembers the work that was done, if it has to.
func (h *Hold) isNoted() bool {
	if h.once == "" || !h.done.Load() {
		return true
	}
	lock := h.view.latest()
	return lock != nil && (protocol.State{Status: lock.Status}).HasDone(h.once)
}

// releaseOnce is one try. Where the hold is gone, and another try may have been stored,
// it was that try.
func (h *Hold) releaseOnce(ctx context.Context, conn *connection) error {
	sent, wrote := h.c.now(), false
	err := h.change(ctx, conn, func(s protocol.State) (protocol.State, error) {
		next, err := s.Release(h.owner, h.token, sent.observed(h.since), sent.wall)
		if err == nil && h.done.Load() {
			next = next.Remember(h.once)
		}
		if err == nil {
			wrote = true
			h.unansweredReleases.Add(1)
		}
		return next, err
	})
	if wrote && (refused(err) || apierrors.IsConflict(err) || apierrors.IsTooManyRequests(err)) {
		h.unansweredReleases.Add(-1)
	}
	if errors.Is(err, protocol.ErrNotHeld) {
		h.c.watches.doubts.Add(1)
		if h.unansweredReleases.Load() > 0 && h.isNoted() {
			return nil
		}
	}
	return err
}
