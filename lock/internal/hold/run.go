package hold

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// This file runs the callback of Do. It cancels the callback's context when the hold ends or is interrupted, and
// releases the hold afterwards. A callback that was told to stop can return nil without having finished, so that alone
// must not record its run-once work as done (rule: once).

// Outcome is how a callback under a hold has ended.
type Outcome struct {
	// Err is the callback's error. The client never acts on what it wraps.
	Err error
	// Interrupted is the loss, revocation or shutdown that the callback ran into.
	Interrupted error
	// Unrecorded matches ErrNotRecorded if the callback has succeeded and its run-once work is not recorded.
	Unrecorded error
}

// Run calls f and releases the hold, even if f panics.
//
//nolint:contextcheck // the callback also follows the hold's own context
func (h *Hold) Run(ctx context.Context, f func(context.Context) error) (o Outcome) {
	succeeded := false
	defer func() {
		if succeeded {
			o.Unrecorded = h.conclude(ctx)
		} else {
			_ = h.Release(ctx) // the lease expires
		}
		o.Interrupted = h.Loss()
		if o.Interrupted == nil && errors.Is(context.Cause(h.work), lockerr.ErrClosed) {
			o.Interrupted = context.Cause(h.work)
		}
	}()
	guarded, cancel := context.WithCancelCause(h.enclose(ctx))
	defer cancel(nil)
	stop := func(error) { cancel(context.Cause(h.work)) }
	defer h.OnEnd(stop)() // synchronous, unlike an interruption
	defer context.AfterFunc(h.work, func() { stop(nil) })()
	o.Err = f(guarded)
	succeeded = o.Err == nil
	return o
}

// conclude releases the hold of a callback that has returned nil. It infers success only if the callback
// had not been told to stop. An explicit Complete always counts (rule: once).
//
//nolint:contextcheck // the hold's context is only inspected
func (h *Hold) conclude(ctx context.Context) (unrecorded error) {
	stopped := cmp.Or(h.Err(), context.Cause(h.work), ctx.Err())
	if stopped == nil || h.succeeded.Load() {
		unrecorded = h.Complete(ctx)
	} else {
		_ = h.Release(ctx) // the lease expires
		unrecorded = h.notRecorded(fmt.Errorf("the callback returned after its context was canceled: %w", stopped))
	}
	if h.Once == "" {
		return nil
	}
	return unrecorded
}
