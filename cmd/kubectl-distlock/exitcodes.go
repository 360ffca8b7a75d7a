package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Exit codes, beside 0 and those of the command that run runs. Scripts rely on them:
// docs/reference/kubectl.md lists them.
const (
	exitFailed   = 1   // anything that has no code of its own
	exitUsage    = 64  // EX_USAGE of sysexits.h
	exitNoLock   = 66  // there is no such DistLock
	exitHeld     = 75  // EX_TEMPFAIL: others hold it or wait for it, and --no-wait was given
	exitLost     = 79  // the hold was lost or revoked
	exitTimedOut = 124 // --wait is over, as with timeout(1)

	// For run alone, as with timeout(1) and env(1).
	exitRunFailed = 125 // run itself failed, and the command did not run
	exitCannotRun = 126 // the command was found and cannot be started
	exitNotFound  = 127 // the command was not found
	exitSignal    = 128 // and the number of the signal
)

// exitError is an error with an exit code of its own. Without an err nothing is printed.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e exitError) Unwrap() error { return e.err }

// exitWith makes an error that ends the program with a code.
func exitWith(code int, format string, args ...any) error {
	return exitError{code, fmt.Errorf(format, args...)}
}

func usageError(format string, args ...any) error { return exitWith(exitUsage, format, args...) }

// together reads the error of cobra for flags that exclude each other.
var together = regexp.MustCompile(`none of the others can be; \[(.*)\] were all set`)

// explainUsage adds to an error of cobra where to read more, unless that has a suggestion.
func explainUsage(err error) error {
	text := strings.TrimSpace(err.Error())
	if both := together.FindStringSubmatch(text); both != nil {
		text = "--" + strings.ReplaceAll(both[1], " ", " and --") + ": mutually exclusive: use only one"
	}
	if !strings.Contains(text, "Did you mean") {
		text += "; see --help"
	}
	return usageError("%s", text)
}

// exitCode is the code with which the program ends for an error.
func exitCode(err error) int {
	if e, ok := errors.AsType[exitError](err); ok {
		return e.code
	}
	return exitFailed
}
