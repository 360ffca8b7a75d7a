package lease

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// Release implements hold.Backing. After a failure, it keeps trying in the background.
func (l *Lease) Release(ctx context.Context) error {
	b := l.backend
	if b.Renewals.Current().Closed() {
		return fmt.Errorf("releasing DistLock %s: %w", l.View.Name, lockerr.ErrClosed)
	}
	l.renewing <- struct{}{} // the end of the hold has canceled the renewal
	<-l.renewing
	err := l.release(ctx)
	if l.claim != nil { // also if the hold is left to expire
		l.deleteClaim.Do(func() {
			b.Cleanup(b.Lifetime, backend.CleanupTimeout, func(ctx context.Context) error { return b.Requests.DeleteClaim(ctx, l.claim.Name, l.claim.UID) })
		})
	}
	if err == nil || errors.Is(err, lockerr.ErrNotHeld) {
		b.Untrack(l.Hold)
		return err
	}
	l.retryRelease.Do(func() { b.Go(l.releaseInBackground) })
	return err
}

// releaseInBackground retries until the stored hold has expired or Close takes over. A hold in a
// session outlives its own lease, so even a rejected release is retried.
func (l *Lease) releaseInBackground() {
	b, timeout := l.backend, max(l.Duration, backend.CleanupTimeout)
	l.mu.Lock()
	inSession := l.session != nil
	l.mu.Unlock()
	if inSession {
		timeout = protocol.BoundLease
	}
	ctx, cancel := context.WithTimeout(b.Open, timeout)
	defer cancel()
	for loop := retry.NewLoop(); ctx.Err() == nil; loop.Sleep(ctx) {
		err := l.Hold.ReleaseWithin(ctx)
		if err == nil || errors.Is(err, lockerr.ErrNotHeld) || !inSession && loop.Permanent(err, b.Now().Mono) {
			return
		}
	}
	if b.Open.Err() == nil {
		b.Untrack(l.Hold)
	}
}

// release retries for at most one lease.
func (l *Lease) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.Duration)
	defer cancel()
	resume := l.backend.Watches.Pause(l.View, l.HedgeDelay()/4)
	defer resume()
	for loop := retry.NewLoop(); ; {
		began, delays := l.backend.Now(), retry.Backoff()
		delays.Duration /= 10 // waiters are blocked
		err := l.hedge(ctx, delays, l.releaseOnce)
		switch {
		case errors.Is(err, protocol.ErrNotHeld):
			return fmt.Errorf("DistLock %s: %w: the hold had expired or was removed", l.View.Name, lockerr.ErrNotHeld)
		case err == nil, loop.Permanent(err, began.Mono):
			return l.describe("releasing", err)
		}
		loop.Sleep(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", l.describe("releasing", err), context.Cause(ctx))
		}
	}
}

// releaseOnce is one attempt. If the hold is gone and an earlier attempt might have been stored, that
// attempt counts as the release (rule: lost replies).
func (l *Lease) releaseOnce(ctx context.Context, conn *transport.Conn) error {
	sent, work := l.backend.Now(), l.Hold.WorkToRecord()
	var written *protocol.State
	err := l.update(ctx, conn, func(s protocol.State) (protocol.State, error) {
		next, err := s.Release(l.Hold.Owner, l.Hold.Token, sent.Observed(l.Acquired), sent.Wall)
		if err == nil {
			next = next.Remember(work)
			written = &next
			l.unconfirmedReleases.Add(1)
		}
		return next, err
	})
	if written != nil && (retry.Rejected(err) || apierrors.IsConflict(err) || apierrors.IsTooManyRequests(err) || transport.NotSent(err)) {
		l.unconfirmedReleases.Add(-1)
	}
	recorded := err == nil && written.HasDone(work)
	if errors.Is(err, protocol.ErrNotHeld) {
		l.backend.Watches.RecordDisruption()
		if l.unconfirmedReleases.Load() > 0 && (work == "" || l.View.HasDone(work)) {
			recorded, err = work != "", nil
		}
	}
	if recorded {
		l.Hold.MarkRecorded()
	}
	return err
}
