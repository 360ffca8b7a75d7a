// Package election adapts a lock to client-go's leader elector, which drives renewal itself.
package election

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file is behind lock.ElectionLock. client-go's elector keeps its own timers: it reads the lock, asks to write it, and
// leads until its writes have failed for too long. So a candidate has no Lease and does not queue. A "campaign" is one such
// write, which acquires the lock or renews the hold.
//
// The elector knows nothing of the hold's lease, so the special cases in this file keep it from leading beyond that lease
// (rule: the holder stops first), within the limit that ElectionLock documents. A late response counts as a failure, a leader
// that has lost the lock does not reacquire it, and a leader whose renewal has failed leaves its hold to expire.

// errLate rejects a slow renewal: the elector measures from the response, but others from the write.
var errLate = errors.New("the response arrived too late to extend the lease")

// errUnusedKey means that the lock is a per-key lock whose first token must be checked against its parent.
var errUnusedKey = errors.New("the per-key lock has issued no token yet")

// Candidate is one participant in an election. It is safe for concurrent use.
type Candidate struct {
	// Owner names the candidate's hold.
	Owner string
	// Leading is set while the elector believes that it leads. A leader that has lost the lock must not
	// reacquire it, because the elector would never learn that another candidate led in between.
	Leading atomic.Bool

	backend *backend.Backend
	view    *view.View

	mu                sync.Mutex
	token             int64
	lease             time.Duration // zero unless it holds the lock
	acquired, renewed clock.Instant // when those writes were sent
	failing           bool          // the last write failed or was late
	allowance         time.Duration // added to the next lease, to cover late responses
}

// New returns a candidate for the named lock.
func New(b *backend.Backend, name, owner string) *Candidate {
	return &Candidate{Owner: owner, backend: b, view: b.View(name)}
}

// Token returns the fencing token of the current or most recent term.
func (c *Candidate) Token() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token
}

// Read returns the lock from a live read.
func (c *Candidate) Read(ctx context.Context) (*v1alpha1.DistLock, error) {
	ctx, cancel := c.withinLease(ctx)
	defer cancel()
	read, err := c.view.Read(ctx, c.backend.Now())
	if err != nil {
		return nil, err
	}
	return read.Lock, nil
}

// Campaign acquires or renews the lock. If the response is too late for the elector to start leading, it
// releases the lock, and next time requests a lease that covers the delay.
func (c *Candidate) Campaign(ctx context.Context, leaseSeconds int) error {
	began, lease := c.backend.Now(), time.Duration(min(max(leaseSeconds, 3), 3600))*time.Second
	err := c.write(ctx, c.acquireOrRenew(lease))
	if errors.Is(err, errUnusedKey) {
		return c.campaignOnUnusedKey(ctx, leaseSeconds)
	}
	late := c.recordCampaign(err, lease, c.backend.Now().Elapsed(began))
	if !late {
		return err
	}
	if !c.Leading.Load() {
		_ = c.write(ctx, c.release) // after a failure, the next campaign finds the hold again
	}
	return errLate
}

// campaignOnUnusedKey first lets an ordinary request issue the key's first token (rule: fencing). Unlike a candidate, that
// request can leave its grant to the controller.
func (c *Candidate) campaignOnUnusedKey(ctx context.Context, leaseSeconds int) error {
	first, err := acquire.One(ctx, c.backend, c.view.Name, acquire.Options{NoWait: true}, &acquire.Progress{})
	if err != nil {
		return err
	}
	if err := first.Hold.Release(ctx); err != nil {
		return err
	}
	return c.Campaign(ctx, leaseSeconds)
}

// recordCampaign records the result of a campaign, and reports whether a successful response was too
// late for the elector's lease. The elector stops a margin before that lease ends.
func (c *Candidate) recordCampaign(err error, lease, took time.Duration) (late bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	late = err == nil && took > c.lease-lease+protocol.Margin(lease)
	if late {
		c.allowance = min(2*took, lease)
	}
	c.failing = late || err != nil
	return late
}

