// Package process runs child processes that end with the process that started them, and so
// does everything that they start. On Linux, this works even if that process is killed by
// SIGKILL.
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

// Process is a child process. It has a process group of its own, so a Ctrl-C in the
// terminal doesn't reach it before its parent stops it.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

// Start starts cmd. Its SysProcAttr may say as which user it runs (Credential). This
// package sets the rest of SysProcAttr, and Cancel. Write the output to files: with a pipe,
// Done also waits for the child's own children.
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
		// When the thread that started the child ends, the kernel takes this for the end of
		// the parent. So this thread must last as long as the child.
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

// Signal sends sig to the child's whole process group. It is no error if the group is gone.
func (p *Process) Signal(sig syscall.Signal) error {
	err := syscall.Kill(-p.PID(), sig)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// Terminate sends SIGTERM to the child, but not to its children, as a container runtime
// does. It is no error if the child is gone.
func (p *Process) Terminate() error {
	err := p.cmd.Process.Signal(syscall.SIGTERM)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Stop sends SIGTERM to the child's group. When the child has ended, or after the grace
// period, it sends SIGKILL to what is left of the group. It returns when the child has
// ended, and reports whether it did so in time.
func (p *Process) Stop(grace time.Duration) (inTime bool) {
	_ = p.Terminate()
	_ = p.Signal(syscall.SIGCONT) // a process that was stopped can't end before this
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
