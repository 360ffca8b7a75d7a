package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// queuesPerContender run side by side, so that the work outweighs the API server's idle cost.
const queuesPerContender = 10

var otherTree = flag.String("other-tree", "", "another checkout of DistLock, which the phase kueue measures beside this one")

// contender is a way to run Jobs one at a time, on its own control plane.
type contender struct {
	*testbed
	label  string
	pid    int // of its controller, or 0 if it has none
	queues []*jobQueue
}

// startContenders returns every contender. The first has no queue.
func (s *testbed) startContenders(ctx context.Context) ([]*contender, error) {
	starters := []func(context.Context) (*contender, error){s.startWithoutQueue, s.startScript, s.startDistLock}
	if *otherTree != "" {
		starters = append(starters, s.startOtherDistLock)
	}
	for _, strategy := range []string{"StrictFIFO", "BestEffortFIFO"} {
		starters = append(starters, func(ctx context.Context) (*contender, error) { return s.startKueue(ctx, strategy) })
	}
	var all []*contender
	for _, start := range starters {
		c, err := start(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// withQueues gives a contender its queues, each in a new namespace, and returns it.
func (c *contender) withQueues(ctx context.Context, newQueue func(*testbed) (*jobQueue, error)) (*contender, error) {
	for range queuesPerContender {
		namespace, err := c.newNamespace(ctx)
		if err != nil {
			return nil, err
		}
		q, err := newQueue(&testbed{Env: c.Env, results: c.results, namespace: namespace})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.label, err)
		}
		c.queues = append(c.queues, q)
	}
	return c, nil
}

// startWithoutQueue creates each Job when the previous one is Complete.
func (s *testbed) startWithoutQueue(ctx context.Context) (*contender, error) {
	bare, err := s.withoutDistLock(ctx)
	if err != nil {
		return nil, err
	}
	c := &contender{testbed: bare, label: "No queue"}
	return c.withQueues(ctx, func(in *testbed) (*jobQueue, error) {
		q, err := newJobQueue(ctx, in, "")
		if err != nil {
			return nil, err
		}
		q.onComplete = func() error { return q.Client().Create(ctx, q.nextJob()) }
		return q, nil
	})
}

// startScript creates suspended Jobs, and resumes each when the previous one is Complete. No queue can cost less.
func (s *testbed) startScript(ctx context.Context) (*contender, error) {
	bare, err := s.withoutDistLock(ctx)
	if err != nil {
		return nil, err
	}
	c := &contender{testbed: bare, label: "Only suspend and resume"}
	resume := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": false}}`))
	return c.withQueues(ctx, func(in *testbed) (*jobQueue, error) {
		q, err := newJobQueue(ctx, in, "")
		if err != nil {
			return nil, err
		}
		q.createsSuspended = true
		started := q.created
		q.onComplete = func() error {
			started++
			return q.Client().Patch(ctx, newJob(q.namespace, queuedJobName(started), ""), resume)
		}
		return q, nil
	})
}

func (s *testbed) startDistLock(ctx context.Context) (*contender, error) {
	return s.contendWithLocks(ctx, "DistLock")
}

func (s *testbed) startOtherDistLock(ctx context.Context) (*contender, error) {
	version := checkout{tree: *otherTree, controller: filepath.Join(s.Dir(), "other-controller")}
	if err := build.Program(ctx, version.tree, version.controller, build.Options{}); err != nil {
		return nil, fmt.Errorf("-other-tree %q: %w", version.tree, err)
	}
	other, err := newTestbedOf(ctx, version, s.results, s.phase)
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, other.stop)
	return other.contendWithLocks(ctx, "Other DistLock")
}

func (s *testbed) contendWithLocks(ctx context.Context, label string) (*contender, error) {
	c := &contender{testbed: s, label: label, pid: s.controller.Process().PID()}
	return c.withQueues(ctx, func(in *testbed) (*jobQueue, error) { return newJobQueue(ctx, in, lockName) })
}

// startKueue gives each queue a quota for one Job, and the given queueing strategy.
func (s *testbed) startKueue(ctx context.Context, strategy string) (*contender, error) {
	on, err := s.withoutDistLock(ctx)
	if err != nil {
		return nil, err
	}
	controller, err := kueue.Start(ctx, on.Env, on.Dir(), "", os.Stderr) // it ends with ctx
	if err != nil {
		return nil, err
	}
	c := &contender{testbed: on, label: "Kueue, " + strategy, pid: controller.PID()}
	return c.withQueues(ctx, func(in *testbed) (*jobQueue, error) {
		if err := kueue.CreateQueue(ctx, in.Env, in.namespace, lockName, strategy, 1); err != nil {
			return nil, err
		}
		return newJobQueue(ctx, in, "")
	})
}
