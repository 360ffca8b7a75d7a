package faults

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/process"
)

const (
	// restartDelay is the delay before an exited program is restarted.
	restartDelay = time.Second
	// stopTimeout is how long the program has to exit gracefully.
	stopTimeout = 10 * time.Second
)

// Program is a child process that is restarted whenever it exits. Its fields may be changed until Keep is called.
type Program struct {
	Name string
	// Path is the path of the program. LogFile receives its output.
	Path, LogFile string
	Args, Env     []string

	mu     sync.Mutex
	proc   *process.Process
	starts int
}

// Supervise runs the program until ctx ends, and then stops it.
func (p *Program) Supervise(ctx context.Context) error {
	for {
		proc, err := p.start()
		if err != nil {
			return err
		}
		again := false
		select {
		case <-proc.Done():
			again = Pause(ctx, restartDelay)
		case <-ctx.Done():
		}
		if !again {
			proc.Stop(stopTimeout)
			return nil
		}
	}
}

func (p *Program) start() (*process.Process, error) {
	log, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(p.Path, p.Args...) //nolint:noctx // it lives until Keep ends it
	cmd.Env, cmd.Stdout, cmd.Stderr = p.Env, log, log
	proc, err := process.Start(cmd)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.proc, p.starts = proc, p.starts+1
	return proc, nil
}

// Ended returns how often the process has ended, by itself or because it was killed.
func (p *Program) Ended() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(0, p.starts-1)
}

// Kill sends SIGKILL.
func (p *Program) Kill() { p.signal(syscall.SIGKILL) }

// Terminate terminates the process gracefully, as an upgrade does.
func (p *Program) Terminate() { p.signal(syscall.SIGTERM) }

// Freeze suspends the process for a period.
func (p *Program) Freeze(ctx context.Context, d time.Duration) {
	defer p.Suspend()()
	Pause(ctx, d)
}

// Suspend stops the process until resume is called.
func (p *Program) Suspend() (resume func()) {
	p.signal(syscall.SIGSTOP)
	return func() { p.signal(syscall.SIGCONT) }
}

func (p *Program) signal(sig syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.proc != nil {
		_ = p.proc.Signal(sig)
	}
}
