// Package lockerr defines the errors of the Go client. Package lock exports and documents them.
package lockerr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Sentinel errors; see package lock.
var (
	ErrHeld        = errors.New("the lock is held")
	ErrNested      = errors.New("nested acquisition would deadlock")
	ErrLost        = errors.New("the hold was lost")
	ErrRevoked     = errors.New("the hold was revoked")
	ErrNotHeld     = errors.New("the lock is not held")
	ErrAlreadyDone = errors.New("the work has already succeeded")
	ErrNotRecorded = errors.New("the success was not recorded, so the work can run again")
	ErrNoLock      = errors.New("the lock does not exist")
	ErrInvalid     = errors.New("the request is invalid")
	ErrNotMade     = errors.New("the controller did not create the lock in time")
	ErrTooManyKeys = errors.New("too many per-key locks")
	ErrUnavailable = errors.New("the lock service is unavailable")
	ErrClosed      = errors.New("the lock client is closed")
)

// Causes of ErrUnavailable.
var (
	ErrNoResponse   = fmt.Errorf("%w: no response from the API server", ErrUnavailable)
	ErrNoController = fmt.Errorf("%w: check that the DistLock controller is running", ErrUnavailable)
	// ErrBusy is not an outage, so its message omits that of ErrUnavailable.
	ErrBusy error = &usageError{format: "the time ran out behind other requests; allow more time, or make fewer concurrent calls", causes: []error{ErrUnavailable}}
)

// ErrInherited is the cause of an ErrNested if the hold of the process's own Job or run is enough to block the request.
var ErrInherited = errors.New("the process runs under the lock")

// ErrKeyRejected is a cause of an error that quotes why the controller can't create a per-key lock.
var ErrKeyRejected = errors.New("the per-key lock was rejected")

// IsLoss reports whether err means that a hold has ended or must end.
func IsLoss(err error) bool { return errors.Is(err, ErrLost) || errors.Is(err, ErrRevoked) }

// IsContext reports whether err was caused by a canceled or expired context.
func IsContext(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// Unavailable makes err match ErrUnavailable.
func Unavailable(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// NoLock returns ErrNoLock with its remedy.
func NoLock(namespace, name string) error {
	if parent := protocol.ParentOf(name); parent != "" {
		return fmt.Errorf("%w: DistLock %s in namespace %s; for a key of DistLock %s, check that DistLock %[4]s exists and has spec.perKey, "+
			"or if it is new, run: kubectl distlock create -n %[3]s %[4]s --per-key; %s; otherwise check the name, or create it",
			ErrNoLock, protocol.PrintableName(name), namespace, parent, otherReading(name))
	}
	return fmt.Errorf("%w: DistLock %s in namespace %s; check the name and namespace, because a second lock would not prevent overlap; "+
		"if the lock is new, run: kubectl distlock create -n %[3]s %[2]s", ErrNoLock, name, namespace)
}

// otherReading returns the remedy for a name with a dot that is not a key of its parent.
func otherReading(name string) string {
	first, rest, _ := strings.Cut(name, ".")
	if strings.Contains(rest, ".") {
		return fmt.Sprintf("for the key %q of DistLock %s, request %s", rest, first, protocol.KeyName(first, rest))
	}
	return fmt.Sprintf("if DistLock %s has spec.slots, request that lock, because a slot can't be requested by name", first)
}

// NotMade returns an error that matches ErrNotMade and ErrNoController.
func NotMade(name string) error {
	return &usageError{"the controller has not created DistLock %s; check that it is running", []any{protocol.PrintableName(name)}, []error{ErrNotMade, ErrNoController}}
}

// KeyRejected returns an error that quotes why the controller can't create a key, and matches ErrKeyRejected and what cause matches.
func KeyRejected(name, rejection string, cause error) error {
	return &usageError{"the controller can't create DistLock %s: %s", []any{protocol.PrintableName(name), printable.Line(rejection)}, []error{ErrKeyRejected, cause}}
}

// HeldError is the observation that a lock could not be granted. It matches ErrHeld.
type HeldError struct {
	Lock, Holder string
	// HolderName is shown instead of Holder if it is set.
	HolderName  string
	Token       int64
	Since       time.Time
	Waiting     int
	Attribution v1alpha1.Attribution
	// Reason is the protocol's reason for not granting the lock.
	Reason error

	paused bool
}

// Held describes a version of a lock that could not be granted.
func Held(l *v1alpha1.DistLock, reason error) *HeldError {
	e := &HeldError{Lock: l.Name, Reason: reason}
	_, e.Waiting = protocol.PositionIn(l.Status, "")
	if len(l.Status.Holders) > 0 && (errors.Is(reason, protocol.ErrHeld) || errors.Is(reason, protocol.ErrQueued)) {
		h := l.Status.Holders[0]
		e.Holder = h.Owner
		e.Token = h.FencingToken
		e.Since = h.AcquireTime.Time
		e.Attribution = protocol.AttributionIn(l.Status, h.Owner)
		e.HolderName = attribution.HolderName(h)
		e.paused = slices.ContainsFunc(l.Status.Holders, protocol.IsPauseHold)
	}
	return e
}

// Error names the lock, its holder and the number of waiters.
func (e *HeldError) Error() string {
	if e.paused {
		return fmt.Sprintf("DistLock %s is paused (kubectl distlock describe shows why); %d waiting", protocol.PrintableName(e.Lock), e.Waiting)
	}
	if e.Holder == "" {
		return fmt.Sprintf("DistLock %s: %v; %d waiting", protocol.PrintableName(e.Lock), cmp.Or(e.Reason, ErrHeld), e.Waiting)
	}
	holder := attribution.StoredSummary(e.Attribution, cmp.Or(e.HolderName, e.Holder), e.Since)
	if e.Attribution.Reason != "" {
		holder += ","
	}
	return fmt.Sprintf("DistLock %s is held by %s with fencing token %d since %s%s; %d waiting",
		protocol.PrintableName(e.Lock), holder, e.Token, e.Since.UTC().Format(time.RFC3339), attribution.Details(e.Attribution), e.Waiting)
}

// Is reports whether target is ErrHeld.
func (e *HeldError) Is(target error) bool { return target == ErrHeld }
