package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// This file keeps a hold from expiring. Each Lease has one goroutine, keepAlive, from Start until the hold ends. It starts a
// renewal after each third of the lease, or much less often in a session, and retries one that has failed. If the lease runs
// out first, it ends the hold, which tells the holder to stop (rule: the holder stops first).
//
// A "renewal" is a conditional write of the hold's renewTime, which can take several "attempts" (see write.go). It is decided
// from the stored lock, so it also shows the holder that its hold was revoked or removed.

var errKeptConflicting = fmt.Errorf("%w, because its renewals kept conflicting with other writes to the lock: "+
	"use a longer lease, or a reservation if the API server is distant", lockerr.ErrLost)

// keepAlive renews the lease until the hold ends, and ends the hold when the lease runs out. It keeps
// reading the clocks during a renewal, to detect a suspended machine (rule: the holder stops first).
func (l *Lease) keepAlive() {
	due, inFlight, renewed := l.nextRenewal(), false, make(chan error, 1)
	failures, prepared := 0, false
	for next := time.Duration(0); ; {
		select {
		case <-l.Hold.Lifetime().Done():
			return
		case err := <-renewed:
			if lockerr.IsLoss(err) {
				_ = l.Hold.End(err)
			}
			inFlight, prepared = false, false
			if err == nil {
				failures, due = 0, l.nextRenewal()
			} else {
				failures, due = failures+1, l.nextAttempt(failures, err)
			}
		case <-time.After(next):
		}
		if l.Hold.Err() != nil {
			return
		}
		next = min(l.Remaining(), l.pollInterval())
		switch now := l.backend.Now(); {
		case inFlight:
		case now.Mono >= due:
			inFlight = true
			l.backend.Go(func() { l.renewAndReport(renewed) })
		default:
			next = min(next, due-now.Mono)
			if !prepared && due-now.Mono < l.Duration/6 {
				prepared = true
				l.prepareToJoin()
			}
		}
	}
}

func (l *Lease) renewAndReport(result chan<- error) {
	ctx, cancel := retry.Either(l.backend.Lifetime, l.Hold.Lifetime()) // without the caller's context values
	defer cancel()
	var err error
	l.renewing <- struct{}{}
	if l.Hold.Active() {
		err = l.renew(ctx, l.joinSession())
	}
	<-l.renewing
	result <- err // first, so that a slow hook cannot delay the next renewal
	if err != nil && !lockerr.IsLoss(err) && !errors.Is(l.Hold.Err(), lockerr.ErrNotHeld) {
		l.backend.OnRenewalFailure(l.Hold, err)
	}
}

// nextRenewal returns the monotonic time of the renewal that follows a successful one.
func (l *Lease) nextRenewal() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.membership == bound { // spread out holds that joined a session together
		return l.start.Mono + wait.Jitter(protocol.BoundLease/3, 1)
	}
	return l.start.Mono + protocol.RenewalInterval(l.Duration)
}

// nextAttempt returns the monotonic time of the renewal that follows a failure, given the number of
// earlier ones. The delay doubles, but shrinks again as the lease runs out. Retry-After extends it if
// that leaves a margin for the attempt.
func (l *Lease) nextAttempt(failures int, err error) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	stored := l.storedLease()
	now, first := l.backend.Now(), stored/30
	left := clock.Remaining(stored, l.start, now)
	delay := max(min(wait.Jitter(first<<min(failures, 4), 0.2), left/3), first)
	if after := retry.After(err); after > 0 {
		delay = max(delay, min(after, left-protocol.Margin(stored)))
	}
	return now.Mono + delay
}

func (l *Lease) pollInterval() time.Duration {
	if l.currentMembership() == bound { // the session reads the clocks
		return protocol.BoundLease
	}
	return clock.PollInterval(l.Duration)
}

// Confirm renews the lease now, and retries for as long as the hold can still exist.
func (l *Lease) Confirm(ctx context.Context) error {
	began := l.backend.Now()
	for loop := retry.NewLoop(); ; {
		err := l.renew(ctx, nil)
		switch {
		case err == nil, lockerr.IsLoss(err), loop.Permanent(err, l.backend.Now().Mono):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", err, ctx.Err())
		case l.backend.Now().Elapsed(began) > l.Duration:
			return fmt.Errorf("%w: %w", lockerr.ErrLost, err)
		}
		retry.Sleep(ctx, l.retryDelay(loop, err))
	}
}

// renew renews the hold, and binds it to the session unless that is nil. Errors other than ErrLost and
// ErrRevoked can be retried.
func (l *Lease) renew(ctx context.Context, join Session) error {
	delays, order := retry.Backoff(), &renewalOrder{lease: l}
	nextDelay := delays.Step
	if l.granted.Mode == v1alpha1.Shared {
		nextDelay = order.delay
	}
	err := l.hedge(ctx, nextDelay, func(ctx context.Context, conn *transport.Conn) error {
		sent := l.backend.Now()
		err := l.update(ctx, conn, func(s protocol.State) (protocol.State, error) {
			if join != nil {
				return s.BindToSession(l.Hold.Owner, l.Hold.Token, join.Ref(), sent.Wall)
			}
			next, err := s.Renew(l.Hold.Owner, l.Hold.Token, sent.Wall)
			if err == nil && order.mustWait(s) {
				return s, errRenewalAhead
			}
			return next, err
		})
		if err == nil {
			l.recordRenewal(sent, join != nil)
		}
		l.recordAttempt(ctx, err)
		return err
	})
	if retry.Rejected(err) {
		l.stopJoining()
	}
	return l.describe("renewing", err)
}

// recordAttempt records whether an attempt to renew has conflicted. One that was aborted or not made shows nothing.
func (l *Lease) recordAttempt(ctx context.Context, err error) {
	if ctx.Err() != nil || errors.Is(err, errRenewalAhead) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conflicted = time.Time{}
	if apierrors.IsConflict(err) {
		l.conflicted = time.Now()
	}
}

// WhyExpired implements hold.Explainer. It blames conflicts only if they have lasted until the end of the lease.
func (l *Lease) WhyExpired() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.conflicted) < protocol.RenewalInterval(l.Duration) {
		return errKeptConflicting
	}
	return lockerr.ErrLost
}

// recordRenewal records a renewal that was stored. hasBound means that it has bound the hold to its session.
func (l *Lease) recordRenewal(sent clock.Instant, hasBound bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if sent.Mono <= l.start.Mono { // a later attempt finished first
		return
	}
	l.start = sent
	switch lock := l.View.Latest(); {
	case hasBound:
		l.advanceMembershipLocked(bindingStored)
	case lock != nil && !slices.ContainsFunc(lock.Status.Holders, protocol.InSession):
		l.advanceMembershipLocked(renewedUnbound)
	}
}
