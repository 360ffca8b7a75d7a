package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// waiter adapts the wait loop to a single-lock or multi-lock request. The methods that return only an
// error return nil once the request is granted, and an error that satisfies mustWait to continue.
type waiter interface {
	subscribe(ctx context.Context) (*watches.Subscription, error)
	// resync catches up on what happened before the subscription.
	resync(ctx context.Context) error
	observe(ctx context.Context, lock *v1alpha1.DistLock) error
	poll(ctx context.Context) error
	// nextPoll returns the monotonic time at which to poll.
	nextPoll() time.Duration
}

// errResubscribe makes the wait loop replace its subscription.
var errResubscribe = fmt.Errorf("%w: the watch has ended", errPending)

// await waits until a queued request is granted. The watch normally delivers the grant, and polling
// finds what the watch missed (rule: progress).
func await(ctx context.Context, r *request, w waiter) error {
	watched := false
	for loop := retry.NewLoop(); ctx.Err() == nil; loop.Sleep(ctx) {
		var err error
		r.sub, err = w.subscribe(ctx)
		rejectedAtOnce := !watched && retry.Rejected(err)
		if loop.Permanent(err, r.backend.Now().Mono) || rejectedAtOnce {
			return err
		}
		watched = watched || err == nil
		outcome := w.resync(ctx)
		for err == nil && r.keepsWaiting(outcome) && !errors.Is(outcome, errResubscribe) {
			outcome = awaitChange(ctx, r, w)
		}
		if !r.keepsWaiting(outcome) {
			return outcome
		}
		r.sub.Close()
	}
	return ctx.Err()
}

func awaitChange(ctx context.Context, r *request, w waiter) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case lock, ok := <-r.sub.Versions():
		if !ok {
			return errResubscribe
		}
		return w.observe(ctx, lock)
	case <-time.After(w.nextPoll() - r.backend.Now().Mono):
		return w.poll(ctx)
	}
}

// keepsWaiting reports whether the request continues after an outcome, and reports contention.
func (r *request) keepsWaiting(outcome error) bool {
	if !mustWait(outcome) {
		return false
	}
	if errors.Is(outcome, lockerr.ErrHeld) {
		if r.options.NoWait {
			return false
		}
		r.progress.Queued()
	}
	return true
}
