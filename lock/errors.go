package lock

import (
	"errors"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// Sentinel errors; test for them with errors.Is. If the caller's context has ended, the
// returned error also matches the context's error.
var (
	// ErrHeld means that the lock was observed held, in cooldown or reserved for earlier waiters.
	// The error is always a *HeldError.
	ErrHeld = lockerr.ErrHeld
	// ErrNested means that the caller's own hold blocks the request; see Reentrant. The error also
	// matches ErrHeld.
	ErrNested = lockerr.ErrNested
	// ErrUnavailable means that the API server, or the controller where it is required, did not
	// respond in time. The lock might be free.
	ErrUnavailable = lockerr.ErrUnavailable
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
	// ErrTooManyKeys means that the controller has reached its limit of per-key locks.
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
	// Token is the holder's fencing token.
	Token int64
	// Since is the time of the grant, on the granting process's clock.
	Since time.Time
	// Waiting is the approximate number of waiters.
	Waiting int

	cause error
}

// Error names the lock, its holder and the number of waiters.
func (e *HeldError) Error() string {
	if e.cause != nil {
		return e.cause.Error()
	}
	return (&lockerr.HeldError{Lock: e.Lock, Holder: e.Holder, Token: e.Token, Since: e.Since, Waiting: e.Waiting}).Error()
}

// Is reports whether target is [ErrHeld].
func (e *HeldError) Is(target error) bool { return target == ErrHeld }

// Unwrap returns why the request ended, which can match [ErrNested] or the context's error.
func (e *HeldError) Unwrap() error { return e.cause }

// exported converts an error that matches ErrHeld to a *HeldError.
func exported(err error) error {
	if e, ok := errors.AsType[*lockerr.HeldError](err); ok {
		return &HeldError{Lock: e.Lock, Holder: e.Holder, Token: e.Token, Since: e.Since, Waiting: e.Waiting, cause: err}
	}
	return err
}
