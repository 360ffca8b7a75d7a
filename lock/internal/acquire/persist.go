package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// Package lock runs each acquisition through this file. A queued request waits through an outage by itself, but a new
// one fails if it cannot read the lock. Without these retries, a restart of the API server would fail a caller that is
// willing to wait.

// maxAttempts is how often a request without Wait is tried while the API server responds with errors.
const maxAttempts = 3

// Persist repeats an acquisition that has failed with ErrUnavailable before it was queued. With Wait, it
// continues until that has elapsed. Otherwise it tolerates only isolated error responses. Each attempt
// gets the time that is left. open ends when the client is closed.
func Persist(ctx, open context.Context, o Options, attempt func(Options) (*hold.Hold, error)) (*hold.Hold, error) {
	began, wait, waits := time.Now(), o.Wait, o.Wait > 0 && !o.NoWait
	for loop, attempts := retry.NewLoop(), 1; ; attempts++ {
		h, err := attempt(o)
		switch {
		case !errors.Is(err, lockerr.ErrUnavailable), ctx.Err() != nil, loop.Permanent(err, time.Since(began)):
			return h, err
		case waits && time.Since(began) >= wait, !waits && (attempts == maxAttempts || !retry.IsResponse(err)):
			return nil, err
		}
		sleeping, cancel := retry.Either(ctx, open)
		if delay := loop.Delay(err); waits {
			retry.Sleep(sleeping, min(delay, wait-time.Since(began)))
			o.Wait = wait - time.Since(began)
		} else {
			retry.Sleep(sleeping, min(delay, time.Second))
		}
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil, fmt.Errorf("%w: %w", err, ctx.Err())
		case waits && o.Wait <= 0:
			return nil, fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
		}
	}
}
