package lock

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// Key returns the name of the per-key lock for any string, such as an order ID or an email address.
// parent is a DistLock with spec.perKey whose name has at most 180 characters.
//
// A key of lowercase letters, digits and inner hyphens maps to parent.KEY. Other keys of 1 to 100
// bytes map to parent.b32--BASE32, and the rest, or any that would exceed 253 characters, to
// parent.sha256--HEX. BASE32 is lowercase and unpadded. The agent and kubectl distlock use the same
// mapping. Anyone who can list locks can decode the key, so hash a confidential one first.
func Key(parent, key string) string { return protocol.KeyName(parent, key) }

// Acquire waits in FIFO order until it holds the lock, ctx ends or [Wait] elapses. If a grant
// is lost or revoked before the client observes it, Acquire queues again. The caller must release
// the Hold.
//
// A request that would time out in the queue waits in the Client instead, where later requests can pass it.
// That keeps an overloaded lock working.
//
// On a timeout, it returns a [*HeldError] or [ErrUnavailable], and leaves the queue. With [Wait], or
// once it is queued, it waits through outages. Otherwise it fails immediately if the API server is
// unreachable, and after three error responses.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Hold, error) {
	return c.AcquireAll(ctx, []string{name}, opts...)
}

// TryAcquire acquires the lock without waiting and without overtaking the stored queue. It
// returns a [*HeldError] if the lock is not free, [ErrNoLock] if it does not exist, and
// [ErrNotMade] if the controller does not create a per-key lock within ten seconds.
//
// Skip on [ErrHeld] only if the next run makes up for the work, as with a poll. For work that must happen,
// use [Client.Do] with [Wait] and [Once].
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Hold, error) {
	return c.Acquire(ctx, name, append(slices.Clip(opts), noWait)...)
}

// AcquireAll acquires up to eight locks, all or none. It requires the controller. The Hold's token
// exceeds every earlier token of each lock. If any of the locks is lost or revoked, all are. A
// repeated name counts once.
//
// The request lets other waiters pass for a tenth of its timeout, which is [Wait] or the deadline of
// ctx, and for at most five minutes. It then queues as of its arrival, and keeps each lock that it
// gets. Set a timeout if the locks are busy.
//
// Such requests cannot deadlock with each other. If other code acquires the same locks one after the
// other, list them in the order in which that code does: a request for a and b can keep a while it
// waits for b, but never the reverse. Semaphores count as last, wherever you list them.
//
// Options and errors are those of [Client.Acquire], except that Permits, Once, OnWait and
// LocalTurns are not supported. The lease defaults to the longest of the locks' leases, and to at
// least 15 seconds.
func (c *Client) AcquireAll(ctx context.Context, names []string, opts ...Option) (*Hold, error) {
	names = distinct(names)
	o, err := resolve(opts)
	if err = cmp.Or(err, acquire.CheckNames(names...)); err == nil && len(names) > 1 {
		err = o.Reject("a multi-lock acquisition", lockerr.Permits, lockerr.Once, lockerr.LocalTurns, lockerr.OnWait)
	}
	if err != nil {
		return nil, err
	}
	o.Sessions = c.sessions
	return c.observe(ctx, strings.Join(names, ","), func(p *acquire.Progress) (*hold.Hold, error) {
		h, err := acquire.Persist(ctx, c.backend.Open, o, func(o acquire.Options) (*hold.Hold, error) { return c.acquire(ctx, names, o, p) })
		if err != nil {
			return nil, err
		}
		return handOut(ctx, h, c.backend.HandOut)
	})
}

// handOut returns a new hold once register has told Close about it. If Close came first, it releases the hold instead.
func handOut(ctx context.Context, h *hold.Hold, register func(*hold.Hold) error) (*hold.Hold, error) {
	if register(h) != nil {
		_ = h.Release(ctx) // Close reports a failure
		return nil, acquire.Closed(h.Name)
	}
	return h, nil
}

// distinct returns the names in order, without repetitions.
func distinct(names []string) (unique []string) {
	seen := sets.New[string]()
	for _, name := range names {
		if !seen.Has(name) {
			seen.Insert(name)
			unique = append(unique, name)
		}
	}
	return unique
}

func (c *Client) acquire(ctx context.Context, names []string, o acquire.Options, p *acquire.Progress) (*hold.Hold, error) {
	if o.Reentrant {
		if h, err := acquire.Reenter(ctx, c.backend, names, o); h != nil || err != nil {
			return h, err
		}
	}
	switch {
	case len(names) > 1:
		return acquire.All(ctx, c.backend, names, o, p)
	case o.LocalTurns > 0 && !o.NoWait:
		return c.turns.Acquire(ctx, names[0], o, p)
	}
	l, err := acquire.One(ctx, c.backend, names[0], o, p)
	if err != nil {
		return nil, err
	}
	return l.Hold, nil
}
