package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// AcquireAll acquires up to eight locks, all or none, without risk of deadlock. It requires the
// controller. The Hold's token exceeds every earlier token of each lock, and its context is
// canceled if any of the locks is lost or revoked.
//
// Options and errors are those of [Client.Acquire], except that Permits, Once, OnWait and
// LocalTurns are not supported. The lease defaults to 15 seconds regardless of the locks'
// specs.
func (c *Client) AcquireAll(ctx context.Context, names []string, opts ...Option) (*Hold, error) {
	if len(names) == 1 {
		return c.Acquire(ctx, names[0], opts...)
	}
	if err := protocol.CheckLocks(names); err != nil {
		return nil, invalid("names of the locks: %w", err)
	}
	if len(names) == 0 {
		return nil, invalid("names of the locks: there is none")
	}
	var o options
	begun := 0
	defer func() {
		for range begun {
			c.work.Done()
		}
	}()
	for _, name := range names {
		var err error
		if o, err = c.begin(name, opts); err != nil {
			return nil, err
		}
		begun++
	}
	if o.permits != nil || o.once != "" || o.localTurns > 0 {
		return nil, invalid("lock.Permits, lock.Once and lock.LocalTurns go with one lock, not with AcquireAll")
	}
	if o.onWait != nil {
		return nil, invalid("lock.OnWait goes with one lock, not with AcquireAll")
	}
	o.renewsItself = true // the controller knows these holds by their LockClaim
	ctx, cancel := untilEitherEnds(ctx, c.open)
	defer cancel()
	bounded := ctx
	if o.wait > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeout(ctx, o.wait)
		defer cancel()
	}
	for {
		s := c.newSeveral(names, o)
		h, err := s.acquire(bounded)
		if err == nil {
			return h, nil
		}
		for _, part := range s {
			part.leaveForGood(ctx)
		}
		if !isLoss(err) || bounded.Err() != nil {
			return nil, s.explain(bounded, err)
		}
	}
}

// several is a request for several locks, with a part for each. They have one LockClaim.
type several []*acquisition

func (c *Client) newSeveral(names []string, o options) several {
	s := make(several, len(names))
	for i, name := range names {
		s[i] = c.newAcquisition(name, o)
	}
	return s
}

func (s several) names() string {
	names := make([]string, len(s))
	for i, part := range s {
		names[i] = part.name
	}
	return strings.Join(names, ",")
}

// acquire takes a place among those that want several locks, and waits until the controller has
// granted all of them.
func (s several) acquire(ctx context.Context) (*Hold, error) {
	if _, err := s.holdAll(ctx); err != nil { // one of them does not exist
		return nil, err
	}
	claim := *s[0]
	claim.name, claim.seen = s.names(), &v1alpha1.DistLock{}
	err := claim.queue(ctx)
	for _, part := range s {
		part.claimName, part.claim, part.owner, part.seen, part.leaseStart = claim.claimName, claim.claim, claim.owner, claim.seen, claim.leaseStart
	}
	if err != nil {
		return nil, err
	}
	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	granted := claim.now()
	for retry := newRetrier(); ; retry.pause(ctx) {
		switch held, err := s.holdAll(ctx); {
		case held:
			return s.newHold(ctx)
		case err != nil:
			return nil, err
		case claim.now().elapsed(granted) > claim.leaseOn(v1alpha1.DistLockSpec{}):
			return nil, fmt.Errorf("%w: %w", ErrLost, errNoAnswer)
		}
	}
}

