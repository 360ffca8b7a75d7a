package main

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/perf/benchmath"
)

// results holds named series of samples. Durations are in milliseconds, and memory is in MiB.
type results struct {
	kubernetes string // the API server's version
	discarding atomic.Bool

	mu     sync.Mutex
	series map[string][]float64
}

func newResults() *results { return &results{series: map[string][]float64{}} }

// add appends a sample to a series. It is safe for concurrent use.
func (r *results) add(name string, sample float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.discarding.Load() {
		r.series[name] = append(r.series[name], sample)
	}
}

// discard calls a sampler n times, and drops all samples that are added meanwhile.
func (r *results) discard(ctx context.Context, f sampler, n int) error {
	r.discarding.Store(true)
	defer r.discarding.Store(false)
	return f.times(ctx, n)
}

// summary returns the median of a series with its 95% confidence interval, as benchstat computes them.
func (r *results) summary(name string) benchmath.Summary {
	if len(r.series[name]) == 0 {
		return benchmath.Summary{Center: math.NaN()}
	}
	return benchmath.AssumeNothing.Summary(benchmath.NewSample(r.series[name], &benchmath.DefaultThresholds), 0.95)
}

// median returns the median of a series. It is NaN if the series was not measured, and so is every figure that is
// computed from it.
func (r *results) median(name string) float64 { return r.summary(name).Center }

// ratio divides the medians of two series.
func (r *results) ratio(name, to string) float64 { return r.median(name) / r.median(to) }

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
