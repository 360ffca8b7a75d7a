package lock

import (
	"errors"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
)

// Sentinel errors; test for them with errors.Is. If the caller's context has ended, the
// returned error also matches the context's error.
var (
	// ErrHeld means that the lock was observed held, in cooldown or reserved for earlier waiters.
	// The error is always a *HeldError.
	//
	// It does not mean that the work is being done: the holder can have crashed, or can still fail.
	// Skip only work that the next run makes up for, such as a poll.
	ErrHeld = lockerr.ErrHeld
	// ErrNested means that the caller's own hold blocks the request; see Reentrant. That includes the hold
	// of the Job or kubectl distlock run that started the process. The error does not match ErrHeld, because
	// no other process is doing the work.
	ErrNested = lockerr.ErrNested
	// ErrUnavailable means that the API server, or the controller where it is required, did not
	// respond in time, failed, or did not accept the client's credentials. The lock might be free.
	ErrUnavailable = lockerr.ErrUnavailable
	// ErrBusy means that the time ran out behind the client's other requests, or behind other writes to the
	// lock, while the API server was responding.
	// It is not an outage. The error also matches ErrUnavailable, because the lock might be free.
	ErrBusy = lockerr.ErrBusy
	// ErrClosed means that Client.Close has been called.
	ErrClosed = lockerr.ErrClosed
	// ErrLost means that the hold has ended or could not be renewed. Another client might hold
	// the lock.
	ErrLost = lockerr.ErrLost
	// ErrRevoked means that an administrator or spec.maxHoldSeconds has revoked the hold. No other
	// client can acquire the lock until the hold is released or its lease expires.
	ErrRevoked = lockerr.ErrRevoked
	// ErrNotHeld means that the hold was already released or lost.
	ErrNotHeld = lockerr.ErrNotHeld
	// ErrAlreadyDone means that the Once work has already succeeded.
	ErrAlreadyDone = lockerr.ErrAlreadyDone
	// ErrNotRecorded means that Once work has succeeded, but its record is not known to be stored.
	ErrNotRecorded = lockerr.ErrNotRecorded
	// ErrNoLock means that the DistLock does not exist. Only per-key locks are created on
	// demand, so a typo cannot create a second lock.
	ErrNoLock = lockerr.ErrNoLock
	// ErrInvalid means that a lock name or option is invalid, or unsupported by this lock.
	ErrInvalid = lockerr.ErrInvalid
	// ErrNotMade means that the controller did not create a per-key lock in time. The error also
	// matches ErrUnavailable.
	ErrNotMade = lockerr.ErrNotMade
	// ErrTooManyKeys means that the controller has reached its limit of per-key locks, or a ResourceQuota allows no more.
	ErrTooManyKeys = lockerr.ErrTooManyKeys
)

// HeldError describes the last observed state of a lock that could not be acquired. It matches
// [ErrHeld].
type HeldError struct {
	// Lock is the DistLock's name.
	Lock string
	// Holder is the owner of the first hold. It is empty if the lock is in cooldown or only
	// has waiters.
	Holder string
	// HolderName is that holder's [Holder.Name], such as Pod/worker-0.
	HolderName string
	// Token is the holder's fencing token.
	Token int64
	// Since is the time of the grant, on the granting process's clock.
	Since time.Time
	// Waiting is the approximate number of waiters.
	Waiting int
	// Attribution says who acquired the hold, why and until when. It is the zero value unless the
	// holder has recorded that, as kubectl distlock, [Reason] and [Link] do.
	Attribution v1alpha1.Attribution

	cause error
}

// Error names the lock, its holder and the number of waiters.
func (e *HeldError) Error() string {
	if e.cause != nil {
		return e.cause.Error()
	}
	return (&lockerr.HeldError{Lock: e.Lock, Holder: e.Holder, HolderName: e.HolderName, Token: e.Token, Since: e.Since, Waiting: e.Waiting, Attribution: e.Attribution}).Error()
}

// Is reports whether target is [ErrHeld].
func (e *HeldError) Is(target error) bool { return target == ErrHeld }

// Unwrap returns why the request ended, which can match the context's error.
func (e *HeldError) Unwrap() error { return e.cause }

// exported converts an error that matches ErrHeld to a *HeldError.
func exported(err error) error {
	if e, ok := errors.AsType[*lockerr.HeldError](err); ok {
		return &HeldError{Lock: e.Lock, Holder: e.Holder, HolderName: e.HolderName, Token: e.Token, Since: e.Since, Waiting: e.Waiting, Attribution: e.Attribution, cause: err}
	}
	return err
}

// notAcquired has the errors which mean that a callback did not run.
var notAcquired = []error{ErrHeld, ErrNested, ErrUnavailable, ErrBusy, ErrNotMade, ErrTooManyKeys, ErrNoLock, ErrInvalid}

// CallbackError is returned by Do and Lead if their callback has run and failed with an error such as
// [ErrHeld] or [ErrUnavailable], typically from another lock. It matches everything that Err matches,
// except the errors which mean that a callback did not run.
type CallbackError struct {
	// Err is the callback's error.
	Err error
}

// Error returns the message of Err.
func (e *CallbackError) Error() string { return e.Err.Error() }

// Is reports whether Err matches target, unless target means that a callback did not run.
func (e *CallbackError) Is(target error) bool {
	return !slices.Contains(notAcquired, target) && errors.Is(e.Err, target)
}

// As finds target in Err, unless target is for a [*HeldError].
func (e *CallbackError) As(target any) bool {
	_, held := target.(**HeldError)
	return !held && errors.As(e.Err, target)
}

// fromCallback keeps a callback's error from reading as a failure to acquire the lock.
func fromCallback(err error) error {
	if slices.ContainsFunc(notAcquired, func(target error) bool { return errors.Is(err, target) }) {
		return &CallbackError{err}
	}
	return err
}
