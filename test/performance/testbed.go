package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"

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
	n       int    // samples per figure
	dir     string // for data and logs; empty for a temporary directory
	peers   bool   // whether other locks are measured
	fsync   bool   // of every store
	results *results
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
	source     string // the absolute path of the product's tree
	controller *process.Process
	namespace  string
	baseline   *testbed           // nil until withBaseline starts it
	otherLocks []implementation   // nil until implementations starts their servers
	programs   []*process.Process // what stop ends first
	cleanups   []func() error     // what stop then calls, in reverse order
}

func newTestbed(ctx context.Context, p *product, with settings) (*testbed, error) {
	programs, err := assets.Ensure(ctx, assets.Options{Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	s := &testbed{product: p, settings: with, source: filepath.Join(root, p.tree)}
	if s.Env, err = env.StartFrom(ctx, s.source, func(o *cluster.Options) {
		o.Dir, o.Assets, o.Fsync = s.dir, programs, s.fsync
		o.APIServerArgs = append(o.APIServerArgs, requestLogArgs...)
	}); err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, s.Stop)
	if err := s.setUp(ctx); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

func (s *testbed) setUp(ctx context.Context) (err error) {
	version, err := discovery.NewDiscoveryClientForConfigOrDie(s.Config()).ServerVersion()
	if err != nil {
		return fmt.Errorf("reading the API server's version: %w", err)
	}
	s.results.kubernetes = version.GitVersion
	if s.namespace, err = s.newNamespace(ctx); err != nil {
		return err
	}
	if err := s.build(ctx, ".", s.controllerPath()); err != nil {
		return err
	}
	if err := s.startController(ctx); err != nil || s.prepare == nil {
		return err
	}
	return s.prepare(s, ctx)
}

// alongside starts a testbed for another product, which stops with s.
func (s *testbed) alongside(ctx context.Context, p *product) (*testbed, error) {
	other, err := newTestbed(ctx, p, s.in(strings.TrimPrefix(p.suffix, "-")))
	if err != nil {
		return nil, fmt.Errorf("starting the testbed%s: %w", p.suffix, err)
	}
	s.cleanups = append(s.cleanups, other.stop)
	return other, nil
}

// stop ends the control plane, and everything that was started with it.
func (s *testbed) stop() (err error) {
	for _, p := range slices.DeleteFunc(s.programs, (*process.Process).Exited) {
		p.Stop(grace)
	}
	for _, cleanup := range slices.Backward(s.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// start starts a program, which stops with the testbed. Its output is appended to the log with this name.
func (s *testbed) start(name string, cmd *exec.Cmd) (*process.Process, error) {
	log, err := os.OpenFile(s.logPath(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd.Stdout, cmd.Stderr = log, log
	p, err := process.Start(cmd)
	if err == nil {
		s.programs = append(s.programs, p)
	}
	return p, err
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
	cmd := exec.Command(s.controllerPath(), append(flags, "--leader-elect", "--health-probe-bind-address=0")...) //nolint:noctx // package process ends it
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	s.controller, err = s.start(program, cmd)
	return err
}

// restartController replaces the controller's process while a free lock has a waiter. It returns when that waiter has
// been granted the lock, and records the time from the start as NAME-grant.
func (s *testbed) restartController(ctx context.Context, name string) error {
	s.controller.Stop(grace)
	claim := newClaim(s.namespace, name)
	if err := errors.Join(s.create(ctx, newLock(s.namespace, name)), s.create(ctx, claim)); err != nil {
		return err
	}
	began := time.Now()
	if err := s.startController(ctx); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, idleTimeout, false, func(ctx context.Context) (bool, error) {
		err := s.Client().Get(ctx, client.ObjectKeyFromObject(claim), claim)
		return claim.Status.FencingToken > 0, err
	})
	if err != nil {
		return fmt.Errorf("waiting for the controller's first grant: %w", err)
	}
	s.record(name+"-grant", ms(time.Since(began)))
	return s.Client().Delete(ctx, claim)
}

func (s *testbed) controllerPath() string { return filepath.Join(s.Dir(), program) }

func (s *testbed) logPath(name string) string { return filepath.Join(s.Dir(), "logs", name+".log") }

// controllerLogTail returns the last ten lines of the controller's log.
func (s *testbed) controllerLogTail() string {
	content, err := os.ReadFile(s.logPath(program))
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	return strings.Join(lines[max(0, len(lines)-10):], "\n")
}
