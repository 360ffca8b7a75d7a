package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Exit codes, other than 0 and those of a wrapped command. They are a public interface, listed in
// docs/reference/kubectl.md.
const (
	ExitFailed   = 1   // any other error
	ExitUsage    = 64  // EX_USAGE of sysexits.h
	ExitNoLock   = 66  // there is no such DistLock
	ExitHeld     = 75  // EX_TEMPFAIL: the lock is unavailable, with --no-wait
	ExitLost     = 79  // the hold was lost or revoked
	ExitTimedOut = 124 // --wait has elapsed, as with timeout(1)

	// These exit codes apply only to run. They match those of timeout(1) and env(1).
	ExitRunFailed = 125 // run itself failed, and the command did not run
	ExitCannotRun = 126 // the command was found and cannot be started
	ExitNotFound  = 127 // the command was not found
	ExitSignal    = 128 // plus the signal's number
)

// ExitError is an error with an exit code. If Err is nil, nothing is printed.
type ExitError struct {
	Code int
	Err  error
}

func (e ExitError) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e ExitError) Unwrap() error { return e.Err }

// ExitWith returns a formatted error with an exit code.
func ExitWith(code int, format string, args ...any) error {
	return ExitError{Code: code, Err: fmt.Errorf(format, args...)}
}

// UsageError returns a formatted error with the code ExitUsage.
func UsageError(format string, args ...any) error { return ExitWith(ExitUsage, format, args...) }

// conflictingFlags matches cobra's error for mutually exclusive flags.
var conflictingFlags = regexp.MustCompile(`none of the others can be; \[(.*)\] were all set`)

// ExplainUsage adds a pointer to --help to a cobra error, unless the error has a suggestion.
func ExplainUsage(err error) error {
	text := strings.TrimSpace(err.Error())
	if both := conflictingFlags.FindStringSubmatch(text); both != nil {
		text = "--" + strings.ReplaceAll(both[1], " ", " and --") + ": mutually exclusive: use only one"
	}
	if !strings.Contains(text, "Did you mean") {
		text += "; see --help"
	}
	return UsageError("%s", text)
}

// ExitCode returns the exit code for an error.
func ExitCode(err error) int {
	if e, ok := errors.AsType[ExitError](err); ok {
		return e.Code
	}
	return ExitFailed
}
