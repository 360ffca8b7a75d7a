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

// Program is a child process that is restarted whenever it exits. Its fields may be changed until it is started.
type Program struct {
	Name string
	// Path is the path of the program. LogFile receives its output.
	Path, LogFile string
	Args, Env     []string
	// Once leaves the process ended when it exits.
	Once bool
	// RestartDelay returns the delay before each restart. The default is one second.
	RestartDelay func() time.Duration

	mu     sync.Mutex
	proc   *process.Process
	starts int
	stop   func() error // nil before Start
}

// Start runs the program in the background until Stop is called.
func (p *Program) Start(ctx context.Context) error {
	proc, err := p.start()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- p.keep(ctx, proc) }()
	p.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	return nil
}

// Stop terminates a program that Start has started, and waits for it. It returns the error of a failed restart.
func (p *Program) Stop() error {
	if p.stop == nil {
		return nil
	}
	return p.stop()
}

// Supervise runs the program until ctx ends, and then stops it.
func (p *Program) Supervise(ctx context.Context) error {
	proc, err := p.start()
	if err != nil {
		return err
	}
	return p.keep(ctx, proc)
}

func (p *Program) keep(ctx context.Context, proc *process.Process) (err error) {
	for err == nil {
		again := false
		select {
		case <-proc.Done():
			again = !p.Once && Pause(ctx, p.nextDelay())
		case <-ctx.Done():
		}
		if !again {
			proc.Stop(stopTimeout)
			return nil
		}
		proc, err = p.start()
	}
	return err
}

func (p *Program) nextDelay() time.Duration {
	if p.RestartDelay == nil {
		return restartDelay
	}
	return p.RestartDelay()
}

func (p *Program) start() (*process.Process, error) {
	log, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(p.Path, p.Args...) //nolint:noctx // it lives until keep stops it
	cmd.Env = p.Env
	cmd.Stdout = log
	cmd.Stderr = log
	proc, err := process.Start(cmd)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.proc = proc
	p.starts++
	return proc, nil
}

// Process returns the most recent process, or nil before the first start.
func (p *Program) Process() *process.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.proc
}

// Log returns the output so far, or the error from reading it.
func (p *Program) Log() string {
	text, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(text)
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
