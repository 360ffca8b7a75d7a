// Package process runs child processes that end, along with their descendants, when the parent does. On Linux, this
// holds even after SIGKILL.
package process

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/caretaker"
)

// Process is a child process in its own process group, so that Ctrl-C reaches only its parent.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

// Start starts cmd. It overwrites Cancel and all of SysProcAttr except Credential. Send output to files: with a pipe,
// Done also waits for the child's descendants.
func Start(cmd *exec.Cmd) (*Process, error) {
	if err := caretaker.Watch(); err != nil {
		return nil, err
	}
	if cmd.Env != nil {
		cmd.Env = append(cmd.Env, caretaker.Mark())
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	dieWithParent(cmd.SysProcAttr)
	started := make(chan error)
	go func() {
		// The kernel sends the parent-death signal when the starting thread exits, so this thread must outlive the
		// child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // cmd.ProcessState has the result
			close(p.done)
		}
	}()
	return p, <-started
}

// Done is closed when the child has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// PID returns the process id of the child, which is also that of its process group.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited reports whether the child has ended.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// ExitCode returns the exit code as a shell would report it: 128 + N after signal N. It
// waits for the end of the child.
func (p *Process) ExitCode() int {
	<-p.done
	if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends sig to the child's process group. A missing group is not an error.
func (p *Process) Signal(sig syscall.Signal) error {
	err := syscall.Kill(-p.PID(), sig)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// Terminate sends SIGTERM to the child but not its descendants, as a container runtime does. A missing child is not an
// error.
func (p *Process) Terminate() error {
	err := p.cmd.Process.Signal(syscall.SIGTERM)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Stop sends SIGTERM to the child's group, and SIGKILL once the child has exited or the grace period has passed. It
// waits for the child, and reports whether it exited in time.
func (p *Process) Stop(grace time.Duration) (inTime bool) {
	_ = p.Terminate()
	_ = p.Signal(syscall.SIGCONT) // a stopped process must continue before it can exit
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-p.done:
		inTime = true
	case <-timer.C:
	}
	p.Kill()
	return inTime
}

// Kill sends SIGKILL to the group. It returns when the child has ended.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL)
	<-p.done
}
