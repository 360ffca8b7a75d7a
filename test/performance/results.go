package main

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"golang.org/x/perf/benchmath"
)

// cell names a figure by its place in the documentation's tables.
type cell struct{ row, column string }

// results holds the samples of each figure.
type results struct {
	kubernetes string     // the API server's version
	mu         sync.Mutex // guards record
	cells      []cell     // in the order of their first samples
	series     map[cell][]float64
}

// record adds a sample.
func (r *results) record(row, column string, sample float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := cell{row, column}
	if !slices.Contains(r.cells, c) {
		r.cells = append(r.cells, c)
	}
	r.series[c] = append(r.series[c], sample)
}

// print prints the median of each figure with its 95% confidence interval, as benchstat computes them.
func (r *results) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintf(w, "%d CPUs, %s/%s, %s, Kubernetes %s; -n %d -slow-writes=%t\n", runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version(), r.kubernetes, *samples, *slowWrites)
	for _, c := range r.cells {
		summary := benchmath.AssumeNothing.Summary(benchmath.NewSample(r.series[c], &benchmath.DefaultThresholds), 0.95)
		_, _ = fmt.Fprintf(w, "%s\t%s\t%.2f\t± %s\tn=%d\n", c.row, c.column, summary.Center, summary.PctRangeString(), len(r.series[c]))
	}
	return w.Flush()
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
