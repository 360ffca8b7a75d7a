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
		if row[3] != "not measured" {
			got = append(got, row[1]+" "+row[2]+" "+row[3])
		}
	}
	want := []string{
		"- / 1.20 / - at most 1.2 partly measured", "0.70 / 1.20 at most 1.1 **not kept**", "1.00 at most 1.1 kept",
		"- / 0.90 at least 0.9 partly measured", "0.89 at least 0.9 **not kept**", "0.00 / - at most 0 partly measured",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// A bound without samples stays in the table, so that a failed phase or a misspelled series is noticed.
func TestBounds_WithoutSamples(t *testing.T) {
	r := newResults()
	rows := r.boundsTable().rows
	if len(rows) != len(r.bounds()) {
		t.Fatalf("got %d rows for %d bounds", len(rows), len(r.bounds()))
	}
	for _, row := range rows {
		if row[3] != "not measured" {
			t.Errorf("got %q, want the result \"not measured\"", row)
		}
	}
}
