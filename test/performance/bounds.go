package main

import (
	"fmt"
)

// bound is a limit for a set of figures. Durations are compared as multiples of a Lease update.
type bound struct {
	label  string
	most   float64
	least  float64
	within []string // names of the figures
}

// tolerance is the tolerated ratio, which allows for the variation between runs.
const tolerance = 1.1

var bounds = []bound{
	{"goal: API server CPU time of a gated Job to one without a lock, with 1, 100 and 1000 waiting", 1.2, 0, []string{"queued-cpu-1", "queued-cpu-100", "queued-cpu-1000"}},
	{"goal: CPU time that admission adds to unrelated Jobs and pods, %", 5, 0, []string{"gate-percent-other-job", "gate-percent-other-pod"}},
	{"goal: the same outside the scope, %", 2, 0, []string{"gate-percent-other-job-out-of-scope", "gate-percent-other-pod-out-of-scope"}},
	{"unrelated Job with 30000 annotations, to a cluster without DistLock", 2, 0, []string{"many-annotations-to-bare"}},
	{"controller's peak memory with 400 large, unrelated CronJobs, MiB", 150, 0, []string{"large-cronjobs-memory"}},
	{"controller's peak memory with 50000 waiting Jobs, MiB: as they come, after a start", 512, 0, []string{"namespaces-memory", "namespaces-memory-restart"}},
	{"next Job with 50000 waiting to 100", 2, 0, []string{"namespaces-handover-to-few"}},
	{"acquire and release, to the baseline", tolerance, 0, []string{"acquire-to-baseline", "release-to-baseline"}},
	{"handover and its write, to the baseline", tolerance, 0, []string{"handover-lock-to-baseline", "write-to-baseline"}},
	{"Job start, handover from Complete, to the baseline", tolerance, 0, []string{"free-lock-to-baseline", "next-from-complete-to-baseline"}},
	{"first use of a key, to the baseline", tolerance, 0, []string{"key-first-to-baseline"}},
	{"first use of a key, to an existing key", 3, 0, []string{"key-first-to-existing"}},
	{"hot and drain rates, to the baseline", 0, 0.9, []string{"hot-lock-to-baseline", "drain-100-to-baseline"}},
	{"1000 drained to 100", 0, 0.9, []string{"drain-many-to-few"}},
	{"controller's peak memory with keys used once each, MiB", 200, 0, []string{"keys-peak-memory"}},
	{"connections of a process that holds 100 locks and waits for 100", 2, 0, []string{"many-connections"}},
	{"next Job with 5000 waiting to 50, from Complete and from the pod", 1.5, 0, []string{"next-from-complete-many-to-few", "next-from-pod-many-to-few"}},
	{
		"controller's peak memory with 1000 locks and 5000 Jobs, MiB: as they come, after a start; with 20000 others", 100, 0,
		[]string{"peak-memory-own", "peak-memory-own-restart", "peak-memory-foreign", "peak-memory-foreign-restart"},
	},
	{"writes in an idle minute, small and large cluster", 0, 0, []string{"idle-writes-small", "idle-writes-large"}},
}

// bounded returns a table of the bounds and whether each was met.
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
