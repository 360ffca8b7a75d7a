package main

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/procfs"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	// The controller is idle if it uses at most quietCPU of CPU time within quietFor.
	quietFor = 5 * time.Second
	quietCPU = 50 * time.Millisecond
	// quietRequests is how long the API server must receive no request to count as quiet.
	quietRequests = 300 * time.Millisecond
)

// recordMemory records the peak resident memory of a process since its start.
func (r *results) recordMemory(row string, pid int) error {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return err
	}
	status, err := p.NewStatus()
	if err == nil {
		r.record(row, "Peak memory, MiB", float64(status.VmHWM)/(1<<20))
	}
	return err
}

// cpuTime returns a process's user and system CPU time, with a resolution of 10 ms.
func cpuTime(pid int) (time.Duration, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	stat, err := p.Stat()
	return time.Duration(stat.CPUTime() * float64(time.Second)), err
}

// awaitIdle waits until the controller is idle.
func (s *testbed) awaitIdle(ctx context.Context) error {
	return awaitSteady(ctx, quietFor, quietCPU, func() (time.Duration, error) { return cpuTime(s.controller.Process().PID()) })
}

// awaitSteady waits until a counter grows by at most the tolerance within a period.
func awaitSteady[T ~int64](ctx context.Context, period time.Duration, tolerance T, counter func() (T, error)) error {
	return fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		before, beforeErr := counter()
		faults.Pause(ctx, period)
		after, afterErr := counter()
		return after-before <= tolerance, errors.Join(beforeErr, afterErr, ctx.Err())
	})
}
