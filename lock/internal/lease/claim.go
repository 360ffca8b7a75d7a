package lease

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// This file releases a hold through its claim. The writes of many Shared holders to one lock would keep conflicting. So on
// a busy lock, a holder states its release in its own claim, and the controller stores many such releases in one write.
// The holder watches the lock until its hold is gone. If that takes too long, it writes the lock itself.

// releasesThroughClaim reports whether to leave the release to the controller. Run-once work is always Exclusive, so
// its record is always written directly. A multi-lock claim can't name one of its holds.
func (l *Lease) releasesThroughClaim() bool {
	if !l.currentRelease().maySendStatement() || protocol.IsMultiLock(l.claim.Spec.LockName) {
		return false
	}
	return l.granted.Mode == v1alpha1.Shared && l.View.PrefersClaims()
}

// releaseThroughClaim states the release in the claim, and reports whether the lock has shown it in time. Otherwise
// the caller must release directly, which also finds out whether the hold had ended before.
func (l *Lease) releaseThroughClaim(ctx context.Context) (released bool) {
	l.advanceRelease(statementBegun)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // the grace period is for a direct write
		retry.Await(ctx, retry.GraceBegun(ctx))
		cancel()
	}()
	sub, held := l.watchHold(ctx)
	defer sub.Close()
	if held == nil {
		return false
	}
	began := time.Now()
	claim := l.sendStatement(ctx)
	if claim == nil {
		return false
	}
	timeout := time.After(l.View.ControllerWait(ctx, l.Duration, time.Since(began)))
	for {
		select {
		case lock, ok := <-sub.Versions():
			if !ok {
				return false
			}
			l.View.Observe(lock)
			if view.IsOlder(lock, held) || !l.isGoneIn(lock) {
				continue
			}
			// This is the first version without the hold. If its resourceVersion precedes that of the statement, the hold had
			// expired or was removed before the holder released it, and the caller must report that loss.
			if view.IsOlder(lock, claim) {
				l.advanceRelease(attemptVoid)
				return false
			}
			return true
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// watchHold returns a version that has the hold, and a subscription that delivers the next one without it. held is nil
// if the hold is gone or a request has failed.
func (l *Lease) watchHold(ctx context.Context) (_ *watches.Subscription, held *v1alpha1.DistLock) {
	ctx, cancel := context.WithTimeout(transport.Urgent(ctx), l.View.ControllerWait(ctx, l.Duration, 0))
	defer cancel()
	sub, err := l.backend.Watches.Subscribe(ctx, l.View.Name, v1alpha1.Waiter{Mode: v1alpha1.Shared})
	if err == nil {
		err = l.catchUp(ctx, sub)
	}
	held = l.View.Latest()
	if err != nil || held == nil || l.isGoneIn(held) {
		return sub, nil
	}
	return sub, held
}

// catchUp observes the version with which a subscription begins, or else reads the lock.
func (l *Lease) catchUp(ctx context.Context, sub *watches.Subscription) error {
	if !sub.Complete() {
		_, err := l.View.Read(ctx, l.backend.Now())
		return err
	}
	select {
	case lock, ok := <-sub.Versions():
		if !ok {
			return lockerr.ErrNoResponse
		}
		l.View.Observe(lock)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Lease) isGoneIn(lock *v1alpha1.DistLock) bool {
	return errors.Is(l.LossIn(lock), lockerr.ErrLost)
}

// sendStatement names the hold's token in the claim. It returns the stored claim, or nil after a failure.
func (l *Lease) sendStatement(ctx context.Context) *v1alpha1.LockClaim {
	conn, done := l.backend.Renewals.Reserve()
	defer done()
	claim, err := conn.AnnotateClaim(ctx, l.claim.Name, lockclaim.Release(l.Hold.Token), l.HedgeDelay())
	if !transport.Refused(err) {
		l.advanceRelease(attemptSent)
	}
	if retry.Rejected(err) && !apierrors.IsNotFound(err) {
		l.View.AvoidClaims()
	}
	if err != nil {
		return nil
	}
	l.advanceRelease(statementStored)
	return claim
}

// deleteClaim deletes the request's claim, and returns once that is no longer retried.
func (l *Lease) deleteClaim() {
	b := l.backend
	defer l.advanceRelease(deletionEnded)
	<-b.Cleanup(b.Lifetime, backend.CleanupTimeout, func(ctx context.Context) error {
		err := b.Requests.DeleteClaim(ctx, l.claim.Name, l.claim.UID)
		if err == nil {
			l.advanceRelease(deletionSucceeded)
		}
		return err
	})
}
