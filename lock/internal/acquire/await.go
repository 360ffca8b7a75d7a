package acquire

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// This file has the loop in which a request waits once its claim exists. Someone else usually stores the grant: the
// controller, or the holder that releases the lock. The loop passes watch events and poll timers to the request, and keeps
// the claim from expiring. After each subscription it calls resync, because a grant that was stored before the watch began
// might never be delivered.

// waiter adapts the wait in the queue to a single-lock or multi-lock request.
type waiter interface {
	// subscribe returns nil if the request polls for now.
	subscribe(ctx context.Context) (*watches.Subscription, error)
	// wantsWatch reports whether subscribe would return a subscription.
	wantsWatch() bool
	// resync catches up on what happened before the subscription.
	resync(ctx context.Context) outcome
	observe(ctx context.Context, lock *v1alpha1.DistLock) outcome
	poll(ctx context.Context) outcome
	// nextPoll returns the monotonic time at which to poll.
	nextPoll() time.Duration
}

// await waits until a request with a claim has a final outcome. The watch normally delivers the grant, and polling
// finds what the watch missed (rule: progress). Each pass of the loop uses one subscription.
func await(ctx context.Context, r *request, w waiter) outcome {
	mayHaveExpired, stopRenewing := r.backend.Claims.Add(r.claimName, r.targets[0].leaseStart) //nolint:contextcheck // the renewals serve other requests too
	defer stopRenewing()
	r.claimMayHaveExpired = mayHaveExpired
	hasSubscribed := false
	for loop := retry.NewLoop(); ctx.Err() == nil; loop.Sleep(ctx) {
		var err error
		r.sub, err = w.subscribe(ctx)
		staysRejected := loop.Permanent(err, r.backend.Now().Mono)
		rejectedAtOnce := !hasSubscribed && retry.Rejected(err)
		if staysRejected || rejectedAtOnce {
			return outcomeOf(err)
		}
		o := w.resync(ctx)
		r.reportIfQueued(o)
		if err == nil {
			hasSubscribed = true
			o = follow(ctx, r, w, o)
		}
		if r.isFinal(o) {
			return o
		}
		r.sub.Close()
	}
	return outcomeOf(ctx.Err())
}

// follow continues from an outcome until there is a final one, or the request needs a new subscription.
func follow(ctx context.Context, r *request, w waiter, o outcome) outcome {
	watching := true
	for watching && !r.isFinal(o) {
		o, watching = awaitChange(ctx, r, w)
		r.reportIfQueued(o)
	}
	return o
}

// awaitChange takes one step. watching is false if the request needs a new subscription.
func awaitChange(ctx context.Context, r *request, w waiter) (_ outcome, watching bool) {
	select {
	case <-ctx.Done():
		return outcomeOf(ctx.Err()), true
	case lock, ok := <-r.sub.Versions():
		if !ok {
			return outcome{state: pending}, false
		}
		return w.observe(ctx, lock), true
	case <-r.claimMayHaveExpired:
		if err := r.refreshClaim(ctx); err != nil {
			return outcomeOf(err), true
		}
		return outcome{state: pending}, true
	case <-time.After(w.nextPoll() - r.backend.Now().Mono):
		o := w.poll(ctx)
		return o, r.sub != nil || !w.wantsWatch()
	}
}
