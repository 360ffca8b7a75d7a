package lease

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// inherited backs a hold that belongs to the Job or command that started this process. That owner
// renews it, releases it, and stops the process if it is lost. The client only verifies it.
type inherited struct {
	backend  *backend.Backend
	view     *view.View
	hold     *hold.Hold
	validity time.Duration
	verified atomic.Pointer[clock.Instant]
}

// Inherit returns a hold for a stored hold of the enclosing Job or command. It ends when the stored
// hold does, or cannot be verified for the given time.
func Inherit(ctx context.Context, b *backend.Backend, read *view.Snapshot, stored v1alpha1.Hold, validity time.Duration) (*hold.Hold, error) {
	i := &inherited{backend: b, view: b.View(read.Lock.Name), validity: protocol.Soonest(validity, protocol.Lease(stored))}
	i.verified.Store(&read.Sent)
	slot := protocol.SlotsOf(read.Lock.Status, stored.Owner)
	if slices.ContainsFunc(read.Lock.Status.Slots, func(s v1alpha1.HeldSlot) bool {
		other := view.HoldOf(read.Lock, s.Owner)
		return other != nil && other.Owner != stored.Owner && other.FencingToken == stored.FencingToken
	}) { // the token does not identify the holder
		slot = enclosing.SlotOf(stored.FencingToken)
	}
	i.hold = hold.New(ctx, hold.Grant{Name: read.Lock.Name, Owner: stored.Owner, Token: stored.FencingToken, Slot: slot, Domain: b.Domain}, i, b.Now)
	if err := b.Track(i.hold, backend.Ordinary); err != nil {
		return nil, err
	}
	b.Go(i.monitor)
	return i.hold, nil
}

func (i *inherited) monitor() {
	for i.hold.Err() == nil {
		ctx, cancel := context.WithTimeout(transport.Urgent(i.hold.Lifetime()), i.Remaining())
		retry.Sleep(ctx, i.validity/5)
		_ = i.hold.Check(ctx) // a loss ends the hold, and a failure is retried
		cancel()
	}
}

// Remaining implements hold.Backing.
func (i *inherited) Remaining() time.Duration {
	return clock.Remaining(i.validity, *i.verified.Load(), i.backend.Now())
}

// Verify implements hold.Backing. If the environment names no owner, any hold with the token counts.
func (i *inherited) Verify(ctx context.Context) error {
	read, err := i.view.Read(ctx, i.backend.Now())
	if apierrors.IsNotFound(err) {
		return lockerr.ErrLost
	}
	if err != nil {
		return retry.Classify(err)
	}
	err = lockerr.ErrLost
	for _, h := range read.Lock.Status.Holders {
		encloses := h.Owner == i.hold.Owner || i.backend.Inherited.Include(read.Lock, h)
		if h.FencingToken == i.hold.Token && encloses && err != nil {
			err = view.LossOf(read.Lock, h.Owner, h.FencingToken)
		}
	}
	if err == nil {
		i.verified.Store(&read.Sent)
	}
	return err
}

// Release implements hold.Backing.
func (i *inherited) Release(context.Context) error {
	i.backend.Untrack(i.hold)
	return nil
}

// Parts implements hold.Backing.
func (i *inherited) Parts() []*hold.Hold { return nil }
