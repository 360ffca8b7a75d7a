package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

const (
	// program is the controller's file name and user agent.
	program = "manager"
	// grace is how long the controller has to shut down.
	grace = 10 * time.Second
)

// settings configure a testbed.
type settings struct {
	dir   string // for data and logs; empty for a temporary directory
	peers bool
	fsync bool // of every store
}

// in returns the settings with a subdirectory for data and logs.
func (o settings) in(name string) settings {
	if o.dir != "" {
		o.dir = filepath.Join(o.dir, name)
	}
	return o
}

// testbed is a control plane on which DistLock is installed and its controller runs, with a
// namespace for the measurements.
type testbed struct {
	*env.Env
	*product
	settings
	source     string   // the absolute path of the product's tree
	baseline   *testbed // nil until withBaseline starts it
	controller *process.Process
	namespace  string
	servers    map[string]string // addresses of the peer servers; nil until they are started
	processes  []*process.Process
}

func newTestbed(ctx context.Context, p *product, with settings) (*testbed, error) {
	folder, err := assets.Ensure(ctx, assets.Options{Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	s := &testbed{product: p, settings: with, source: filepath.Join(root, p.tree)}
	if s.Env, err = env.StartFrom(ctx, s.source, func(o *cluster.Options) {
		o.Dir, o.Assets, o.Fsync = s.dir, folder, s.fsync
		o.APIServerArgs = append(o.APIServerArgs, requestLogArgs...)
	}); err != nil {
		return nil, err
	}
	if err := s.setUp(ctx); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

func (s *testbed) setUp(ctx context.Context) (err error) {
	if s.namespace, err = s.newNamespace(ctx, "bench"); err != nil {
		return err
	}
	if err := s.build(ctx, ".", s.controllerPath()); err != nil {
		return err
	}
	return s.startController(ctx)
}

// build compiles one of the product's programs with the flags of a release.
func (s *testbed) build(ctx context.Context, program, file string) error {
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", file, program)
	build.Dir, build.Env = s.source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", program, err, out)
	}
	return nil
}

// startController starts the controller with the flags of config/manager, and does not wait for it.
func (s *testbed) startController(ctx context.Context, flags ...string) error {
	kubeconfig, err := s.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(s.controllerLog(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(s.controllerPath(), append(flags, "--leader-elect", "--health-probe-bind-address=0")...) //nolint:noctx // package process ends it
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	cmd.Stdout, cmd.Stderr = log, log
	s.controller, err = process.Start(cmd)
	return err
}

// restartController replaces the controller's process by a new one.
func (s *testbed) restartController(ctx context.Context) error {
	s.controller.Stop(grace)
	return s.startController(ctx)
}

func (s *testbed) stop() error {
	if s.controller != nil {
		s.controller.Stop(grace)
	}
	for _, p := range s.processes {
		p.Stop(grace)
	}
	if s.baseline != nil {
		return errors.Join(s.baseline.stop(), s.Stop())
	}
	return s.Stop()
}

func (s *testbed) controllerPath() string { return filepath.Join(s.Dir(), program) }

func (s *testbed) controllerLog() string { return filepath.Join(s.Dir(), "logs", program+".log") }

// controllerLogTail returns the last ten lines of the controller's log.
func (s *testbed) controllerLogTail() string {
	content, err := os.ReadFile(s.controllerLog())
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	return strings.Join(lines[max(0, len(lines)-10):], "\n")
}
