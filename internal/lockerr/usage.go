package lockerr

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// Option is the name of a request option in the Go API.
type Option string

// The options that error messages refer to.
const (
	Wait       Option = "lock.Wait"
	NoWait     Option = "TryAcquire"
	Lease      Option = "lock.Lease"
	Ahead      Option = "lock.Ahead"
	Once       Option = "lock.Once"
	Permits    Option = "lock.Permits"
	Shared     Option = "lock.Shared"
	Exclusive  Option = "lock.Exclusive"
	OnWait     Option = "lock.OnWait"
	LocalTurns Option = "lock.LocalTurns"
	Reentrant  Option = "lock.Reentrant"
	Key        Option = "lock.Key"
)

// adviceForGo is a part of a message that only a Go caller can act on.
type adviceForGo string

// usageError keeps its arguments, so that the agent and the CLI can substitute their option names.
type usageError struct {
	format string
	args   []any
	causes []error
}

func (e *usageError) Error() string { return fmt.Sprintf(e.format, e.args...) }

func (e *usageError) Unwrap() []error { return e.causes }

// Invalid returns an error that matches ErrInvalid. Pass option names as Option arguments.
func Invalid(format string, args ...any) error { return &usageError{format, args, []error{ErrInvalid}} }

// Nested returns an error that matches ErrNested and the causes, but not ErrHeld, on which callers skip their work.
// token is that of the enclosing hold.
func Nested(lock string, token int64, causes ...error) error {
	return &usageError{
		"%v: the caller already holds DistLock %s with fencing token %d; to share that hold, add %s, which works if the hold covers all requested locks, the mode and the permits%s",
		[]any{ErrNested, protocol.PrintableName(lock), token, Reentrant, followUpAdvice(causes)},
		append([]error{ErrNested}, causes...),
	}
}

// NestedReentrant is Nested for a request that is already reentrant, and cannot share the enclosing hold.
func NestedReentrant(lock string, token int64, causes ...error) error {
	return &usageError{
		"%v: the caller already holds DistLock %s with fencing token %d; %s cannot share that hold, which is revoked or does not cover all requested locks, the mode and the permits; " +
			"request all of those in the enclosing Job, run or code",
		[]any{ErrNested, protocol.PrintableName(lock), token, Reentrant},
		append([]error{ErrNested}, causes...),
	}
}

// NestedOnce is Nested for run-once work, which cannot be reentrant.
func NestedOnce(lock string, token int64, causes ...error) error {
	return &usageError{
		"%v: the caller already holds DistLock %s with fencing token %d; a request with %s cannot share that hold, so remove the lock from the enclosing Job, run or code%s",
		[]any{ErrNested, protocol.PrintableName(lock), token, Once, followUpAdvice(causes)},
		append([]error{ErrNested}, causes...),
	}
}

// followUpAdvice returns the end of a nested request's error, unless the whole process runs under the enclosing hold.
func followUpAdvice(causes []error) adviceForGo {
	if slices.Contains(causes, ErrInherited) {
		return ""
	}
	return "; a goroutine that outlives its callback must not share the hold, so start it after Do has returned"
}

// Message returns the message of err with other names for the options that it mentions, and without advice for Go callers.
func Message(err error, names map[Option]string) string {
	usage, ok := errors.AsType[*usageError](err)
	if !ok {
		return err.Error()
	}
	args := slices.Clone(usage.args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Option:
			args[i] = cmp.Or(names[arg], string(arg))
		case adviceForGo:
			args[i] = ""
		}
	}
	return fmt.Sprintf(usage.format, args...)
}
