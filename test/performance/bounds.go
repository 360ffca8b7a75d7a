package main

import (
	"fmt"
)

// bound is a limit for some figures. Durations are compared as ratios to their floor.
type bound struct {
	label  string
	most   float64
	least  float64
	within []string // names of the figures
}

var bounds = []bound{
	{"Acquire and Release, to a status update", 1.15, 0, []string{"acquire", "release"}},
	{"first use of a key, to an existing key", 3, 0, []string{"key-first-to-existing"}},
	{"controller's peak memory with keys used once each, MiB", 200, 0, []string{"keys-peak-memory"}},
	{"handover with 10 waiting, to an update and its event", 1.4, 0, []string{"handover-lock"}},
	{"100 drained, of bare updates", 0, 0.4, []string{"drain-100"}},
	{"1000 drained to 100", 0, 0.9, []string{"drain-many-to-few"}},
	{"connections of a process that holds 100 locks and waits for 100", 2, 0, []string{"many-connections"}},
	{"Job on a free lock, to an update and its event", 4, 0, []string{"free-lock"}},
	{"next Job from Complete", 3.5, 0, []string{"next-from-complete"}},
	{"next Job from the end of the last pod", 4.5, 0, []string{"next-from-pod"}},
	{"next Job with 5000 waiting to 50, from Complete and from the pod", 1.5, 0, []string{"next-from-complete-many-to-few", "next-from-pod-many-to-few"}},
	{
		"controller's peak memory with 1000 locks and 5000 Jobs, MiB: as they come, after a start; with 20000 others", 100, 0,
		[]string{"peak-memory-own", "peak-memory-own-restart", "peak-memory-foreign", "peak-memory-foreign-restart"},
	},
	{"writes in an idle minute, small and large cluster", 0, 0, []string{"idle-writes-small", "idle-writes-large"}},
}

// bounded returns a table that says whether each bound was kept.
func (r report) bounded() table {
	measured := r.values()
	t := table{name: "bounds", head: []string{"", "measured", "bound", ""}}
	for _, b := range bounds {
		if row, ok := b.row(measured); ok {
			t.rows = append(t.rows, row)
		}
	}
	return t
}

// row returns the row of a bound; ok is false if nothing was measured.
func (b bound) row(measured map[string]float64) (row []string, ok bool) {
	all, kept := "", "kept"
	for _, name := range b.within {
		v, there := measured[name]
		if !there {
			continue
		}
		if all != "" {
			all += " / "
		}
		if all += number(v); b.least > 0 && v < b.least || b.least == 0 && v > b.most {
			kept = "**not kept**"
		}
	}
	limit := fmt.Sprint("at most ", b.most)
	if b.least > 0 {
		limit = fmt.Sprint("at least ", b.least)
	}
	return []string{b.label, all, limit, kept}, all != ""
}
