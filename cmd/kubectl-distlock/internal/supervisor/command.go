//go:build unix

package supervisor

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/uuid"
)

// markEnv identifies the descendants of a command. A nested supervisor appends to it.
const markEnv = "DISTLOCK_RUN"

// signalBase plus a signal's number is the exit code of a process that the signal has killed.
const signalBase = 128

// Command is a command to supervise. Its fields are those of exec.Cmd.
type Command struct {
	Path           string
	Args, Env      []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// child is a started command, which leads its own process group.
type child struct {
	pid  int    // also the ID of the group
	mark string // in the environment of every descendant
	cmd  *exec.Cmd
}

// newMark returns the environment entry for the descendants of a new command.
func newMark() string { return markEnv + "=" + os.Getenv(markEnv) + string(uuid.NewUUID()) + " " }

// ownMark matches the descendants that do not belong to a nested supervisor.
func (c *child) ownMark() string { return c.mark + "\x00" }

// start starts the command, in the foreground of a terminal unless that is nil. The kernel kills the
// command when the calling thread exits.
func (c Command) start(mark string, foreground *terminal) (*child, error) {
	cmd := &exec.Cmd{
		Path: c.Path, Args: c.Args, Env: append(slices.Clip(c.Env), mark),
		Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr,
		WaitDelay:   time.Second, // for streams that are not files
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if foreground.isOurs() {
		cmd.SysProcAttr.Foreground = true
		cmd.SysProcAttr.Ctty = foreground.fd
	}
	dieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &child{pid: cmd.Process.Pid, mark: mark, cmd: cmd}, nil
}

// poll returns the command's status if it has stopped or exited since the last call. The kernel
// discards the report of a stop when the command is continued, so the result is never stale.
func (c *child) poll() (status syscall.WaitStatus, changed bool) {
	for {
		pid, err := syscall.Wait4(c.pid, &status, unix.WUNTRACED|unix.WNOHANG, nil)
		if !errors.Is(err, syscall.EINTR) { // no other error is expected, because only the supervisor reaps it
			return status, pid != 0
		}
	}
}

// flushOutput waits for output that is being copied from a pipe.
func (c *child) flushOutput() { _ = c.cmd.Wait() } // the status is already known

// exitCodeOf returns the exit code as a shell reports it.
func exitCodeOf(status syscall.WaitStatus) int {
	if status.Signaled() {
		return signalBase + int(status.Signal())
	}
	return status.ExitStatus()
}
