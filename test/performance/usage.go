package main

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// usage is what an API server has consumed within a period.
type usage struct {
	period time.Duration
	// cpu is in milliseconds, writes in etcd revisions, and allocated in bytes.
	cpu, writes, allocated float64
}

func (u usage) plus(other usage) usage {
	return usage{period: u.period + other.period, cpu: u.cpu + other.cpu, writes: u.writes + other.writes, allocated: u.allocated + other.allocated}
}

// above subtracts what the API server would have consumed in the same period at the rate of idle.
func (u usage) above(idle usage) usage {
	share := float64(u.period) / float64(idle.period)
	return usage{period: u.period, cpu: u.cpu - share*idle.cpu, writes: u.writes - share*idle.writes, allocated: u.allocated - share*idle.allocated}
}

// usageDuring returns the API server's usage while a function runs. Reading the counters is not part of its CPU time.
func (s *testbed) usageDuring(ctx context.Context, work func() error) (usage, error) {
	writesBefore, allocatedBefore, err := s.counters(ctx)
	if err != nil {
		return usage{}, err
	}
	start := time.Now()
	cpuBefore, beforeErr := cpuTime(s.APIServer.PID())
	workErr := work()
	cpuAfter, afterErr := cpuTime(s.APIServer.PID())
	period := time.Since(start)
	writes, allocated, err := s.counters(ctx)
	u := usage{period: period, cpu: ms(cpuAfter - cpuBefore), writes: writes - writesBefore, allocated: allocated - allocatedBefore}
	return u, errors.Join(beforeErr, workErr, afterErr, err)
}

// counters returns etcd's revision, and how many bytes the API server has allocated since its start.
func (s *testbed) counters(ctx context.Context) (revision, allocated float64, err error) {
	var namespaces corev1.NamespaceList
	if err := s.Client().List(ctx, &namespaces, client.Limit(1)); err != nil {
		return 0, 0, err
	}
	revision, err = strconv.ParseFloat(namespaces.ResourceVersion, 64)
	if err != nil {
		return 0, 0, err
	}
	text, err := discovery.NewDiscoveryClientForConfigOrDie(s.Config()).RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	if err != nil {
		return 0, 0, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		return 0, 0, err
	}
	series := families["go_memstats_alloc_bytes_total"].GetMetric()
	if len(series) == 0 {
		return 0, 0, errors.New("the API server does not report go_memstats_alloc_bytes_total")
	}
	return revision, series[0].GetCounter().GetValue(), nil
}
