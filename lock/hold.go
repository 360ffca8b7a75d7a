package lock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Hold is one acquisition of a lock. It is renewed in the background until it is released, and
// cannot be reused. It is safe for concurrent use.
type Hold struct {
	c            *Client
	view         *view
	name         string
	owner        string
	token        int64
	slot         string
	lease        time.Duration
	claim        *v1alpha1.LockClaim // nil: it did not wait
	since        instant             // when this process saw it
	once         string              // the work that is done only once
	done         atomic.Bool         // that work has succeeded
	turn         *turn               // nil: it is not one of several local turns
	renewsItself bool                // and is never bound to a session

	others []*Hold // of the other locks, if it has several

	ctx    context.Context //nolint:containedctx // it is what a hold is: a context that ends with it
	cancel context.CancelCauseFunc
	lost   chan struct{}
	kept   chan struct{} // closed when there are no more renewals

	releasing          chan struct{} // held by the one that releases
	released           bool
	unansweredReleases atomic.Int32 // tries to release that may have been stored
	outdated           atomic.Value // the resourceVersion from which a write failed last

	mu          sync.Mutex
	leaseStart  instant       // where the lease is counted from (rule: the holder stops first)
	leaseStored time.Duration // as the lock has it; longer than lease if the hold is bound to a session
	session     *session      // that it is, or may be, bound to; nil: none
}

// newHold makes a Hold of an acquisition that has the lock. Where much of the lease has
// passed the hold is renewed first. It fails with ErrLost where the hold is gone by then.
func newHold(ctx context.Context, a *acquisition) (*Hold, error) {
	if a.held.RevokeTime != nil {
		return nil, ErrRevoked
	}
	if lock := a.view.latest(); lock != nil && (protocol.State{Status: lock.Status}).HasDone(a.once) { // by who held it before
		return nil, ErrAlreadyDone
	}
	h := &Hold{
		c: a.Client, view: a.view, name: a.name, owner: a.owner, token: a.held.FencingToken, slot: a.slot, lease: protocol.Lease(*a.held),
		claim: a.claim, since: a.now(), once: a.once, leaseStart: a.leaseStart,
		lost: make(chan struct{}), kept: make(chan struct{}), releasing: make(chan struct{}, 1),
		renewsItself: a.renewsItself || a.held.Mode == v1alpha1.Shared,
	}
	h.leaseStored = h.lease
	if a.now().elapsed(h.leaseStart) > h.lease/2 {
		if err := h.confirm(ctx); err != nil {
			return nil, err
		}
	}
	h.ctx, h.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	if !a.addHold(h) {
		return nil, errClosed
	}
	h.watchOver(a.watch, a.held.Mode)
	a.work.Go(h.keep)
	return h, nil
}

// watchOver goes on with the watch by which an Exclusive request waited, until the hold ends.
// It shows a revocation at once. It also shows what the controller writes of the queue
// meanwhile, so that the release starts from the last version. A Shared hold would see each
// renewal of all others.
func (h *Hold) watchOver(watch *subscription, mode v1alpha1.Mode) {
	if watch == nil || mode == v1alpha1.Shared {
		h.c.watches.leave(watch)
		return
	}
	context.AfterFunc(h.ctx, func() { h.c.watches.leave(watch) })
	h.c.work.Go(func() {
		for lock := range watch.versions {
			h.view.show(lock)
			if err := h.lossShownBy(lock); errors.Is(err, ErrRevoked) {
				_ = h.lose(err)
			}
		}
	})
}

// Name returns the lock name, or comma-separated names for a multi-lock hold.
func (h *Hold) Name() string {
	names := []string{h.name}
	for _, other := range h.others {
		names = append(names, other.name)
	}
	return strings.Join(names, ",")
}

// Owner returns the unique name of this acquisition in the lock's status.
func (h *Hold) Owner() string { return h.owner }

// Token returns the fencing token, which exceeds every earlier token for this lock name.
// Validate it in the protected resource; see package fence.
func (h *Hold) Token() int64 { return h.token }

// Slot returns the hold's comma-separated slots, or an empty string if the lock has none.
func (h *Hold) Slot() string { return h.slot }

// Context returns a context that is canceled when the hold is lost, revoked or released;
// [context.Cause] gives the reason. It inherits the values of the acquiring context, but not
// its cancellation.
func (h *Hold) Context() context.Context { return h.ctx }

// Lost returns a channel that is closed when the hold is lost or revoked, but not on release.
func (h *Hold) Lost() <-chan struct{} { return h.lost }

// ValidUntil returns the time by which the holder must stop unless another renewal succeeds.
// The hold's context is canceled by then.
func (h *Hold) ValidUntil() time.Time {
	now := time.Now() // first: if the process stands still after it, it believes in less
	left := h.left(h.c.now())
	for _, other := range h.others {
		left = min(left, other.left(h.c.now()))
	}
	return now.Add(left)
}

// left is how long the holder may go on.
func (h *Hold) left(now instant) time.Duration {
	if h.turn != nil {
		return h.turn.stored.left(now)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	left := leaseLeft(h.leaseStored, h.leaseStart, now)
	if h.session != nil {
		left = min(left, h.session.left(now))
	}
	return left
}

// leaseLeft is how long a holder may go on with a lease that is counted from start. It stops
// a margin before the end (rule: the holder stops first).
func leaseLeft(lease time.Duration, start, now instant) time.Duration {
	return lease - protocol.Margin(lease) - now.elapsed(start)
}

// Check verifies the hold with the API server and returns [ErrLost] or [ErrRevoked] if it has
// ended. After any other error, the state is unknown. Check does not replace fencing, because
// the process can pause right after it.
func (h *Hold) Check(ctx context.Context) error {
	for _, other := range h.others {
		if err := other.Check(ctx); err != nil {
			return err
		}
	}
	if err := h.ended(); err != nil {
		return err
	}
	lock, err := h.c.asking.get(ctx, h.name, requestPatience) // many may ask at once
	if apierrors.IsNotFound(err) {
		return h.lose(ErrLost)
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s: %w", h.name, err)
	}
	h.view.show(lock)
	if err := h.lossShownBy(lock); err != nil {
		return h.lose(err)
	}
	return h.ended()
}

// lossShownBy is what a version of the lock says of the hold: nil, ErrLost or ErrRevoked.
func (h *Hold) lossShownBy(lock *v1alpha1.DistLock) error {
	stored := holdOf(lock, h.owner)
	switch {
	case stored == nil || stored.FencingToken != h.token:
		return ErrLost
	case stored.RevokeTime != nil:
		return ErrRevoked
	}
	return nil
}

// ended is why the hold has ended, also when only a clock shows it yet; nil while it lasts.
func (h *Hold) ended() error {
	if h.left(h.c.now()) <= 0 {
		return h.lose(ErrLost)
	}
	return context.Cause(h.ctx)
}

// lose ends the context, unless it has ended, and returns why it did.
func (h *Hold) lose(why error) error {
	if h.turn != nil {
		_ = h.turn.stored.lose(why)
		h.endWithStored()
		return context.Cause(h.ctx)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() == nil {
		h.cancel(fmt.Errorf("DistLock %s: %w", h.name, why))
		close(h.lost)
		// When its lease has ended, others take the client for dead, and its places in the queue away.
		time.AfterFunc(h.lease/2, func() { h.c.watches.doubts.Add(1) })
	}
	return context.Cause(h.ctx)
}
