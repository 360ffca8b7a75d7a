package retry

import (
	"context"
	"errors"
	"time"
)

// Grace is how long a call waits for its cleanup after its context has ended. That is enough for a
// healthy API server, so a process that exits right afterwards leaves nothing behind.
const Grace = 500 * time.Millisecond

// Either returns a child of ctx that also ends when other does, with the same cause.
func Either(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return ctx, func() {
		stop()
		cancel(context.Canceled)
	}
}

// WithGrace returns a context that ends Grace after ctx does. Its cause is ctx.Err(), because the cause
// of a caller's context can be any error, including one that the client would act on.
func WithGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancelCause(context.WithValue(context.WithoutCancel(ctx), graceKey{}, ctx.Done()))
	stop := context.AfterFunc(ctx, func() {
		Sleep(extended, Grace)
		cancel(ctx.Err())
	})
	return extended, func() {
		stop()
		cancel(context.Canceled)
	}
}

type graceKey struct{}

// GraceBegun returns a channel that is closed when only the grace period of WithGrace remains. It is nil for other contexts.
func GraceBegun(ctx context.Context) <-chan struct{} {
	begun, _ := ctx.Value(graceKey{}).(<-chan struct{})
	return begun
}

// IgnoreCanceled detaches a context that is already canceled. A release typically follows a shutdown
// signal, so such a context does not mean that the caller wants to skip the release.
func IgnoreCanceled(ctx context.Context) context.Context {
	if errors.Is(ctx.Err(), context.Canceled) {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// ForCleanup is WithGrace, limited to RequestTimeout.
func ForCleanup(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := WithGrace(ctx)
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	return ctx, func() {
		cancel()
		stop()
	}
}

// Await reports whether done was closed before ctx ended.
func Await(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}
