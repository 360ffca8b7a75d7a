// Package lease renews and releases a hold that is stored in one lock.
package lease

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// A Lease begins when a request has found its hold in the lock. Others may expire that hold once they have seen it unchanged
// for a whole lease, so the holder must stop before then. This file has the clock for that: Lease.Remaining counts from an
// instant before the grant, or from when the last successful renewal was sent. It never counts from a response, which can
// arrive long after the write (rule: the holder stops first).
//
// renew.go keeps the hold alive, release.go removes it, and join.go moves it into a session.

// Session renews many leases with one heartbeat.
type Session interface {
	// Ref identifies the session in a stored hold.
	Ref() v1alpha1.ObjectRef
	// Remaining returns how long the session's holders may keep working.
	Remaining() time.Duration
	// Add makes a lease end with the session, until Remove is called.
	Add(l *Lease)
	Remove(l *Lease)
}

// Sessions provides a client's session.
type Sessions interface {
	// For returns a session that a lease of this duration can join now, or nil.
	For(duration time.Duration) Session
}

// Grant is a stored hold that the client has just observed.
type Grant struct {
	View       *view.View
	Stored     v1alpha1.Hold
	Slot, Once string
	// Start is an instant at which the hold did not exist yet (rule: the holder stops first).
	Start clock.Instant
	// Claim is the request's claim, if it had to wait.
	Claim *v1alpha1.LockClaim
	// Sessions is nil if the lease must renew individually.
	Sessions Sessions
	Role     backend.Role
}

// Lease is the hold.Backing of a stored hold. It is safe for concurrent use.
type Lease struct {
	Hold     *hold.Hold
	View     *view.View
	Duration time.Duration
	// Acquired is when the client observed the grant.
	Acquired clock.Instant

	granted  v1alpha1.Hold
	backend  *backend.Backend
	claim    *v1alpha1.LockClaim
	sessions Sessions      // nil if the hold can never join one
	renewing chan struct{} // held while a renewal is in flight

	releaseMu    sync.Mutex // no other mutex is acquired while it is held, because a batch acquires it
	releaseState releaseState

	mu         sync.Mutex
	start      clock.Instant // when the last successful renewal was sent
	membership membership
	session    Session   // nil unless membership.endsWithSession
	conflicted time.Time // when the last attempt to renew ended, if that was with a conflict
}

// Start begins renewing a grant. If half of the lease has passed, it renews first. It fails with
// ErrLost or ErrRevoked if the grant has ended, and with ErrClosed.
func Start(ctx context.Context, b *backend.Backend, g Grant) (*Lease, error) {
	if g.Stored.RevokeTime != nil {
		return nil, lockerr.ErrRevoked
	}
	duration := protocol.Lease(g.Stored)
	l := &Lease{View: g.View, Duration: duration, Acquired: b.Now(), granted: g.Stored, backend: b, claim: g.Claim, start: g.Start, renewing: make(chan struct{}, 1)}
	if g.Claim != nil {
		l.releaseState.claim = claimStored
	}
	if g.Stored.Mode == v1alpha1.Exclusive && g.Sessions != nil {
		l.sessions = g.Sessions
		l.membership = eligible
	}
	l.Hold = hold.New(ctx, hold.Grant{Name: g.View.Name, Owner: g.Stored.Owner, Token: g.Stored.FencingToken, Slot: g.Slot, Once: g.Once, Domain: b.Domain}, l, b.Now)
	if b.Now().Elapsed(g.Start) > duration/2 {
		if err := l.Confirm(ctx); err != nil {
			return nil, err
		}
	}
	if err := b.Track(l.Hold, g.Role); err != nil {
		return nil, err
	}
	g.View.AddOwner(g.Stored.Owner)
	l.Hold.OnEnd(l.onEnd)
	b.Go(l.keepAlive)
	return l, nil
}

func (l *Lease) onEnd(cause error) {
	if lockerr.IsLoss(cause) { // when the lease expires, the controller deletes this client's claims
		time.AfterFunc(l.Duration/2, l.backend.Watches.RecordDisruption)
	}
}

// Follow takes over the subscription that an Exclusive request waited on. It delivers revocations
// immediately, and keeps the view current so that the release does not conflict.
func (l *Lease) Follow(sub *watches.Subscription) {
	l.Hold.OnEnd(func(error) { sub.Close() })
	l.backend.Go(func() {
		for lock := range sub.Versions() {
			l.View.Observe(lock)
			if err := l.LossIn(lock); errors.Is(err, lockerr.ErrRevoked) {
				_ = l.Hold.End(err)
			}
		}
	})
}

// LossIn returns ErrLost or ErrRevoked if a version of the lock shows that the hold must end.
func (l *Lease) LossIn(lock *v1alpha1.DistLock) error {
	return view.LossOf(lock, l.Hold.Owner, l.Hold.Token)
}

// HolderName returns the name under which others see the holder.
func (l *Lease) HolderName() string { return attribution.HolderName(l.granted) }

// RenewedAt returns when the last successful renewal was sent.
func (l *Lease) RenewedAt() clock.Instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// Remaining implements hold.Backing.
func (l *Lease) Remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	remaining := clock.Remaining(l.storedLease(), l.start, l.backend.Now())
	if l.membership.endsWithSession() {
		remaining = min(remaining, l.session.Remaining())
	}
	return remaining
}

// Verify implements hold.Backing.
func (l *Lease) Verify(ctx context.Context) error {
	return l.View.Verify(ctx, l.Hold.Owner, l.Hold.Token)
}

// Parts implements hold.Backing.
func (l *Lease) Parts() []*hold.Hold { return nil }

// RaiseToken stores a greater token as the lock's last one, provided that the hold still exists.
func (l *Lease) RaiseToken(ctx context.Context, token int64) error {
	if l.Hold.Token == token {
		return nil
	}
	for loop := retry.NewLoop(); ; {
		delays := retry.Backoff()
		err := l.hedge(ctx, delays.Step, func(ctx context.Context, conn *transport.Conn) error {
			return l.update(ctx, conn, func(s protocol.State) (protocol.State, error) { return s.Mark(l.Hold.Owner, l.Hold.Token, token) })
		})
		if retry.After(err) == 0 { // only a throttled write is retried
			return l.describe("raising the token of", err)
		}
		retry.Sleep(ctx, l.retryDelay(loop, err))
	}
}
