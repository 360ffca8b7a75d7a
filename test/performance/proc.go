package main

import (
	"context"
	"fmt"
	"os"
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

// peakMemory returns a process's peak resident memory in bytes.
func peakMemory(pid int) (float64, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	status, err := p.NewStatus()
	return float64(status.VmHWM), err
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

// measuredProcesses lists the processes whose CPU time is measured.
var measuredProcesses = [...]string{"the API server", "etcd", "the controller", "the clients"}

// cpuTimes is the CPU time of each measured process.
type cpuTimes [len(measuredProcesses)]time.Duration

func (s *testbed) cpuTimes() (cpuTimes, error) {
	var now cpuTimes
	for i, pid := range [len(measuredProcesses)]int{s.APIServer.PID(), s.Etcd.PID(), s.controller.PID(), os.Getpid()} {
		var err error
		if now[i], err = cpuTime(pid); err != nil {
			return now, err
		}
	}
	return now, nil
}

func (s cpuTimes) since(before cpuTimes) cpuTimes {
	for i := range s {
		s[i] -= before[i]
	}
	return s
}

func (s cpuTimes) and(more cpuTimes) cpuTimes {
	for i := range s {
		s[i] += more[i]
	}
	return s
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
		return fmt.Errorf("waiting for the controller to have nothing left to do: %w", err)
	}
	return nil
}
