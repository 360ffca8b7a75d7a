package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

const (
	// startTimeout is long, because the machine may be busy with a build.
	startTimeout = 2 * time.Minute
	// stopTimeout is how long a component has to exit before it is killed.
	stopTimeout = 15 * time.Second
	// probeTimeout limits each readiness check, because a starting API server can leave a request unanswered for a
	// minute.
	probeTimeout = 5 * time.Second
)

// Component is one process of the control plane. Its methods must not be called concurrently.
type Component struct {
	// Name is the name of its program.
	Name string
	// LogFile receives its output, which is appended across restarts.
	LogFile string

	path  string
	args  []string
	ready func(context.Context) error
	child *process.Process
}

// NewComponent returns a component that is not part of the control plane, such as a kubelet. It is ready when ready
// returns nil.
func NewComponent(path, logFile string, ready func(context.Context) error, args ...string) *Component {
	return &Component{Name: filepath.Base(path), LogFile: logFile, path: path, args: args, ready: ready}
}

// Start starts the component, if it isn't running, and returns when it is ready. If the
// component ends before that, the error has the end of its log.
func (c *Component) Start(ctx context.Context) error {
	if c.child != nil && !c.child.Exited() {
		return c.waitReady(ctx)
	}
	log, err := os.OpenFile(c.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(c.path, c.args...) //nolint:noctx // it lives until Stop; package process ends it
	cmd.Stdout = log
	cmd.Stderr = log
	if c.child, err = process.Start(cmd); err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	}
	return c.waitReady(ctx)
}

func (c *Component) waitReady(ctx context.Context) error {
	var last error
	err := fixture.PollWithin(ctx, startTimeout, func(ctx context.Context) (bool, error) {
		if c.child.Exited() {
			return false, fmt.Errorf("exit code %d", c.child.ExitCode())
		}
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		last = c.ready(ctx)
		return last == nil, nil
	})
	if err != nil {
		return fmt.Errorf("%s did not become ready: %w; the end of %s:\n%s", c.Name, errors.Join(err, last), c.LogFile, c.logTail())
	}
	return nil
}

// Stop stops the component gracefully, and kills it after a timeout. It is idempotent.
func (c *Component) Stop() {
	if c.child != nil {
		c.child.Stop(stopTimeout)
	}
}

// Kill ends the component with SIGKILL.
func (c *Component) Kill() {
	if c.child != nil {
		c.child.Kill()
	}
}

// Pause suspends the component with SIGSTOP until Resume. Its connections stay open.
func (c *Component) Pause() error {
	if err := c.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	ctx := context.Background() // it does not block
	return fixture.PollWithin(ctx, startTimeout, func(ctx context.Context) (bool, error) {
		state, err := exec.CommandContext(ctx, "ps", "-o", "stat=", "-p", strconv.Itoa(c.PID())).Output()
		return bytes.HasPrefix(state, []byte("T")), err
	})
}

// Resume undoes Pause.
func (c *Component) Resume() error { return c.signal(syscall.SIGCONT) }

// PID returns the process id of the component's last start, or 0 if it was never started.
func (c *Component) PID() int {
	if c.child == nil {
		return 0
	}
	return c.child.PID()
}

func (c *Component) signal(sig syscall.Signal) error {
	if c.child == nil || c.child.Exited() {
		return fmt.Errorf("%s is not running", c.Name)
	}
	return c.child.Signal(sig)
}

// logTail returns the last twenty lines of the log.
func (c *Component) logTail() string {
	content, err := os.ReadFile(c.LogFile)
	if err != nil {
		return err.Error()
	}
	if len(content) == 0 {
		return "(nothing; a machine that is busy enough may need longer: try again)"
	}
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}
