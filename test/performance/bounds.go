package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// tolerance is the tolerated ratio to the baseline, which allows for the variation between runs.
const tolerance = 1.1

// bound is a limit for a set of figures.
type bound struct {
	label   string
	limit   limit
	figures []float64
}

// limit is an upper or lower limit, which a figure may equal.
type limit struct {
	text   string
	allows func(float64) bool
}

func atMost(most float64) limit {
	return limit{fmt.Sprint("at most ", most), func(v float64) bool { return v <= most }}
}

func atLeast(least float64) limit {
	return limit{fmt.Sprint("at least ", least), func(v float64) bool { return v >= least }}
}

// bounds returns the goals and the regression bounds.
func (r *results) bounds() []bound {
	medians := func(names ...string) (all []float64) {
		for _, name := range names {
			all = append(all, r.median(name))
		}
		return all
	}
	return []bound{
		{
			"goal: API server CPU time of a gated Job to one without a lock, with 1, 100 and 1000 waiting", atMost(1.2),
			[]float64{r.relativeCPU(1, ""), r.relativeCPU(100, ""), r.relativeCPU(1000, "")},
		},
		{"goal: CPU time that admission adds to unrelated Jobs and pods, %", atMost(5), []float64{r.addedPercent("other-job", ""), r.addedPercent("other-pod", "")}},
		{"goal: the same outside the scope, %", atMost(2), []float64{r.addedPercent("other-job", outOfScope.suffix), r.addedPercent("other-pod", outOfScope.suffix)}},
		{"unrelated Job with 30000 annotations, to a cluster without DistLock", atMost(2), []float64{r.ratio("annotations-cpu", "annotations-cpu-bare")}},
		{"controller's peak memory with 400 large, unrelated CronJobs, MiB", atMost(150), medians("large-memory")},
		{"controller's peak memory with 50000 waiting Jobs, MiB: as they come, after a start", atMost(512), medians("namespaces-memory", "namespaces-restart-memory")},
		{"next Job with 50000 waiting to 100", atMost(2), []float64{r.ratio("namespaces-from-complete", "one-namespace-from-complete")}},
		{"acquire and release, to the baseline", atMost(tolerance), []float64{r.toBaseline("acquire"), r.toBaseline("release")}},
		{
			"handover and its write, to the baseline", atMost(tolerance),
			[]float64{r.inUpdatesToBaseline("handover-lock", "handover-lock"), r.inUpdatesToBaseline("crowded-release", "crowded")},
		},
		{
			"Job start, handover from Complete, to the baseline", atMost(tolerance),
			[]float64{r.inUpdatesToBaseline("job-start", "job"), r.inUpdatesToBaseline("job-from-complete", "job")},
		},
		{"first use of a key, to the baseline", atMost(tolerance), []float64{r.inUpdatesToBaseline("key-new", "key")}},
		{"first use of a key, to an existing key", atMost(3), []float64{r.ratio("key-new", "key-existing")}},
		{"hot and drain rates, to the baseline", atLeast(0.9), []float64{r.toBaseline("hot-0s-lock"), r.toBaseline("drain-100")}},
		{"1000 drained to 100", atLeast(0.9), []float64{r.ratio("drain-1000", "drain-100")}},
		{"controller's peak memory with keys used once each, MiB", atMost(200), medians("keys-memory")},
		{"connections of a process that holds 100 locks and waits for 100", atMost(2), medians("many-connections")},
		{
			"next Job with 5000 waiting to 50, from Complete and from the pod", atMost(1.5),
			[]float64{r.ratio("waiting-many-from-complete", "waiting-few-from-complete"), r.ratio("waiting-many-from-pod", "waiting-few-from-pod")},
		},
		{
			"controller's peak memory with 1000 locks and 5000 Jobs, MiB: as they come, after a start; with 20000 others", atMost(100),
			medians("size-memory", "size-restart-memory", "unrelated-memory", "unrelated-restart-memory"),
		},
		{"writes in an idle minute, small and large cluster", atMost(0), medians("small-idle-writes", "size-idle-writes")},
	}
}

// toBaseline divides a series' median by the baseline's.
func (r *results) toBaseline(name string) float64 { return r.ratio(name, name+baseline.suffix) }

// inUpdatesToBaseline is toBaseline for a duration in multiples of the Lease updates that were sampled with it, as
// REFERENCE-reference. That cancels differences between the two control planes and their load.
func (r *results) inUpdatesToBaseline(name, reference string) float64 {
	return r.toBaseline(name) / r.toBaseline(reference+"-reference")
}

// boundsTable shows every bound, and whether it was kept. A dash stands for a figure without samples.
func (r *results) boundsTable() table {
	t := table{name: "bounds", head: []string{"Bound", "Measured", "Limit", "Result"}}
	for _, b := range r.bounds() {
		var figures []string
		for _, v := range b.figures {
			figures = append(figures, cmp.Or(number(v, 2), "-"))
		}
		t.add(b.label, strings.Join(figures, " / "), b.limit.text, b.result())
	}
	return t
}

// result reports whether the bound was kept. That requires all of its figures.
func (b bound) result() string {
	measured := slices.DeleteFunc(slices.Clone(b.figures), math.IsNaN)
	switch {
	case slices.ContainsFunc(measured, func(v float64) bool { return !b.limit.allows(v) }):
		return "**not kept**"
	case len(measured) == 0:
		return "not measured"
	case len(measured) < len(b.figures):
		return "partly measured"
	}
	return "kept"
}
