package lock

import (
	"cmp"
	"context"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/quorum"
)

// Quorum acquires locks in a majority of clusters, so a hold survives the loss of a minority.
// It suits long holds. Read docs/services/quorum.md before restoring a cluster. It is safe
// for concurrent use.
type Quorum struct {
	members quorum.Members
	first   *Client // reports the events
}

// NewQuorum returns a Quorum of 3, 5 or 7 Clients, one per cluster, or [ErrInvalid]. The lock
// must exist in every cluster. All applications must list the same clusters, preferably in the
// same order. The caller closes the Clients. Closing any of them stops the Quorum's holders, as described
// for [Client.Close].
func NewQuorum(members ...*Client) (*Quorum, error) {
	if n := len(members); n != 3 && n != 5 && n != 7 {
		return nil, lockerr.Invalid("quorum members: %d: must be 3, 5 or 7", n)
	}
	q := &Quorum{first: members[0]}
	for i, m := range members {
		if m == nil {
			return nil, lockerr.Invalid("quorum members: number %d is nil", i+1)
		}
		for j, other := range q.members {
			if other.Domain == m.backend.Domain {
				return nil, lockerr.Invalid("quorum members: %d and %d are both namespace %s at %s: use distinct clusters", j+1, i+1, other.Namespace, other.REST.Host)
			}
		}
		q.members = append(q.members, m.backend)
	}
	return q, nil
}

// Acquire waits until it holds the lock exclusively in a majority of clusters, ctx ends or
// [Wait] elapses. It also accepts [Reentrant], [Reason], [Link],
// and [Lease], which defaults to 15 seconds regardless of
// the locks' specs. Order is only approximately FIFO, because each cluster has its own queue.
//
// On a timeout, it returns a [*HeldError] or [ErrUnavailable]. With [Wait], or once it is queued, it
// waits through outages. Otherwise, if too many clusters fail, it returns their errors.
func (q *Quorum) Acquire(ctx context.Context, name string, opts ...Option) (*QuorumHold, error) {
	o, err := resolve(opts)
	err = cmp.Or(err, acquire.CheckNames(name), o.Reject("a quorum lock",
		lockerr.Once, lockerr.Permits, lockerr.LocalTurns, lockerr.Ahead, lockerr.OnWait, lockerr.Shared, lockerr.Exclusive))
	if err != nil {
		return nil, err
	}
	h, err := q.first.observe(ctx, name, func(p *acquire.Progress) (*hold.Hold, error) {
		h, err := acquire.Persist(ctx, q.first.backend.Open, o, func(o acquire.Options) (*hold.Hold, error) { return q.members.Acquire(ctx, name, o, p) })
		if err != nil {
			return nil, err
		}
		return handOut(ctx, h, q.members.HandOut)
	})
	if err != nil {
		return nil, err
	}
	return &QuorumHold{h}, nil
}

// Do is [Client.Do] for a quorum lock.
func (q *Quorum) Do(ctx context.Context, name string, f func(ctx context.Context, h *QuorumHold) error, opts ...Option) error {
	h, err := q.Acquire(ctx, name, opts...)
	if err != nil {
		return err
	}
	return errorOf(h.hold.run(ctx, q.members.Protect, func(ctx context.Context, _ *Hold) error { return f(ctx, h) }))
}

// QuorumHold is one acquisition of a quorum lock. It reacquires clusters that return, and is
// permanently lost if it drops below a majority. It is safe for concurrent use.
type QuorumHold struct{ hold *Hold }

// Token returns the fencing token, which exceeds that of every earlier QuorumHold on this lock.
func (h *QuorumHold) Token() int64 { return h.hold.Token() }

// Context returns a context that is canceled when the hold is lost, released, or revoked in any
// cluster; [context.Cause] gives the reason.
func (h *QuorumHold) Context() context.Context { return h.hold.Context() }

// Lost returns a channel that is closed when the hold is lost or revoked, but not on release.
func (h *QuorumHold) Lost() <-chan struct{} { return h.hold.Lost() }

// ValidUntil returns the time by which the holder must stop unless a majority of renewals
// succeeds.
func (h *QuorumHold) ValidUntil() time.Time { return h.hold.ValidUntil() }

// Check returns [ErrLost] if the hold has lost its majority, and [ErrRevoked] if a reachable
// cluster has revoked it. After any other error, the state is unknown.
func (h *QuorumHold) Check(ctx context.Context) error { return h.hold.Check(ctx) }

// Release releases the lock in all clusters. Stop the protected work first. It returns once a
// majority has responded and continues in the background. It is idempotent, works with a
// canceled ctx, and returns [ErrNotHeld] if the hold was lost.
func (h *QuorumHold) Release(ctx context.Context) error { return h.hold.Release(ctx) }
