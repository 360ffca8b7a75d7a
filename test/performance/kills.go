package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const (
	// kills is the number of times that a replica is killed.
	kills = 50
	// An election takes 15 seconds, so only every fifth kill waits for a leader.
	killsPerLeader = 5
)

// gap is the time from the end of one Job's pod to the start of the next Job.
type gap struct {
	what string
	took []time.Duration
}

// measureKills repeatedly kills one of two replicas just before a handover. It picks the leader if there is one, and
// otherwise alternates.
func measureKills(ctx context.Context, s *testbed) ([]measure, error) {
	s.controller.Stop(grace)
	replicas, err := s.newReplicas(ctx, 2)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, r := range replicas {
		running.Go(func() { _ = r.Supervise(ctx) }) // a failure shows in awaitReady
	}
	p, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, err
	}
	holder, pod, err := p.start(ctx, "first")
	if err != nil {
		return nil, err
	}
	gaps := []gap{{what: "nobody was killed, and one led"}, {what: "the leader was killed"}, {what: "a replica was killed while none led"}}
	for i := -warmUp; i < kills; i++ {
		if err := awaitReady(ctx, replicas, i%killsPerLeader == 0); err != nil {
			return nil, err
		}
		next, err := p.arrive(ctx, fmt.Sprint("next-", i+warmUp), batchv1.NonIndexedCompletion)
		if err != nil {
			return nil, err
		}
		kill, into := func() {}, &gaps[0]
		if i >= 0 {
			// The leader hands over within milliseconds, and a follower within a few hundred.
			victim, later := faults.Leader(ctx, replicas), time.Duration(i/killsPerLeader)*time.Millisecond
			if into = &gaps[1]; victim == nil {
				victim, later, into = replicas[i%2], time.Duration(i)*10*time.Millisecond, &gaps[2]
			}
			kill = func() { killOnce(ctx, victim, later) }
		}
		took, nextPod, err := p.measureHandoverDuring(ctx, kill, pod, next)
		if err != nil {
			return nil, err
		}
		into.took = append(into.took, took)
		if err := p.Client().Delete(ctx, holder); err != nil {
			return nil, err
		}
		holder, pod = next, nextPod
	}
	gaps[0].took = gaps[0].took[1:] // the first Job is Indexed, so its pod does not decide when the lock is free
	return summarize(gaps), nil
}

// newReplicas returns replicas of the controller that are not running yet.
func (s *testbed) newReplicas(ctx context.Context, n int) ([]*faults.Replica, error) {
	kubeconfig, err := s.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return nil, err
	}
	replicas := make([]*faults.Replica, n)
	for i := range replicas {
		name := fmt.Sprint("replica-", i)
		if replicas[i], err = faults.NewReplica(ctx, s.controllerPath(), kubeconfig, name, filepath.Join(s.Dir(), "logs", name+".log")); err != nil {
			return nil, err
		}
	}
	return replicas, nil
}

// killOnce kills a replica after a delay, and returns once it has restarted.
func killOnce(ctx context.Context, victim *faults.Replica, later time.Duration) {
	faults.Pause(ctx, later)
	before := victim.Ended()
	victim.Kill()
	for victim.Ended() == before && ctx.Err() == nil {
		faults.Pause(ctx, 10*time.Millisecond)
	}
}

// measureHandoverDuring ends the holder's pod while an action runs. It returns the time until the next Job started, and
// that Job's pod.
func (p *scenario) measureHandoverDuring(ctx context.Context, happens func(), pod *corev1.Pod, next *batchv1.Job) (time.Duration, *corev1.Pod, error) {
	if err := p.setSucceeded(ctx, pod); err != nil {
		return 0, nil, err
	}
	ended := time.Now()
	happens()
	resumed, err := p.versions.first(ctx, "the next Job to be resumed", jobVersion(next, isResumed))
	if err != nil {
		return 0, nil, err
	}
	nextPod, err := p.runPod(ctx, next)
	return resumed.at.Sub(ended), nextPod, err
}

// awaitReady waits until all replicas are ready and, if led is true, one of them is the leader.
func awaitReady(ctx context.Context, replicas []*faults.Replica, led bool) error {
	deadline := time.Now().Add(waitTimeout)
	for led && faults.Leader(ctx, replicas) == nil {
		if !faults.Pause(ctx, 100*time.Millisecond) || time.Now().After(deadline) {
			return errors.New("no replica led in time")
		}
	}
	for _, r := range replicas {
		for {
			now, err := r.Gauges(ctx)
			if _, looked := now["distlock_missing_policies"]; err == nil && looked {
				break
			}
			if !faults.Pause(ctx, 100*time.Millisecond) || time.Now().After(deadline) {
				return fmt.Errorf("%s was not ready in time: %w", r.Name, err)
			}
		}
	}
	return nil
}

func summarize(gaps []gap) (all []measure) {
	for _, g := range gaps {
		name, label := "kills-"+slugify(g.what), fmt.Sprintf("%d handovers when %s: ", len(g.took), g.what)
		all = append(all, measure{name, label + "median", ms(median(g.took)), "ms"}, measure{name + "-longest", label + "longest", ms(quantile(g.took, 1)), "ms"})
	}
	return all
}
