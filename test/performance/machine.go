package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strings"

	"k8s.io/client-go/discovery"
)

// machine is the hardware and software on which the figures depend.
type machine struct {
	CPUs       int
	CPU        string
	OS         string
	Go         string
	Kubernetes string
	EtcdFsync  bool
}

func describeMachine(s *testbed) (machine, error) {
	m := machine{CPUs: runtime.NumCPU(), CPU: cpuModel(), OS: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version()}
	d, err := discovery.NewDiscoveryClientForConfig(s.Config())
	if err != nil {
		return m, err
	}
	v, err := d.ServerVersion()
	if err != nil {
		return m, fmt.Errorf("asking the API server for its version: %w", err)
	}
	m.Kubernetes = v.GitVersion
	return m, nil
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
	content, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	one, _, _ := strings.Cut(string(content), " ")
	return one
}
