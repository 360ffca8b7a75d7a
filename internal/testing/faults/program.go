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
	// restartAfter is how long it takes until a program that has ended is started again.
	restartAfter = time.Second
	// stopTime is how long it has to end in order.
	stopTime = 10 * time.Second
)

// Program runs in a process of its own, and is started again whenever this ends. Its fields
// may be changed until Keep is called.
type Program struct {
	Name string
	// Path is the path of the program. LogFile receives its output.
	Path, LogFile string
	Args, Env     []string

	mu     sync.Mutex
	proc   *process.Process
	starts int
}

// Keep runs the program until ctx ends, and then stops it.
func (p *Program) Keep(ctx context.Context) error {
	for {
		proc, err := p.start()
		if err != nil {
			return err
		}
		again := false
		select {
		case <-proc.Done():
			again = Pause(ctx, restartAfter)
		case <-ctx.Done():
		}
		if !again {
			proc.Stop(stopTime)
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

// End asks the process to end, as an upgrade does.
func (p *Program) End() { p.signal(syscall.SIGTERM) }

// Freeze stops the process for a while, and lets it go on.
func (p *Program) Freeze(ctx context.Context, d time.Duration) {
	defer p.Halt()()
	Pause(ctx, d)
}

// Halt stops the process until goOn is called.
func (p *Program) Halt() (goOn func()) {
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
