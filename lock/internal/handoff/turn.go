package handoff

import (
	"context"
	"fmt"
	"sync"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/lease"
)

// This file has the handshake at the end of a turn. The caller's goroutine calls Release, but only the queue's goroutine
// knows whether another turn follows under the same lease. Without the handshake, the caller could release a lease that the
// next turn is using, or nobody would release it. Each of the three steps closes a channel:
//
//   - finished: the caller has called Release. The queue waits for this before it starts the next turn under the lease.
//   - decided: the queue has either set handedOff, or wants the lease released. Release waits for this. If waiters remain,
//     the queue first creates its next claim, unless that takes longer than HedgeDelay.
//   - released: the turn's release of the lease has returned, with or without success. If no waiter remains, the queue waits
//     for this, so that a new request does not compete with the release. It stays open after a handoff.

// turn is the hold.Backing of one goroutine's use of a shared lease.
type turn struct {
	hold.Borrowed
	backend *backend.Backend
	lease   *lease.Lease

	finished, decided, released chan struct{}
	finish, decide, release     func() // close the channels above, once
	handedOff                   bool   // the next turn has the lease; set before decide
}

func newEvent() (chan struct{}, func()) {
	done := make(chan struct{})
	return done, sync.OnceFunc(func() { close(done) })
}

// startTurn gives a waiter its hold.
func startTurn(b *backend.Backend, l *lease.Lease, w *waiter) *turn {
	t := &turn{Borrowed: hold.Borrowed{From: l.Hold}, backend: b, lease: l}
	t.finished, t.finish = newEvent()
	t.decided, t.decide = newEvent()
	t.released, t.release = newEvent()
	w.hold = hold.New(w.ctx, l.Hold.Grant, t, b.Now)
	detach := w.hold.EndWith(l.Hold)
	w.hold.OnEnd(func(cause error) {
		detach()
		if lockerr.IsLoss(cause) {
			_ = l.Hold.End(cause)
		}
	})
	close(w.done)
	return t
}

// Release implements hold.Backing. It lets the next turn start, or releases the lease.
func (t *turn) Release(ctx context.Context) error {
	t.finish()
	if retry.Await(ctx, t.decided) {
		return t.releaseLease(ctx)
	}
	t.backend.Go(func() {
		<-t.decided
		_ = t.releaseLease(t.backend.Lifetime) // the lease keeps retrying
	})
	return fmt.Errorf("releasing DistLock %s: %w: %w", protocol.PrintableName(t.From.Name), lockerr.ErrNoResponse, context.Cause(ctx))
}

func (t *turn) releaseLease(ctx context.Context) error {
	if t.handedOff {
		return nil
	}
	defer t.release()
	return t.From.ReleaseWithin(ctx)
}
