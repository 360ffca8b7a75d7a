package lock

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/observe"
)

// Holder describes a stored hold. Its process might have died or released the lock since, so use it for
// display and routing, never for mutual exclusion.
type Holder struct {
	// Name is for people, such as Job/nightly, Pod/worker-0 or anna@laptop. It is not unique, and the
	// same hold can be named differently after it has joined a session.
	Name string
	// Owner is the holder's [Hold.Owner].
	Owner string
	// Token is the holder's fencing token.
	Token int64
	// Since is the time of the grant, on the granting process's clock.
	Since time.Time
	// Shared is false for an Exclusive hold.
	Shared bool
	// Revoked reports whether the holder has been told to stop.
	Revoked bool
	// Slot is the holder's [Hold.Slot].
	Slot string
	// Attribution is as in [HeldError], but has no EndTime, so that Holders can be compared with ==. For a holder
	// that had to wait, the controller adds it after the grant, which package locktest does not.
	Attribution v1alpha1.Attribution
}

// Holders returns a lock's holders from a live read, without acquiring it. For a lock used with
// [Client.Lead], that is the leader. The result is empty if the lock is free, which includes a per-key
// lock that has not been created. It fails with [ErrNoLock], [ErrInvalid], [ErrUnavailable] or [ErrClosed].
func (c *Client) Holders(ctx context.Context, name string) ([]Holder, error) {
	if err := acquire.CheckNames(name); err != nil {
		return nil, err
	}
	stored, err := observe.Read(ctx, c.backend, name)
	if err != nil {
		return nil, err
	}
	return holdersOf(stored.Status), nil
}

// Observe yields a lock's holders as [Client.Holders] returns them, first immediately and then whenever
// they change. It can skip intermediate states. It continues through outages, without yielding them.
// It ends after it has yielded an error: that of ctx, [ErrClosed], [ErrNoLock], [ErrInvalid], or a
// rejection by the API server.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[[]Holder, error] {
	return func(yield func([]Holder, error) bool) {
		err := acquire.CheckNames(name)
		if err == nil {
			var last []Holder
			first := true
			err = observe.Follow(ctx, c.backend, name, func(stored v1alpha1.DistLockStatus) bool {
				now := holdersOf(stored)
				if !first && slices.Equal(now, last) {
					return true
				}
				first, last = false, now
				return yield(slices.Clone(now), nil)
			})
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

func holdersOf(stored v1alpha1.DistLockStatus) (holders []Holder) {
	for _, h := range stored.Holders {
		a := protocol.AttributionIn(stored, h.Owner)
		a.EndTime = nil
		holders = append(holders, Holder{
			Name: attribution.HolderName(h), Owner: h.Owner, Token: h.FencingToken, Since: h.AcquireTime.UTC(),
			Shared: h.Mode == v1alpha1.Shared, Revoked: h.RevokeTime != nil,
			Slot: protocol.SlotsOf(stored, h.Owner), Attribution: a,
		})
	}
	return holders
}
