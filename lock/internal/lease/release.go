package lease

import (
	"context"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file releases a hold by a write to the lock. That write also grants the lock to the next waiter, so every delay
// blocks others: a conflict is retried promptly, and a late response is hedged with a second attempt. A call that runs out
// of time goes on in the background. releasestate.go defines the words, and claim.go has the route for a busy lock.

// Release implements hold.Backing. After a failure, it keeps trying in the background.
func (l *Lease) Release(ctx context.Context) error {
	b := l.backend
	if b.Renewals.Closed() {
		return fmt.Errorf("releasing DistLock %s: %w", protocol.PrintableName(l.View.Name), lockerr.ErrClosed)
	}
	// The end of the hold has canceled any renewal. Wait for that to return, so that the release does not compete with it.
	l.renewing <- struct{}{}
	<-l.renewing
	err := l.release(ctx)
	ended := err == nil || errors.Is(err, lockerr.ErrNotHeld)
	if !ended {
		l.advanceRelease(callFailed)
		return err
	}
	l.advanceRelease(callFinished)
	b.Untrack(l.Hold)
	return err
}

// advanceRelease applies an event to the state of the release, and starts the work that follows from it.
func (l *Lease) advanceRelease(e releaseEvent) {
	l.releaseMu.Lock()
	next, effects := l.releaseState.after(e)
	l.releaseState = next
	l.releaseMu.Unlock()
	if effects.deleteClaim {
		l.backend.Go(l.deleteClaim)
	}
	if effects.retry {
		l.backend.Go(l.releaseInBackground)
	}
}

func (l *Lease) currentRelease() releaseState {
	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()
	return l.releaseState
}

// releaseInBackground retries until the stored hold has expired or Close takes over. A hold in a
// session outlives its own lease, so even a rejected release is retried.
func (l *Lease) releaseInBackground() {
	b, timeout := l.backend, max(l.Duration, backend.CleanupTimeout)
	inSession := l.currentMembership().endsWithSession()
	if inSession {
		timeout = protocol.BoundLease
	}
	ctx, cancel := context.WithTimeout(b.Open, timeout)
	defer cancel()
	for loop := retry.NewLoop(); ctx.Err() == nil; loop.Sleep(ctx) {
		err := l.Hold.ReleaseWithin(ctx)
		if err == nil || errors.Is(err, lockerr.ErrNotHeld) {
			return
		}
		if !inSession && loop.Permanent(err, b.Now().Mono) {
			return
		}
	}
	if b.Open.Err() == nil {
		b.Untrack(l.Hold)
	}
}

// release waits for a slot in the client's queue of releases, and then sends the release.
func (l *Lease) release(ctx context.Context) error {
	renewals := l.backend.Renewals
	err := renewals.Releases.Enter(ctx, backend.CleanupTimeout)
	if err == nil {
		err = l.sendRelease(ctx)
		renewals.Releases.Leave(err == nil || errors.Is(err, protocol.ErrNotHeld))
	}
	switch {
	case errors.Is(err, protocol.ErrNotHeld):
		return fmt.Errorf("DistLock %s: %w: the hold had expired or was removed", protocol.PrintableName(l.View.Name), lockerr.ErrNotHeld)
	case err == nil || ctx.Err() == nil:
		return l.describe("releasing", err)
	case lockerr.IsContext(err), errors.Is(err, lockerr.ErrNoResponse):
		err = renewals.WhyLate(renewals.Releases)
	}
	return fmt.Errorf("%w: %w", l.describe("releasing", err), context.Cause(ctx))
}

// sendRelease retries for at most one lease.
func (l *Lease) sendRelease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.Duration)
	defer cancel()
	resume := l.backend.Watches.Pause(l.View, l.HedgeDelay()/4)
	defer resume()
	for loop := retry.NewLoop(); ; {
		if l.releasesThroughClaim() && l.releaseThroughClaim(ctx) {
			return nil
		}
		began, delays := l.backend.Now(), retry.Backoff()
		delays.Duration /= 10 // waiters are blocked
		err := l.hedge(ctx, delays.Step, l.releaseOnce)
		if errors.Is(err, view.ErrNotWritten) { // the lock has turned out to be busy
			continue
		}
		if err == nil || errors.Is(err, protocol.ErrNotHeld) || loop.Permanent(err, began.Mono) {
			return err
		}
		retry.Sleep(ctx, l.retryDelay(loop, err))
		if ctx.Err() != nil {
			return err
		}
	}
}

// releaseOnce is one attempt. If the hold is gone and an earlier attempt might have been stored, that
// attempt counts as the release (rule: lost replies).
func (l *Lease) releaseOnce(ctx context.Context, conn *transport.Conn) error {
	sent, work := l.backend.Now(), l.Hold.WorkToRecord()
	var written protocol.State
	result := l.View.Commit(ctx, view.Change{
		Kind: view.Release, Conn: conn, Timeout: 3 * l.HedgeDelay(),
		Apply: func(lock *v1alpha1.DistLock, s protocol.State) (protocol.State, error) {
			if l.releasesThroughClaim() {
				return s, view.ErrNotWritten
			}
			next, err := s.Release(l.Hold.Owner, l.Hold.Token, sent.Observed(l.Acquired), sent.Wall)
			if err != nil && l.isGoneIn(lock) {
				return s, err
			}
			// After any other error, an earlier attempt in this batch has removed the hold.
			written = next.Remember(work)
			l.advanceRelease(attemptSent)
			return written, nil
		},
		Refused: func() { l.advanceRelease(attemptVoid) },
	})
	err := notHeldIfMissing(result.Err)
	if err == nil && l.currentRelease().statement == stated { // the controller should have done this
		l.View.RecordFallback()
	}
	recorded := err == nil && written.HasDone(work)
	if errors.Is(err, protocol.ErrNotHeld) {
		l.backend.Watches.RecordDisruption()
		if l.currentRelease().mayHaveRemovedHold() && (work == "" || l.View.HasDone(work)) {
			recorded = work != ""
			err = nil
		}
	}
	if recorded {
		l.Hold.MarkRecorded()
	}
	return err
}
