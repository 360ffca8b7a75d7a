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
	// The controller has nothing left to do if it has used at most quietCPU of processor
	// time within quietFor.
	quietFor = 5 * time.Second
	quietCPU = 5 * clockTick
	// quietPatience is long enough for thousands of new Jobs.
	quietPatience = 20 * time.Minute
)

// peakMemory returns the most memory that a process has had resident so far (VmHWM), in
// bytes.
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

// cpuTime returns the processor time that a process has used so far, in itself and in the
// kernel.
func cpuTime(pid int) (time.Duration, error) {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseCPU(string(content))
}

func parseCPU(stat string) (time.Duration, error) {
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]) // the name before this may contain anything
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

// spenders has the processes whose processor time is measured separately.
var spenders = [...]string{"the API server", "etcd", "the controller", "the clients"}

// spent has the processor time that each of them has used.
type spent [len(spenders)]time.Duration

func (s *stage) spent() (spent, error) {
	var now spent
	for i, pid := range [len(spenders)]int{s.APIServer.PID(), s.Etcd.PID(), s.controller.PID(), os.Getpid()} {
		var err error
		if now[i], err = cpuTime(pid); err != nil {
			return now, err
		}
	}
	return now, nil
}

func (s spent) since(before spent) spent {
	for i := range s {
		s[i] -= before[i]
	}
	return s
}

func (s spent) and(more spent) spent {
	for i := range s {
		s[i] += more[i]
	}
	return s
}

// awaitQuiet returns when the controller has nothing left to do.
func (s *stage) awaitQuiet(ctx context.Context) error {
	before, err := cpuTime(s.controller.PID())
	if err != nil {
		return err
	}
	err = wait.PollUntilContextTimeout(ctx, quietFor, quietPatience, false, func(context.Context) (bool, error) {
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
