package lock

import (
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Sentinel errors; test for them with errors.Is. If the caller's context has ended, the
// returned error also matches the context's error.
var (
	// ErrHeld means that the lock was not acquired in time. See HeldError.
	ErrHeld = errors.New("the lock is held")
	// ErrLost means that the hold has ended or could not be renewed. Another client might hold
	// the lock.
	ErrLost = errors.New("the hold was lost")
	// ErrRevoked means that an administrator or spec.maxHoldSeconds has revoked the hold. It
	// stays valid until its lease expires.
	ErrRevoked = errors.New("the hold was revoked")
	// ErrNotHeld means that the hold was already released or lost.
	ErrNotHeld = errors.New("the lock is not held")
	// ErrAlreadyDone means that the Once work has already succeeded.
	ErrAlreadyDone = errors.New("the work is done already")
	// ErrNoLock means that the DistLock does not exist. Only per-key locks are created on
	// demand, so a typo cannot create a second lock.
	ErrNoLock = errors.New("there is no such lock")
	// ErrInvalid means that a lock name or option is invalid, or unsupported by this lock.
	ErrInvalid = errors.New("the request is invalid")
	// ErrNotMade means that the controller did not create a per-key lock in time.
	ErrNotMade = errors.New("no controller has made the lock")
)

// invalidError is an ErrInvalid.
type invalidError struct{ error }

// Is makes it an ErrInvalid.
func (e invalidError) Is(target error) bool { return target == ErrInvalid }

// Unwrap returns what it was made of.
func (e invalidError) Unwrap() error { return e.error }

func invalid(format string, args ...any) error { return invalidError{fmt.Errorf(format, args...)} }

// errNoAnswer: the API server could not be asked, or not in time.
var errNoAnswer = errors.New("the API server does not answer")

// isLoss reports whether an error says that the hold is gone, or has to end.
func isLoss(err error) bool { return errors.Is(err, ErrLost) || errors.Is(err, ErrRevoked) }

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

	why error
}

// Error names the lock, its holder and the number of waiters.
func (e *HeldError) Error() string {
	if e.Holder == "" {
		return fmt.Sprintf("DistLock %s: %v; %d waiting", e.Lock, e.why, e.Waiting)
	}
	return fmt.Sprintf("DistLock %s is held by %s with fencing token %d since %s; %d waiting",
		e.Lock, e.Holder, e.Token, e.Since.UTC().Format(time.RFC3339), e.Waiting)
}

// Is reports whether target is [ErrHeld].
func (e *HeldError) Is(target error) bool { return target == ErrHeld }

func heldError(l *v1alpha1.DistLock, why error) *HeldError {
	e := &HeldError{Lock: l.Name, why: why}
	_, e.Waiting = protocol.PlaceIn(l.Status, "")
	if len(l.Status.Holders) > 0 && !errors.Is(why, protocol.ErrClosed) {
		h := l.Status.Holders[0]
		e.Holder, e.Token, e.Since = h.Owner, h.FencingToken, h.AcquireTime.Time
	}
	return e
}

func noLock(namespace, name string) error {
	return fmt.Errorf("%w: DistLock %s in namespace %s; create it, an empty spec is enough", ErrNoLock, name, namespace)
}
