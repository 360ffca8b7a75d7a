package main

import (
	"slices"
	"testing"
)

// Each bound is reported as kept or not kept.
func TestBounds_ReportsWhetherEachIsMet(t *testing.T) {
	r := report{
		comparison: comparison{uncontendedClient: []figure{
			{Name: "acquire", Ratio: 1.4}, {Name: "acquire-baseline", Ratio: 2}, {Name: "release", Ratio: 2.4}, {Name: "release-baseline", Ratio: 2},
		}},
		measures: []measure{{Name: "queued-cpu-100", Value: 1.2}, {Name: "drain-100", Value: 0.45}, {Name: "drain-100-baseline", Value: 0.5}, {Name: "drain-many-to-few", Value: 0.89}, {Name: "idle-writes-small"}},
	}
	var got []string
	for _, row := range r.bounded().rows {
		got = append(got, row[1]+" "+row[2]+" "+row[3])
	}
	want := []string{"1.20 at most 1.2 kept", "0.70 / 1.20 at most 1.1 **not kept**", "0.90 at least 0.9 kept", "0.89 at least 0.9 **not kept**", "0.00 at most 0 kept"}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
