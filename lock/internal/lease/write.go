package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file sends a holder's writes, which must get through before the lease runs out. A connection can die without an error,
// and waiting for a request to time out would use up much of a short lease. So a write is "hedged": if one attempt has had no
// response for HedgeDelay, another starts on a new connection, and the first success counts. The attempts are conditional
// writes, so one that arrives late cannot overwrite a later change (rule: one way to write).

// HedgeDelay is how long a write waits for a response before it starts another attempt.
func (l *Lease) HedgeDelay() time.Duration { return min(l.Duration/5, retry.RequestTimeout/2) }

// hedge runs attempts until one succeeds or finds the hold gone or revoked, for at most one lease. It
// retries conflicts. If a response is late, it starts another attempt on a new connection and keeps
// waiting for the first, because the API server might only be slow. It returns any other error once no
// attempt is in flight.
func (l *Lease) hedge(ctx context.Context, nextDelay func() time.Duration, attempt func(context.Context, *transport.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*l.HedgeDelay())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var last atomic.Pointer[transport.Conn] // nil until the latest attempt has started
	results, inFlight := make(chan error), 0
	start := func(delay time.Duration) {
		inFlight++
		last.Store(nil)
		running.Go(func() {
			retry.Sleep(ctx, delay)
			conn, done := l.backend.Renewals.Reserve()
			defer done()
			last.Store(conn)
			select {
			case results <- attempt(ctx, conn):
			case <-ctx.Done():
			}
		})
	}
	for start(0); ; {
		select {
		case err := <-results:
			inFlight--
			gone := errors.Is(err, protocol.ErrNotHeld) || errors.Is(err, protocol.ErrRevoked)
			contended := apierrors.IsConflict(err) || errors.Is(err, errRenewalAhead)
			lastAttemptFailed := inFlight == 0 && !contended
			futile := gone || errors.Is(err, view.ErrNotWritten)
			if err == nil || futile || lastAttemptFailed {
				return err
			}
			start(max(nextDelay(), retry.After(err)))
		case <-time.After(l.HedgeDelay()):
			l.backend.Renewals.Replace(last.Load()) //nolint:contextcheck // a connection outlives the request
			start(0)
		case <-ctx.Done():
			return l.backend.Renewals.WhyLate(nil)
		}
	}
}

// retryDelay returns the time until the attempt that follows a failure. It honors Retry-After as long as
// that leaves time for further attempts within a lease.
func (l *Lease) retryDelay(loop *retry.Loop, err error) time.Duration {
	return min(loop.Delay(err), max(l.Duration/3, time.Second))
}

// update stores a transition of the last observed version, or of a fresh read if that version is
// probably stale. It never waits for a batch. If the lock is gone, it returns protocol.ErrNotHeld.
func (l *Lease) update(ctx context.Context, conn *transport.Conn, transition func(protocol.State) (protocol.State, error)) error {
	lock, timeout := l.View.Latest(), 3*l.HedgeDelay()
	if l.View.IsStale(lock) || len(lock.Status.Holders) > 1 {
		var err error
		if lock, err = conn.GetLock(ctx, l.View.Name, timeout); err != nil {
			return notHeldIfMissing(err)
		}
		l.View.Observe(lock)
	}
	state, err := protocol.StateOf(lock)
	if err != nil {
		return err
	}
	next, err := transition(state)
	if err != nil {
		return err
	}
	_, err = l.View.Write(ctx, conn, lock, next.Status, timeout)
	return notHeldIfMissing(err)
}

func notHeldIfMissing(err error) error {
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("%w: %w", protocol.ErrNotHeld, err)
	}
	return err
}

// describe translates the result of a write into the client's errors.
func (l *Lease) describe(action string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, protocol.ErrNotHeld):
		return lockerr.ErrLost
	case errors.Is(err, protocol.ErrRevoked):
		return lockerr.ErrRevoked
	}
	return fmt.Errorf("%s DistLock %s: %w", action, protocol.PrintableName(l.View.Name), retry.Classify(err))
}
