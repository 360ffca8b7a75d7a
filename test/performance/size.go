package main

import (
	"context"
	"errors"
	"fmt"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// runningJobs is the number of locks that Jobs request. Each has one running Job, and the other Jobs wait.
const runningJobs = 1000

func measureSize(ctx context.Context, s *testbed) error {
	return s.measureMemory(ctx, runningJobs, 5000)
}

func measureScale(ctx context.Context, s *testbed) error { return s.measureMemory(ctx, 10000, 20000) }

// measureMemory measures the controller's peak memory while locks and Jobs arrive, and after a restart.
func (s *testbed) measureMemory(ctx context.Context, locks, jobs int) error {
	row := fmt.Sprintf("%d Jobs and %d locks", jobs, locks)
	err := s.createAll(ctx, locks, func(i int) client.Object { return newLock(s.namespace, numberedLock(i)) })
	if err != nil {
		return err
	}
	err = s.createAll(ctx, jobs, func(i int) client.Object {
		return newJob(s.namespace, fmt.Sprint("job-", i), numberedLock(i%runningJobs))
	})
	if err := errors.Join(err, s.awaitSuspended(ctx), s.awaitIdle(ctx)); err != nil {
		return err
	}
	if err := s.recordMemory(row+", as they arrive", s.controller.Process().PID()); err != nil {
		return err
	}
	if err := errors.Join(s.controller.Stop(), s.controller.Start(ctx), s.awaitIdle(ctx)); err != nil {
		return err
	}
	return s.recordMemory(row+", after a restart", s.controller.Process().PID())
}
