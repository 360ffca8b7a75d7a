package main

import (
	"slices"
	"testing"
)

// Each bound is reported as kept or not kept.
func TestBounds_ReportsWhetherEachIsMet(t *testing.T) {
	r := resultsOf(map[string]float64{
		"queued-100-cpu": 120, "queued-100-cpu-bare": 100,
		"acquire": 1.4, "acquire-baseline": 2, "release": 2.4, "release-baseline": 2,
		"key-new": 30, "key-reference": 3, "key-new-baseline": 20, "key-reference-baseline": 2, // equal in Lease updates
		"drain-100": 0.45, "drain-100-baseline": 0.5, "drain-1000": 0.4, "small-idle-writes": 0,
	})
	var got []string
	for _, row := range r.boundsTable().rows {
		got = append(got, row[1]+" "+row[2]+" "+row[3])
	}
	want := []string{
		"1.20 at most 1.2 kept", "0.70 / 1.20 at most 1.1 **not kept**", "1.00 at most 1.1 kept",
		"0.90 at least 0.9 kept", "0.89 at least 0.9 **not kept**", "0.00 at most 0 kept",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
