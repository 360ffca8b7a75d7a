//go:build unix

package supervisor

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime"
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
	pid    int    // also the ID of the group
	mark   string // in the environment of every descendant
	events <-chan childEvent
	cmd    *exec.Cmd
}

// childEvent reports that the command was suspended or has exited.
type childEvent struct {
	stopped syscall.Signal
	ended   *syscall.WaitStatus
}

// start starts the command, in the terminal's foreground if this process is there.
func (c Command) start(t *terminal) (*child, error) {
	mark := markEnv + "=" + os.Getenv(markEnv) + string(uuid.NewUUID()) + " "
	cmd := &exec.Cmd{
		Path: c.Path, Args: c.Args, Env: append(slices.Clip(c.Env), mark),
		Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr,
		WaitDelay:   time.Second, // for streams that are not files
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	t.startInForeground(cmd.SysProcAttr)
	dieWithParent(cmd.SysProcAttr)
	events := make(chan childEvent, 16)
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the kernel kills the command when this thread exits
		err := cmd.Start()
		started <- err
		if err == nil {
			reportEvents(cmd.Process.Pid, events)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return &child{pid: cmd.Process.Pid, mark: mark, events: events, cmd: cmd}, nil
}

// reportEvents reports a process's state changes until it is reaped.
func reportEvents(pid int, events chan<- childEvent) {
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(pid, &status, unix.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil, status.Exited(), status.Signaled(): // no error is expected, because only this goroutine reaps it
			events <- childEvent{ended: &status}
			return
		case status.Stopped():
			events <- childEvent{stopped: status.StopSignal()}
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
