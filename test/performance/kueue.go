package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// contender is a way to run Jobs one at a time, on its own control plane.
type contender struct {
	*jobQueue
	label string
	pid   int // of its controller, or 0 if there is no queue
}

// measureKueue compares DistLock with stock Kueue, and with Jobs that are created when the previous one is Complete.
func measureKueue(ctx context.Context, s *testbed) error {
	gated, err := newJobQueue(ctx, s, lockName)
	if err != nil {
		return err
	}
	bare, err := s.withoutDistLock(ctx)
	if err != nil {
		return err
	}
	none, err := newJobQueue(ctx, bare, "")
	if err != nil {
		return err
	}
	none.onComplete = func() error { return none.Client().Create(ctx, none.nextJob()) }
	all := []contender{{none, "No queue", 0}, {gated, "DistLock", s.controller.Process().PID()}}
	for _, strategy := range []string{"StrictFIFO", "BestEffortFIFO"} {
		c, err := s.startKueue(ctx, strategy)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	for _, waiting := range []int{1, 100, 1000} {
		if err := compareQueues(ctx, all, waiting); err != nil {
			return err
		}
	}
	return nil
}

// startKueue starts a control plane with Kueue, a quota for one Job and the given queueing strategy.
func (s *testbed) startKueue(ctx context.Context, strategy string) (contender, error) {
	on, err := s.withoutDistLock(ctx)
	if err != nil {
		return contender{}, err
	}
	controller, err := kueue.Start(ctx, on.Env, on.Dir(), "", os.Stderr) // it ends with ctx
	if err != nil {
		return contender{}, err
	}
	if err := kueue.CreateQueue(ctx, on.Env, on.namespace, lockName, strategy, 1); err != nil {
		return contender{}, err
	}
	q, err := newJobQueue(ctx, on, "")
	return contender{q, "Kueue, " + strategy, controller.PID()}, err
}

// compareQueues measures a tenth of -n Jobs in each queue, after one to warm up. The queues alternate after every Job,
// so that other load affects them equally and they do not affect each other. The first must be without a queue.
func compareQueues(ctx context.Context, all []contender, waiting int) error {
	for _, c := range all[1:] {
		if err := c.fill(ctx, waiting); err != nil {
			return err
		}
	}
	row := func(c contender) string { return fmt.Sprintf("%s, %d waiting", c.label, waiting) }
	jobs := max(*samples/10, 2)
	cpu := make([]time.Duration, len(all))
	for job := range 1 + jobs {
		for i, c := range all {
			// This covers every step of a Job once: one is created, one starts, and one completes and is deleted.
			before, beforeErr := cpuTime(c.APIServer.PID())
			fromPod, fromComplete, err := c.handOver(ctx)
			err = errors.Join(err, c.awaitQuiet(ctx))
			after, afterErr := cpuTime(c.APIServer.PID())
			if err := errors.Join(beforeErr, err, afterErr); err != nil {
				return fmt.Errorf("%s: %w", row(c), err)
			}
			if job > 0 {
				cpu[i] += after - before
				c.record(row(c), "Handover from the pod's end, ms", ms(fromPod))
				c.record(row(c), "From Complete, ms", ms(fromComplete))
			}
		}
	}
	var err error
	for i, c := range all {
		c.record(row(c), "API server CPU per Job, ms", ms(cpu[i])/float64(jobs)) // the mean, because samples have a resolution of 10 ms
		c.record(row(c), "Relative CPU", ms(cpu[i])/ms(cpu[0]))
		if c.pid != 0 {
			err = errors.Join(err, c.recordMemory(row(c), c.pid))
		}
	}
	return err
}
