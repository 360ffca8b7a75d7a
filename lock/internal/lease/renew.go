package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// keepAlive renews the lease until the hold ends, and ends the hold when the lease runs out. It keeps
// reading the clocks during a renewal, to detect a suspended machine (rule: the holder stops first).
func (l *Lease) keepAlive() {
	due, inFlight, renewed := l.nextRenewal(nil), false, make(chan error, 1)
	for next := time.Duration(0); ; {
		select {
		case <-l.Hold.Lifetime().Done():
			return
		case err := <-renewed:
			if lockerr.IsLoss(err) {
				_ = l.Hold.End(err)
			}
			inFlight, due = false, l.nextRenewal(err)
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
		}
	}
}

func (l *Lease) renewAndReport(result chan<- error) {
	ctx, cancel := retry.Either(l.backend.Lifetime, l.Hold.Lifetime()) // without the caller's context values
	defer cancel()
	var err error
	l.renewing <- struct{}{}
	if l.Hold.Active() {
		err = l.renew(ctx, l.joinSession(ctx))
	}
	<-l.renewing
	result <- err // first, so that a slow hook cannot delay the next renewal
	if err != nil && !lockerr.IsLoss(err) && !errors.Is(l.Hold.Err(), lockerr.ErrNotHeld) {
		l.backend.OnRenewalFailure(l.Hold, err)
	}
}

// nextRenewal returns the monotonic time of the renewal that follows one with the given result.
func (l *Lease) nextRenewal(err error) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err != nil:
		return l.backend.Now().Mono + l.stored/60
	case l.stored != l.Duration: // spread out holds that joined a session together
		return l.start.Mono + wait.Jitter(l.stored/3, 1)
	}
	return l.start.Mono + l.Duration/3
}

func (l *Lease) pollInterval() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stored != l.Duration { // the session reads the clocks
		return l.stored
	}
	return clock.PollInterval(l.Duration)
}

// Confirm renews the lease now, and retries for as long as the hold can still exist.
func (l *Lease) Confirm(ctx context.Context) error {
	began := l.backend.Now()
	for loop := retry.NewLoop(); ; loop.Sleep(ctx) {
		switch err := l.renew(ctx, nil); {
		case err == nil, lockerr.IsLoss(err), loop.Permanent(err, l.backend.Now().Mono):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", err, ctx.Err())
		case l.backend.Now().Elapsed(began) > l.Duration:
			return fmt.Errorf("%w: %w", lockerr.ErrLost, err)
		}
	}
}

// renew renews the hold, and binds it to the session unless that is nil. Errors other than ErrLost and
// ErrRevoked can be retried.
func (l *Lease) renew(ctx context.Context, join Session) error {
	err := l.hedge(ctx, retry.Backoff(), func(ctx context.Context, conn *transport.Conn) error {
		sent := l.backend.Now()
		err := l.update(ctx, conn, func(s protocol.State) (protocol.State, error) {
			if join != nil {
				return s.BindToSession(l.Hold.Owner, l.Hold.Token, join.Ref(), sent.Wall)
			}
			return s.Renew(l.Hold.Owner, l.Hold.Token, sent.Wall)
		})
		if err == nil {
			l.recordRenewal(sent, join != nil)
		}
		return err
	})
	if retry.Rejected(err) {
		l.stopJoining()
	}
	return l.describe("renewing", err)
}

func (l *Lease) recordRenewal(sent clock.Instant, bound bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if sent.Mono <= l.start.Mono { // a later attempt finished first
		return
	}
	l.start = sent
	switch lock := l.View.Latest(); {
	case bound:
		l.stored = protocol.BoundLease
	case l.sessions == nil && l.session != nil && lock != nil && !slices.ContainsFunc(lock.Status.Holders, protocol.InSession):
		l.session.Remove(l) // the lock proves that no attempt to bind was stored
		l.session = nil
	}
}

// joinSession returns the session that the next renewal binds the hold to, or nil. From now on the
// hold ends with that session, because the outcome of the renewal might never be known.
func (l *Lease) joinSession(ctx context.Context) Session {
	l.mu.Lock()
	joined, sessions := l.session, l.sessions
	l.mu.Unlock()
	switch {
	case sessions == nil:
		return nil
	case joined != nil:
		return joined
	}
	s := sessions.For(l.Duration)
	if s == nil {
		return nil
	}
	if l.claim != nil && l.backend.Requests.DeleteClaim(ctx, l.claim.Name, l.claim.UID) != nil { // it would rejoin the queue
		return nil
	}
	s.Add(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session = s
	return s
}

// stopJoining makes an unbound lease renew individually, because a policy can forbid sessions.
func (l *Lease) stopJoining() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stored == l.Duration {
		l.sessions = nil
	}
}
