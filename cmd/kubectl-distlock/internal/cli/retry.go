package cli

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/retry"
)

// Persist repeats a request of work that is under way, as package lock does: during an outage, and during the brief
// denials of a starting API server. It returns the last error if that is permanent or ctx ends.
func Persist(ctx context.Context, ask func(context.Context) error) error {
	return retryAfter(ctx, ask(ctx), ask)
}

// RetryUntilResponse is Persist for a request that starts something. A denial of its first attempt is final, so that
// a missing permission is reported at once.
func RetryUntilResponse(ctx context.Context, ask func(context.Context) error) error {
	err := ask(ctx)
	if !IsOutage(err) {
		return err
	}
	return retryAfter(ctx, err, ask)
}

// IsOutage reports whether an error is neither a verdict of the API server nor one of the plugin.
func IsOutage(err error) bool {
	_, hasCode := errors.AsType[ExitError](err)
	return err != nil && !hasCode && inspect.IsTransient(err)
}

// retryAfter continues after a first attempt that returned err.
func retryAfter(ctx context.Context, err error, ask func(context.Context) error) error {
	began := time.Now()
	loop := retry.NewLoop()
	for IsOutage(err) || retry.Rejected(err) {
		if loop.Permanent(err, time.Since(began)) {
			break
		}
		retry.Sleep(ctx, loop.Delay(err))
		if ctx.Err() != nil {
			break
		}
		err = ask(ctx)
	}
	return err
}

// slowRetryDelay is the least time between two attempts of retrySlowly. Jitter can double it.
const slowRetryDelay = 2 * time.Second

// retrySlowly repeats a request that thousands of pods can be sending, for as long as its error is temporary.
func retrySlowly(ctx context.Context, ask func(context.Context) error, isTemporary func(error) bool) error {
	for {
		err := ask(ctx)
		if err == nil || !isTemporary(err) {
			return err
		}
		retry.Sleep(ctx, wait.Jitter(slowRetryDelay, 1))
		if ctx.Err() != nil {
			return err
		}
	}
}
