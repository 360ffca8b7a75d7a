package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	// clockTick is USER_HZ, which is the same on all systems that run Linux.
	clockTick = 10 * time.Millisecond
	// The controller is idle if it uses at most quietCPU of CPU time within quietFor.
	quietFor = 5 * time.Second
	quietCPU = 5 * clockTick
	// idleTimeout is long enough for thousands of new Jobs.
	idleTimeout = 20 * time.Minute
)

// peakMemory returns a process's peak resident memory (VmHWM) in bytes.
func peakMemory(pid int) (float64, error) {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	return parsePeak(string(content))
}

func parsePeak(status string) (float64, error) {
	for line := range strings.Lines(status) {
		if value, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			kib, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(value), "kB")), 64)
			return kib * 1024, err
		}
	}
	return 0, errors.New("no VmHWM in the process's status")
}

// cpuTime returns a process's user and system CPU time.
func cpuTime(pid int) (time.Duration, error) {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseCPU(string(content))
}

func parseCPU(stat string) (time.Duration, error) {
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]) // the preceding process name can contain spaces
	const utime, stime = 14 - 3, 15 - 3                             // their numbers in proc(5); these fields begin with the third
	if len(fields) <= stime {
		return 0, errors.New("the process's stat is not as proc(5) says")
	}
	user, err := strconv.ParseInt(fields[utime], 10, 64)
	if err != nil {
		return 0, err
	}
	system, err := strconv.ParseInt(fields[stime], 10, 64)
	return time.Duration(user+system) * clockTick, err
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
