//go:build unix

package run

import (
	"errors"
	"os"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// lastWordsTimeout limits the wait for standard error, which can block. It is less than what remains of the shortest lease.
const lastWordsTimeout = 100 * time.Millisecond

// exitWithoutRelease ends the container, so that the kernel kills a process that run may not signal. The hold is left to
// expire, because a release would let the next holder start first. outcome is what run would otherwise have returned.
func exitWithoutRelease(outcome error, logf func(format string, args ...any)) {
	code := cli.ExitCode(outcome)
	time.AfterFunc(lastWordsTimeout, func() { os.Exit(code) })
	if exit, ok := errors.AsType[cli.ExitError](outcome); ok && exit.Err != nil {
		logf("%v", exit.Err)
	}
	logf("exiting without releasing the lock, so that the kernel kills the process that belongs to another user")
	os.Exit(code)
}
