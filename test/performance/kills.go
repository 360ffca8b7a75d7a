package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// samplesPerKill reduces the number of kills, because each is followed by an election of 15 seconds.
const samplesPerKill = 20

// measureKills measures Job handovers during which the leader of two replicas is killed.
func measureKills(ctx context.Context, s *testbed) error {
	s.controller.Stop(grace)
	kubeconfig, err := s.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var replicas []*faults.Replica
	for _, name := range []string{"replica-a", "replica-b"} {
		r, err := faults.NewReplica(ctx, s.Cluster, faults.ReplicaOptions{Name: name, Path: s.controllerPath(), Kubeconfig: kubeconfig})
		if err != nil {
			return err
		}
		replicas = append(replicas, r)
		running.Go(func() { _ = r.Supervise(ctx) }) // awaitLeader reports a failure
	}
	return killLeaders(ctx, s, replicas)
}

func killLeaders(ctx context.Context, s *testbed, replicas []*faults.Replica) error {
	q, err := newJobQueue(ctx, s, s.namespace)
	if err != nil {
		return err
	}
	if err := q.fill(ctx, 1); err != nil {
		return err
	}
	if err := q.handovers("no-kills").times(ctx, warmUp); err != nil {
		return err
	}
	for i := range max(s.n/samplesPerKill, 1) {
		leader, err := awaitLeader(ctx, replicas)
		if err != nil {
			return err
		}
		q.onComplete = func(ctx context.Context) error {
			defer leader.Kill()
			return pause(ctx, time.Duration(i%10)*time.Millisecond) // the leader's handover takes a few milliseconds
		}
		if err := q.handovers("kills")(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitLeader waits until all replicas are ready and one is the leader, and returns that one.
func awaitLeader(ctx context.Context, replicas []*faults.Replica) (leader *faults.Replica, err error) {
	err = wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		leader = faults.Leader(ctx, replicas)
		return leader != nil && !slices.ContainsFunc(replicas, func(r *faults.Replica) bool {
			gauges, _ := r.Gauges(ctx) // fails while the replica is starting
			_, checkedPolicies := gauges["distlock_missing_policies"]
			return !checkedPolicies
		}), nil
	})
	if err != nil {
		return nil, fmt.Errorf("waiting for ready replicas with a leader: %w", err)
	}
	return leader, nil
}
