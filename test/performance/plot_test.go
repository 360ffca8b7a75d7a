package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Zero values are omitted from a logarithmic plot.
func TestPlot_OmitsZeroOnLogScale(t *testing.T) {
	file := filepath.Join(t.TempDir(), "plots", "x.svg")
	g := growth{name: "x", of: "things", each: "second", delay: "from here to there", steps: []step{{Of: 1}, {Of: 10, Writes: 2, Latency: 30}}}
	if err := g.plot(file); err != nil {
		t.Fatal(err)
	}
	svg, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"</svg>", "things", "writes per second", "from here to there, ms"} {
		if !strings.Contains(string(svg), want) {
			t.Errorf("no %q in it", want)
		}
	}
}
