package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/load"
)

// startAgents starts HTTP agents for a namespace, and waits until they are ready. They stop when ctx ends.
func (s *testbed) startAgents(ctx context.Context, namespace string, n int) ([]*load.Agent, error) {
	plugin, err := build.Plugin()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "agents") // the path of a socket must be short
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, func() error { return os.RemoveAll(dir) })
	var agents []*load.Agent
	for i := range n {
		socket := filepath.Join(dir, fmt.Sprint(i))
		p := &faults.Program{
			Name: "agent", Path: plugin, Once: true, LogFile: socket + ".log",
			Args: []string{"agent", "--kubeconfig", s.Kubeconfig(), "--namespace", namespace, "--socket", socket},
		}
		if err := p.Start(ctx); err != nil {
			return nil, err
		}
		s.cleanups = append(s.cleanups, p.Stop)
		context.AfterFunc(ctx, p.Terminate)
		agent := load.NewAgent(func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "unix", socket) })
		isReady := func(ctx context.Context) (bool, error) { return agent.Check(ctx) == nil, nil }
		if err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, time.Minute, true, isReady); err != nil {
			return nil, fmt.Errorf("the agent is not ready: %w: %s", err, p.Log())
		}
		agents = append(agents, agent)
	}
	return agents, nil
}