func (c *Candidate) acquireOrRenew(lease time.Duration) transition {
	c.mu.Lock()
	seconds := int32(min(lease+c.allowance+time.Second-1, time.Hour) / time.Second) //nolint:gosec // at most an hour
	c.mu.Unlock()
	return func(ctx context.Context, lock *v1alpha1.DistLock, s protocol.State, now clock.Instant) (protocol.State, error) {
		if h, holds := s.Hold(c.Owner); holds {
			return s.Renew(c.Owner, h.FencingToken, now.Wall)
		}
		if c.Leading.Load() {
			return s, lockerr.ErrLost
		}
		if protocol.IsUnusedKey(lock) {
			return s, errUnusedKey
		}
		b := c.backend
		s, expired := c.view.ExpireOrOpen(s)
		next, err := s.Acquire(protocol.NewWaiter(s.Spec, c.Owner, new(v1alpha1.Exclusive), nil, &seconds, b.Identity.PodIn(b.Namespace)), now.Wall)
		if protocol.IsContention(err) {
			return s, lockerr.Held(lock, err)
		}
		if err == nil {
			b.Requests.DeleteClaimOf(ctx, expired)
		}
		return next, err
	}
}

// Resign releases the lock, except after a failed renewal: the elector then resigns before it stops
// the leader, so the lease must expire instead.
func (c *Candidate) Resign(ctx context.Context) error {
	c.mu.Lock()
	mustExpire := c.failing && c.lease > 0
	c.mu.Unlock()
	if mustExpire {
		return fmt.Errorf("DistLock %s stays held until its lease expires, because the leader might still be running", lockerr.LockName(c.view.Name))
	}
	return c.write(ctx, c.release)
}

func (c *Candidate) release(_ context.Context, _ *v1alpha1.DistLock, s protocol.State, now clock.Instant) (protocol.State, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, _ := s.Hold(c.Owner)
	return s.Release(c.Owner, h.FencingToken, now.Observed(c.acquired), now.Wall)
}

type transition func(context.Context, *v1alpha1.DistLock, protocol.State, clock.Instant) (protocol.State, error)

func (c *Candidate) write(ctx context.Context, decide transition) (err error) {
	ctx, cancel := c.withinLease(ctx)
	defer cancel()
	lock := c.view.Latest()
	if lock == nil {
		if lock, err = c.Read(ctx); err != nil {
			return err
		}
	}
	state, err := protocol.StateOf(lock)
	if err != nil {
		return err
	}
	sent := c.backend.Now()
	next, err := decide(ctx, lock, state, sent)
	if errors.Is(err, protocol.ErrNotHeld) {
		return nil // there is nothing to release
	}
	if err != nil {
		return err
	}
	conn, done := c.backend.Renewals.Reserve()
	defer done()
	stored, err := conn.UpdateStatus(ctx, lock, next.Status, retry.RequestTimeout)
	if apierrors.IsNotFound(err) {
		c.view.ObserveMissing(state.Version)
	}
	if err != nil {
		return err // the elector rereads
	}
	c.view.Observe(stored)
	c.record(view.HoldOf(stored, c.Owner), sent)
	return nil
}

func (c *Candidate) record(stored *v1alpha1.Hold, sent clock.Instant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stored == nil {
		c.lease = 0
		return
	}
	if stored.FencingToken != c.token {
		c.token = stored.FencingToken
		c.acquired = sent
	}
	c.lease = protocol.Lease(*stored)
	c.renewed = sent
}

// withinLease bounds a request by the lease, because the elector sends its final release before it
// reports that leadership has ended.
func (c *Candidate) withinLease(ctx context.Context) (context.Context, context.CancelFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if remaining := clock.Remaining(c.lease, c.renewed, c.backend.Now()); c.lease > 0 && remaining > 0 {
		return context.WithTimeout(ctx, remaining)
	}
	return context.WithTimeout(ctx, retry.RequestTimeout)
}
