package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// comparison has the results of the versions and the peers with one fsync setting.
type comparison struct {
	uncontendedClient, handovers []figure
	hot                          []hot
}

// cell formats the median latency in milliseconds.
func (f figure) cell() string { return fmt.Sprintf("%.1f", ms(f.Median)) }

func cellOf(figures []figure, name string) string {
	if i := slices.IndexFunc(figures, func(f figure) bool { return f.Name == name }); i >= 0 {
		return figures[i].cell()
	}
	return ""
}

// table returns a row for each lock that any phase has measured.
func (c comparison) table(name string) table {
	t := table{name: name, head: []string{"Lock", "Uncontended, ms", "Handover, ms", "Empty sections/s", "1 ms sections/s", "Longest wait, s"}}
	row := func(label string) []string {
		i := slices.IndexFunc(t.rows, func(r []string) bool { return r[0] == label })
		if i < 0 {
			i, t.rows = len(t.rows), append(t.rows, []string{label, "", "", "", "", ""})
		}
		return t.rows[i]
	}
	for _, f := range slices.Concat(c.uncontendedClient, c.handovers) {
		if strings.HasPrefix(f.Name, "alone-") {
			row(f.Label)[1] = f.cell()
		} else if strings.HasPrefix(f.Name, "handover-") {
			row(f.Label)[2] = f.cell()
		}
	}
	for _, h := range c.hot {
		if r, rate := row(h.Label), fmt.Sprintf("%.0f", h.Rate); h.Section == 0 {
			r[3] = rate
		} else {
			r[4], r[5] = rate, fmt.Sprintf("%.1f", h.Longest/1000)
		}
	}
	return t
}

// operations returns the latencies that have no equivalent in the peers.
func (r report) operations() table {
	t := table{name: "operations", head: []string{"Operation", "Median, ms", "Version " + baselineVersion + ", ms"}}
	all := r.latencies()
	for _, name := range []string{"acquire", "release", "write", "key-existing", "key-first", "free-lock", "next-from-pod", "next-from-complete", "agent-socket", "agent-port"} {
		if i := slices.IndexFunc(all, func(f figure) bool { return f.Name == name }); i >= 0 {
			t.rows = append(t.rows, []string{all[i].Label, all[i].cell(), cellOf(all, name+baselineSuffix)})
		}
	}
	return t
}

// admission returns the CPU time that the policies add.
func (r report) admission() table {
	t := table{name: "gate", head: []string{"Object", "Without policies, ms", "Added, ms", "Added out of scope, ms", "Added by " + baselineVersion + ", ms"}}
	values := r.values()
	added := func(name string) string {
		if v, ok := values["gate-"+name]; ok {
			return fmt.Sprintf("%.1f (%.0f%%)", v, values["gate-percent-"+name])
		}
		return ""
	}
	for _, w := range gateWorkloads {
		if bare, ok := values["gate-"+w.name+"-bare"]; ok {
			t.rows = append(t.rows, []string{w.label, fmt.Sprintf("%.1f", bare), added(w.name), added(w.name + "-out-of-scope"), added(w.name + baselineSuffix)})
		}
	}
	return t
}

// latencies returns all latencies that were measured without fsync.
func (r report) latencies() []figure {
	return slices.Concat(r.uncontendedClient, r.handovers, r.newKey, r.figures)
}

// values returns the results by name, with latencies in Lease updates. NAME-to-baseline is the ratio
// of a result to the baseline's.
func (r report) values() map[string]float64 {
	values := map[string]float64{}
	for _, f := range r.latencies() {
		values[f.Name] = f.Ratio
	}
	for _, m := range slices.Concat(r.measures, r.keys, r.gate, r.large, r.namespaces) {
		values[m.Name] = m.Value
	}
	for _, h := range r.hot {
		if h.Section == 0 {
			values[h.Name] = h.Rate
		}
	}
	for name, value := range maps.Clone(values) {
		if before, ok := values[name+baselineSuffix]; ok {
			values[name+"-to-baseline"] = value / before
		}
	}
	if existing, ok := values["key-existing"]; ok {
		values["key-first-to-existing"] = values["key-first"] / existing
	}
	return values
}
