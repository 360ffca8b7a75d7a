//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

// preflightTime is added to --wait for the requests that precede queuing.
const preflightTime = 2 * time.Second

// flagNames has run's names for the options of package lock.
var flagNames = map[lockerr.Option]string{
	lockerr.Wait: "--wait", lockerr.Lease: "--lease", lockerr.Ahead: "--ahead", lockerr.Permits: "--permits", lockerr.Once: "--once",
	lockerr.Shared: "--shared", lockerr.Exclusive: "--exclusive", lockerr.Reentrant: "--reentrant", lockerr.Key: "--key",
}

// untilSignal calls acquire with a context that a terminating signal cancels.
func untilSignal[H runHold](ctx context.Context, caught <-chan os.Signal, acquire func(context.Context) (H, error)) (H, error) {
	ctx, stop := interruptible(ctx, caught)
	h, err := acquire(ctx)
	stop()
	if interrupted := context.Cause(ctx); !errors.Is(interrupted, context.Canceled) {
		if err == nil {
			_ = h.Release(ctx) // closing the client retries and reports a failure
		}
		return h, interrupted
	}
	return h, err
}

// acquire acquires one or several locks, and gives its errors their exit codes.
func (o *runOptions) acquire(ctx context.Context, c *cluster, locks *lock.Client, name string) (*lock.Hold, error) {
	if o.wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.wait+preflightTime)
		defer cancel()
	}
	obtain, subject := o.acquireOne, fmt.Sprintf("DistLock %q is", name)
	if protocol.IsMultiLock(name) {
		obtain, subject = o.acquireAll, fmt.Sprintf("DistLocks %q are", name)
	}
	h, err := obtain(ctx, c, locks, name)
	if err == nil {
		return h, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), preflightTime)
	defer cancel()
	switch held := errors.Is(err, lock.ErrHeld) && !errors.Is(err, lock.ErrNested); {
	case errors.Is(err, lock.ErrNoLock) && !protocol.IsMultiLock(name):
		return nil, c.noLock(ctx, name)
	case held && o.noWait:
		return nil, exitWith(exitHeld, "%s %s", subject, c.stateNow(ctx, name))
	case held && protocol.IsMultiLock(name):
		return nil, exitWith(exitTimedOut, "DistLocks %q were not granted within %s: they are %s", name, o.wait, c.stateNow(ctx, name))
	case held:
		return nil, exitWith(exitTimedOut, "DistLock %q was not granted within %s: %s", name, o.wait, c.stateNow(ctx, name))
	}
	return nil, o.withExitCode(name, err)
}

// withExitCode classifies an error of package lock.
func (o *runOptions) withExitCode(name string, err error) error {
	switch {
	case errors.Is(err, lock.ErrNested):
		return exitWith(exitHeld, "%s", lockerr.Message(err, flagNames))
	case errors.Is(err, lock.ErrInvalid):
		return exitWith(exitRunFailed, "%s", lockerr.Message(err, flagNames))
	case errors.Is(err, lock.ErrNoLock):
		return exitError{exitNoLock, err}
	case errors.Is(err, lock.ErrHeld), errors.Is(err, lock.ErrNotMade) && !o.noWait:
		return exitWith(exitTimedOut, "DistLock %q was not granted within %s: %w", name, o.wait, err)
	}
	return err
}

// isVerdict reports whether a preflight check has rejected the request. If it has only failed to read the
// lock, package lock retries and makes the same checks.
func isVerdict(err error) bool {
	_, hasCode := errors.AsType[exitError](err)
	return hasCode
}

func (o *runOptions) acquireOne(ctx context.Context, c *cluster, locks *lock.Client, name string) (*lock.Hold, error) {
	if o.permits > 0 || o.once != "" {
		l, err := o.findLock(ctx, c, name)
		if isVerdict(err) {
			return nil, err
		}
		if err == nil && o.once != "" && l.Spec.Remember == 0 && l.Spec.Hub == nil {
			return nil, usageError("--once: %s: DistLock %q has no spec.remember: set it to the number of run-once records to keep", o.once, name)
		}
	}
	h, err := locks.TryAcquire(ctx, name, o.lockOptions()...)
	notCreated, outage := errors.Is(err, lock.ErrNotMade), errors.Is(err, lock.ErrUnavailable) && o.wait > 0
	if o.noWait || ctx.Err() != nil || errors.Is(err, lock.ErrNested) || !notCreated && !outage && !errors.Is(err, lock.ErrHeld) {
		return h, err
	}
	w := c.showProgress(ctx)
	defer w.stop()
	switch {
	case notCreated:
		w.tell(standing{what: name, note: "the controller has not created the lock yet"})
	case outage:
		w.tell(standing{what: name, note: err.Error()})
	}
	report := lock.OnWait(func(now lock.Waiting) { w.tell(c.withPauseReason(ctx, standingOf(name, now), name)) })
	h, waitErr := locks.Acquire(ctx, name, append(o.lockOptions(), report)...)
	if errors.Is(waitErr, lockerr.ErrNoResponse) && o.wait > 0 && o.wait < preflightTime { // too short to observe the lock again
		return nil, err
	}
	return h, waitErr
}

func (o *runOptions) acquireAll(ctx context.Context, c *cluster, locks *lock.Client, names string) (*lock.Hold, error) {
	if o.once != "" {
		return nil, usageError("--once: %s: not supported with multiple locks; remove the flag, or name one lock", o.once)
	}
	if _, err := o.findLocks(ctx, c, names); isVerdict(err) {
		return nil, err
	}
	options, reportAfter, outer := o.lockOptions(), answerIsLate, enclosing.FromEnv("")
	held := slices.ContainsFunc(protocol.LockNames(names), func(name string) bool {
		l, err := c.lock(ctx, name)
		return err == nil && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return !outer.Include(l, h) })
	})
	switch {
	case o.noWait && held:
		return nil, lock.ErrHeld
	case o.noWait:
		options = append(options, lock.Wait(answerTime)) // for the controller to grant them
	case held:
		reportAfter = 0
	}
	w := c.showProgress(ctx)
	defer w.stop()
	defer time.AfterFunc(reportAfter, func() { c.tellOfLocks(w, names, "") }).Stop()
	return locks.AcquireAll(ctx, protocol.LockNames(names), options...)
}

// lockOptions translates the flags for package lock.
func (o *runOptions) lockOptions() (all []lock.Option) {
	if o.lease > 0 {
		all = append(all, lock.Lease(o.lease))
	}
	if o.wait > 0 {
		all = append(all, lock.Wait(o.wait))
	}
	if o.once != "" {
		all = append(all, lock.Once(o.once))
	}
	if o.ahead > 0 {
		all = append(all, lock.Ahead(o.ahead))
	}
	if o.permits > 0 {
		all = append(all, lock.Permits(int(o.permits)))
	}
	if o.reentrant {
		all = append(all, lock.Reentrant())
	}
	switch {
	case o.exclusive:
		all = append(all, lock.Exclusive())
	case o.shared:
		all = append(all, lock.Shared())
	}
	return all
}
