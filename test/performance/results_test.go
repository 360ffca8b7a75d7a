package main

import (
	"math"
	"testing"
)

// resultsOf returns results with one sample in each series.
func resultsOf(samples map[string]float64) *results {
	r := newResults()
	for name, sample := range samples {
		r.add(name, sample)
	}
	return r
}

// The figure of a series, such as the rates of several drains, is its middle sample or the mean of the middle two.
func TestResults_Median(t *testing.T) {
	for _, tc := range []struct {
		samples []float64
		want    float64
	}{
		{[]float64{7}, 7},
		{[]float64{9, 5}, 7},
		{[]float64{1000, 1, 2}, 2},
		{[]float64{8, 1, 4, 1000}, 6},
		{[]float64{3, -3, 1}, 1},
		{[]float64{0.2, 0.9, 0.5}, 0.5},
		{[]float64{0.9, 0.5, 0.7, 0.1}, 0.6},
	} {
		r := newResults()
		for _, sample := range tc.samples {
			r.add("series", sample)
		}
		if got := r.median("series"); math.Abs(got-tc.want) > 1e-9 || math.IsNaN(got) {
			t.Errorf("%v: got %v, want %v", tc.samples, got, tc.want)
		}
	}
}

// Without samples, only the table of bounds has rows, so a phase that did not run is never reported as zero.
func TestResults_NothingMeasured(t *testing.T) {
	if got := newResults().tables(); len(got) != 1 || got[0].name != "bounds" {
		t.Errorf("got %v", got)
	}
}
