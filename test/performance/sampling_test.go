package main

import (
	"context"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Samplers alternate in blocks, the first rotation is discarded, and each product has its own series.
func TestSampleSideBySide_Rotation(t *testing.T) {
	with := settings{n: samplesPerBlock + 1, results: newResults()}
	var order string
	var samplers []sampler
	for _, p := range []*product{current, baseline} {
		s := &testbed{product: p, settings: with}
		samplers = append(samplers, s.timed("acquire", func(context.Context) error {
			order += p.label + ";"
			return nil
		}))
	}
	fixture.Must(t, (&testbed{settings: with}).sampleSideBySide(t.Context(), samplers))
	rotation := strings.Repeat(current.label+";", samplesPerBlock) + strings.Repeat(baseline.label+";", samplesPerBlock)
	if want := strings.Repeat(rotation, 3); order != want {
		t.Errorf("got the order %s, want %s", order, want)
	}
	for _, name := range []string{"acquire", "acquire-baseline"} {
		if got := len(with.results.series[name]); got != 2*samplesPerBlock {
			t.Errorf("%s: got %d samples, want %d", name, got, 2*samplesPerBlock)
		}
	}
}
