package main

import (
	"slices"
	"testing"
)

func TestABoundIsKeptOrNot(t *testing.T) {
	r := report{
		alone:    []figure{{Name: "acquire", Ratio: 1.15}, {Name: "release", Ratio: 1.16}},
		measures: []measure{{Name: "drain-100", Value: 0.4}, {Name: "drain-many-to-few", Value: 0.89}, {Name: "idle-writes-small"}},
	}
	var got []string
	for _, row := range r.bounded().rows {
		got = append(got, row[1]+" "+row[2]+" "+row[3])
	}
	want := []string{"1.15 / 1.16 at most 1.15 **not kept**", "0.40 at least 0.4 kept", "0.89 at least 0.9 **not kept**", "0.00 at most 0 kept"}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
