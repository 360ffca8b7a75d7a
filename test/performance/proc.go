package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	// The controller is idle if it uses at most quietCPU of CPU time within quietFor.
	quietFor = 5 * time.Second
	quietCPU = 50 * time.Millisecond
	// idleTimeout is long enough for thousands of new Jobs.
	idleTimeout = 20 * time.Minute
)

// recordMemory records the controller's peak resident memory since its start, as NAME-memory.
func (s *testbed) recordMemory(name string) error {
	p, err := procfs.NewProc(s.controller.PID())
	if err != nil {
		return err
	}
	status, err := p.NewStatus()
	if err == nil {
		s.record(name+"-memory", float64(status.VmHWM)/(1<<20))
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

// serverCPUDuring returns the API server's CPU time while f runs.
func (s *testbed) serverCPUDuring(f func() error) (time.Duration, error) {
	before, beforeErr := cpuTime(s.APIServer.PID())
	err := f()
	after, afterErr := cpuTime(s.APIServer.PID())
	return after - before, errors.Join(beforeErr, err, afterErr)
}

// awaitIdle waits until the controller is idle.
func (s *testbed) awaitIdle(ctx context.Context) error {
	before, err := cpuTime(s.controller.PID())
	if err != nil {
		return err
	}
	err = wait.PollUntilContextTimeout(ctx, quietFor, idleTimeout, false, func(context.Context) (bool, error) {
		now, err := cpuTime(s.controller.PID())
		used := now - before
		before = now
		return used <= quietCPU, err
	})
	if err != nil {
		return fmt.Errorf("waiting for the controller to become idle: %w", err)
	}
	return nil
}

// describeMachine returns the hardware, software and load on which the figures depend.
func describeMachine(with settings, loadBefore string) string {
	return fmt.Sprintf("%d CPUs (%s), %s/%s, %s, Kubernetes %s; load average %s before and %s after; -n %d.",
		runtime.NumCPU(), cpuModel(), runtime.GOOS, runtime.GOARCH, runtime.Version(), with.results.kubernetes, loadBefore, load(), with.n)
}

// cpuModel returns the model of the processor, or "unknown".
func cpuModel() string {
	content, _ := os.ReadFile("/proc/cpuinfo")
	_, after, _ := strings.Cut(string(content), "model name\t: ")
	model, _, _ := strings.Cut(after, "\n")
	return cmp.Or(model, "unknown")
}

// load returns the machine's load average of the last minute, or "unknown".
func load() string {
	content, _ := os.ReadFile("/proc/loadavg")
	lastMinute, _, _ := strings.Cut(string(content), " ")
	return cmp.Or(lastMinute, "unknown")
}
