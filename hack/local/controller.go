package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// startController starts one replica, and waits until it leads and the gate works.
func startController(ctx context.Context, c *cluster.Cluster, p stateDir) (stop func(), err error) {
	fmt.Println("starting the controller")
	program, err := filepath.Abs(filepath.Join(*programs, "manager"))
	if err != nil {
		return nil, err
	}
	// The flag lets killOrphans recognize the process.
	r, err := faults.NewReplica(ctx, c, faults.ReplicaOptions{Path: program, Flags: []string{"--kubeconfig=" + p.controllerKubeconfig()}})
	if err != nil {
		return nil, err
	}
	if err := r.Start(ctx); err != nil {
		return nil, err
	}
	_, err = faults.AwaitLeader(ctx, []*faults.Replica{r})
	if err == nil {
		err = c.AwaitGate(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the controller did not start; see %s: %w", r.LogFile, err), r.Stop())
	}
	return func() { _ = r.Stop() }, nil
}

// hasController reports whether the supervisor has started a controller, which an earlier up command can have requested.
func (p stateDir) hasController() bool {
	logs, _ := filepath.Glob(filepath.Join(p.clusterDir(), "logs", "manager-*.log"))
	return len(logs) > 0
}
