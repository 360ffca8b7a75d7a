package main

// One garbage collection costs the API server more CPU time than several Jobs do, and an idle API server also uses some. So each
// row has many Jobs, in queues that run side by side, and the idle usage is subtracted. The contenders take turns, so that other
// load affects them equally and they do not affect each other.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const (
	jobsPerQueueAndTurn = 3
	jobsPerTurn         = jobsPerQueueAndTurn * queuesPerContender
	minJobsPerRow       = 60
	// timedHandovers are measured in one queue while the others rest, so that they do not compete for the CPU.
	timedHandovers = 5

	idleWindows = 3
	idleWindow  = 8 * time.Second
)

// measureKueue compares DistLock with stock Kueue, and with Jobs that have no queue.
func measureKueue(ctx context.Context, s *testbed) error {
	all, err := s.startContenders(ctx)
	if err != nil {
		return err
	}
	for _, waiting := range []int{1, 100} {
		for _, c := range all[1:] {
			if err := c.inEachQueue(func(q *jobQueue) error { return q.fill(ctx, waiting) }); err != nil {
				return fmt.Errorf("%s: %w", c.label, err)
			}
		}
		if err := timeHandovers(ctx, all, waiting); err != nil {
			return err
		}
		if err := compareUsage(ctx, all, waiting); err != nil {
			return err
		}
	}
	return nil
}

func (c *contender) row(waiting int) string {
	return fmt.Sprintf("%s, %d waiting in each queue", c.label, waiting)
}

func (c *contender) inEachQueue(work func(*jobQueue) error) error {
	var group errgroup.Group
	for _, q := range c.queues {
		group.Go(func() error { return work(q) })
	}
	return group.Wait()
}

func timeHandovers(ctx context.Context, all []*contender, waiting int) error {
	for range timedHandovers {
		for _, c := range all {
			fromPod, fromComplete, err := c.queues[0].handOver(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", c.label, err)
			}
			c.record(c.row(waiting), "Handover from the pod's end, ms", ms(fromPod))
			c.record(c.row(waiting), "From Complete, ms", ms(fromComplete))
		}
	}
	return nil
}

// compareUsage runs about -n Jobs for each contender. The first contender must have no queue.
func compareUsage(ctx context.Context, all []*contender, waiting int) error {
	idle, err := idleUsage(ctx, all)
	if err != nil {
		return err
	}
	turns := max(*samples, minJobsPerRow) / jobsPerTurn
	total := make([]usage, len(all))
	for range turns {
		for i, c := range all {
			turn, err := c.usageDuring(ctx, func() error { return c.takeTurn(ctx) })
			if err != nil {
				return fmt.Errorf("%s: %w", c.label, err)
			}
			total[i] = total[i].plus(turn)
		}
	}
	jobs := float64(turns * jobsPerTurn)
	withoutQueue := total[0].above(idle[0])
	for i, c := range all {
		u := total[i].above(idle[i])
		c.record(c.row(waiting), "API server CPU per Job, ms", u.cpu/jobs)
		c.record(c.row(waiting), "Added CPU per Job, ms", (u.cpu-withoutQueue.cpu)/jobs)
		c.record(c.row(waiting), "Writes per Job", u.writes/jobs)
		c.record(c.row(waiting), "Allocated per Job, MiB", u.allocated/jobs/(1<<20))
		if c.pid != 0 {
			err = errors.Join(err, c.recordMemory(c.row(waiting), c.pid))
		}
	}
	return err
}

// takeTurn covers every step of each Job once: in each handover, one Job is created, one starts, and one completes and is deleted.
func (c *contender) takeTurn(ctx context.Context) error {
	err := c.inEachQueue(func(q *jobQueue) error {
		for range jobsPerQueueAndTurn {
			if _, _, err := q.handOver(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, c.awaitQuiet(ctx))
}

// idleUsage returns each contender's usage in the quietest of several periods, which is one without a garbage collection.
func idleUsage(ctx context.Context, all []*contender) ([]usage, error) {
	idle := make([]usage, len(all))
	var group errgroup.Group
	for i, c := range all {
		group.Go(func() error {
			var windows []usage
			for range idleWindows {
				window, err := c.usageDuring(ctx, func() error {
					faults.Pause(ctx, idleWindow)
					return ctx.Err()
				})
				if err != nil {
					return err
				}
				windows = append(windows, window)
			}
			idle[i] = slices.MinFunc(windows, func(a, b usage) int { return cmp.Compare(a.cpu, b.cpu) })
			return nil
		})
	}
	return idle, group.Wait()
}
