package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// report has the results of a run.
type report struct {
	n                     int
	machine               machine
	loadBefore, loadAfter string
	figures               []figure   // of the controller
	comparison                       // without fsync
	durable               comparison // with fsync
	newKey                []figure
	quorum                []figure // of locks over several clusters
	measures              []measure
	queued                table
	gate, keys            []measure
	large, namespaces     []measure
	growths               []growth
}

// measure is a single number that was measured.
type measure struct {
	Name  string
	Label string
	Value float64
	Unit  string
}

// facts returns the hardware and software on which the figures depend.
func (r report) facts() string {
	m := r.machine
	return fmt.Sprintf("%d CPUs (%s), %s, %s, Kubernetes %s; load average %s before and %s after; -n %d.",
		m.CPUs, m.CPU, m.OS, m.Go, m.Kubernetes, r.loadBefore, r.loadAfter, r.n)
}

// tables returns the tables for which the run has results.
func (r report) tables() []table {
	all := []table{r.queued, r.table("compared"), r.durable.table("fsync"), r.operations(), r.admission(), r.bounded(), quorumTable(r.quorum), r.percentiles()}
	for _, g := range r.growths {
		all = append(all, g.table())
	}
	all = append(all, measureTable("large", r.large), measureTable("namespaces", r.namespaces), measureTable("keys", r.keys), measureTable("measures", r.measures))
	return slices.DeleteFunc(all, func(t table) bool { return len(t.rows) == 0 })
}

func measureTable(name string, all []measure) table {
	t := table{name: name, head: []string{"Measure", "Value", "Unit"}}
	for _, m := range all {
		t.rows = append(t.rows, []string{m.Label, number(m.Value), m.Unit})
	}
	return t
}

func (r report) percentiles() table {
	t := table{name: "percentiles", head: []string{"", "n", "median ms", "p99 ms", "Lease updates"}}
	for _, f := range r.latencies() {
		t.rows = append(t.rows, append([]string{f.Name, strconv.Itoa(f.N)}, f.cells()...))
	}
	return t
}

func (f figure) cells() []string {
	return []string{number(ms(f.Median)), number(ms(f.P99)), number(f.Ratio)}
}

func number(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

// mib is a MiB in bytes.
const mib = 1 << 20

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