// wait waits until the claim says that it has all locks. The last lock is granted last, and just
// before that. So its watch says when to look.
func (s several) wait(ctx context.Context) error {
	last := s[len(s)-1]
	every := last.leaseOn(v1alpha1.DistLockSpec{}) / 4
	for retry := newRetrier(); ctx.Err() == nil; retry.pause(ctx) {
		watch, err := last.watches.open(ctx, last)
		if retry.refusedForGood(err, last.now()) {
			return fmt.Errorf("watching DistLock %s: %w", last.name, err)
		}
		for open, soon := err == nil, time.Duration(0); ; {
			claim, err := last.getClaim(ctx)
			if err == nil && claim.Status.FencingToken != 0 || apierrors.IsNotFound(err) {
				last.watches.leave(watch)
				return lostIf(err != nil, last.claimName)
			}
			if !open {
				break
			}
			next := wait.Jitter(every, 0.3)
			if soon > 0 {
				next = min(next, soon)
				soon *= 2
			}
			select {
			case _, open = <-watch.versions:
				soon = 10 * time.Millisecond
			case <-time.After(next):
			case <-ctx.Done():
				open = false
			}
		}
		last.watches.leave(watch)
	}
	return ctx.Err()
}

func lostIf(deleted bool, claim string) error {
	if deleted {
		return fmt.Errorf("%w: LockClaim %s was deleted", ErrLost, claim)
	}
	return nil
}

// holdAll reads all locks, and reports whether the request holds them. It fails if one does not
// exist, and is not made on first use either, and with ErrLost if a hold that was granted is gone.
func (s several) holdAll(ctx context.Context) (bool, error) {
	all := true
	for _, part := range s {
		read, err := part.view.read(ctx, part.now())
		switch {
		case apierrors.IsNotFound(err):
			if err := part.willBeMade(ctx); err != nil {
				return false, err
			}
			all = false
		case ctx.Err() != nil:
			return false, ctx.Err()
		case refused(err):
			return false, err
		case err != nil: // it is read again
			all = false
		case !part.holds(read.lock) && part.claim != nil:
			return false, fmt.Errorf("%w: the hold of DistLock %s had ended when it was seen", ErrLost, part.name)
		case part.held == nil:
			all = false
		}
	}
	return all, nil
}

// willBeMade fails if a lock does not exist, and the controller does not make it on first use.
func (a *acquisition) willBeMade(ctx context.Context) error {
	if parent := protocol.ParentOf(a.name); parent != "" {
		if lock, err := a.asking.get(ctx, parent, requestPatience); err == nil && protocol.LockForKey(lock, a.name) != nil {
			return nil
		}
	}
	return noLock(a.namespace, a.name)
}

// newHold makes one Hold for all locks. That of the first lock has those of the others.
func (s several) newHold(ctx context.Context) (*Hold, error) {
	var holds []*Hold
	for _, part := range s {
		h, err := newHold(ctx, part)
		if err != nil {
			for _, before := range holds {
				_ = before.Release(ctx) // what is left ends with its lease
			}
			return nil, err
		}
		holds = append(holds, h)
	}
	first := holds[0]
	first.others = holds[1:]
	for _, other := range first.others {
		if other.slot != "" {
			first.slot = strings.TrimPrefix(first.slot+","+other.slot, ",")
		}
		context.AfterFunc(other.ctx, func() { _ = first.lose(context.Cause(other.ctx)) }) //nolint:contextcheck // it is not the request that ends
	}
	return first, nil
}

// allFree reports whether nobody holds any of the locks now.
func (s several) allFree(ctx context.Context) bool {
	return !slices.ContainsFunc(s, func(part *acquisition) bool {
		read, err := part.view.read(ctx, part.now())
		return err != nil || len(read.lock.Status.Holders) > 0 || read.lock.Status.ClosedSeconds > 0
	})
}

// explain says why the request does not have the locks.
func (s several) explain(bounded context.Context, err error) error {
	switch {
	case s[0].open.Err() != nil:
		return errors.Join(errClosed, err)
	case bounded.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)):
		if s.allFree(context.WithoutCancel(bounded)) {
			return fmt.Errorf("DistLocks %s are free, and the controller of DistLock did not grant them in time: see whether it runs: %w", s.names(), err)
		}
		return fmt.Errorf("%w: DistLocks %s were not free at the same time: %w", ErrHeld, s.names(), err)
	}
	return err
}
