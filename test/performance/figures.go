package main

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// samples holds the measured durations.
type samples struct {
	leaseUpdate, freeLock, nextFromComplete, nextFromPod, complete []time.Duration
}

// figure summarizes a set of samples.
type figure struct {
	Name        string
	Label       string
	N           int
	Median, P99 time.Duration
	Ratio       float64 // the median, divided by that of a Lease update
}

func (s samples) figures() []figure {
	var all []figure
	for _, f := range []struct {
		name, label string
		samples     []time.Duration
	}{
		{"floor", "One Lease update", s.leaseUpdate},
		{"free-lock", "Start a Job on a free lock", s.freeLock},
		{"next-from-complete", "Job handover, from the Complete condition", s.nextFromComplete},
		{"next-from-pod", "Job handover, from the end of the last pod", s.nextFromPod},
		{"complete", "Complete itself, from the end of the last pod", s.complete},
	} {
		if len(f.samples) == 0 {
			continue
		}
		all = append(all, figureOf(f.name, f.label, f.samples, s.leaseUpdate))
	}
	return all
}

// figureOf summarizes samples relative to the reference samples.
func figureOf(name, label string, samples, leaseUpdate []time.Duration) figure {
	m := median(samples)
	return figure{name, label, len(samples), m, quantile(samples, 0.99), float64(m) / float64(median(leaseUpdate))}
}

// figuresWith returns the figures for a given queue length.
func (s samples) figuresWith(waiting int) []figure {
	all := s.figures()
	for i := range all {
		all[i].Name += fmt.Sprintf("-%d-waiting", waiting)
		all[i].Label = fmt.Sprintf("%d waiting: %s", waiting, all[i].Label)
	}
	return all
}

// median returns the middle sample, or the mean of the middle two; 0 if there are none.
func median[T time.Duration | float64](samples []T) T {
	n := len(samples)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(samples))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// quantile returns the smallest sample that is at least as great as the fraction q of all
// samples (nearest rank); 0 if there are none.
func quantile(samples []time.Duration, q float64) time.Duration {
	n := len(samples)
	if n == 0 {
		return 0
	}
	rank := int(math.Ceil(q * float64(n)))
	return slices.Sorted(slices.Values(samples))[max(rank, 1)-1]
}
