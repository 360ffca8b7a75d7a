package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

// tables returns the tables for which there are results.
func (r *results) tables() []table {
	all := []table{
		r.queuesTable(), r.locksTable("compared", ""), r.locksTable("fsync", fsyncPrefix), r.operationsTable(), r.gateTable(),
		r.largeTable(), r.namespacesTable(), r.scaleTable(), r.boundsTable(), r.seriesTable(),
	}
	return slices.DeleteFunc(all, func(t table) bool { return len(t.rows) == 0 })
}

// queuesTable compares the ways to run Jobs one at a time. The docs include it only if it has Kueue's rows.
func (r *results) queuesTable() table {
	t := table{name: "kueue", head: []string{"Queue", "Waiting Jobs", "Handover, ms", "API server CPU per Job, ms", "Relative CPU", "Peak memory, MiB"}}
	if math.IsNaN(r.relativeCPU(queueLengths[0], strictFIFO.suffix)) {
		t.name = "queued"
	}
	for _, waiting := range queueLengths {
		for _, p := range []*product{bare, current, strictFIFO, bestEffortFIFO} {
			cell := func(figure string) string { return number(r.median(queuedSeries(waiting)+figure+p.suffix), 0) }
			relative := number(r.relativeCPU(waiting, p.suffix), 2)
			if p == bare {
				t.add(p.label, "", "", cell("-cpu"), relative, "")
			} else if relative != "" {
				t.add(p.label, strconv.Itoa(waiting), cell("-from-complete"), cell("-cpu"), relative, cell("-memory"))
			}
		}
	}
	return t
}

// relativeCPU divides the API server's CPU time for a Job in a product's queue by that for a Job without a queue.
func (r *results) relativeCPU(waiting int, suffix string) float64 {
	name := queuedSeries(waiting) + "-cpu"
	return r.ratio(name+suffix, name+bare.suffix)
}

// locksTable compares DistLock with other locks, from the series that have the prefix.
func (r *results) locksTable(name, prefix string) table {
	t := table{name: name, head: []string{"Lock", "Uncontended, ms", "Handover, ms", "Empty sections/s", "1 ms sections/s", "Longest wait, s"}}
	for _, row := range []struct{ label, name string }{
		{"One Lease update", "reference"},
		{current.label, "lock"},
		{baseline.label, "lock" + baseline.suffix},
		{"Lease, polled every " + leasePolling.String(), "lease"},
		{"client-go leader election", "election"},
		{"etcd concurrency.Mutex", "etcd"},
		{"Redis with redsync", "redis"},
		{"ZooKeeper with go-zookeeper", "zookeeper"},
		{fmt.Sprintf("DistLock, batched by LocalTurns(%s)", localTurns), "turns"},
	} {
		of := func(figure string) float64 { return r.median(prefix + figure + "-" + row.name) }
		t.add(row.label, number(of("alone"), 1), number(of("handover"), 1), number(of("hot-0s"), 0), number(of("hot-1ms"), 0), number(of("longest-1ms")/1000, 1))
	}
	return t
}

// operationsTable has the latencies that have no equivalent in other locks.
func (r *results) operationsTable() table {
	t := table{name: "operations", head: []string{"Operation", "Median, ms", "Version " + baselineVersion + ", ms"}}
	for _, row := range []struct{ label, name string }{
		{"Acquire a free lock", "acquire"},
		{"Release without waiters", "release"},
		{fmt.Sprintf("Handover write, %d contenders", crowd), "crowded-release"},
		{"Acquire and release an existing key", "key-existing"},
		{"Acquire and release a new key", "key-new"},
		{"Start a Job on a free lock", "job-start"},
		{"Job handover, from the end of the last pod", "job-from-pod"},
		{"Job handover, from the Complete condition", "job-from-complete"},
		{"Acquire and release through the agent, over a Unix socket", "alone-agent-unix"},
		{"Acquire and release through the agent, over 127.0.0.1", "alone-agent-tcp"},
	} {
		t.add(row.label, number(r.median(row.name), 1), number(r.median(row.name+baseline.suffix), 1))
	}
	return t
}

// gateTable has the API server's CPU time that the policies add.
func (r *results) gateTable() table {
	t := table{name: "gate", head: []string{"Object", "Without policies, ms", "Added, ms", "Added out of scope, ms", "Added by " + baselineVersion + ", ms"}}
	for _, w := range gateWorkloads {
		without := r.median("gate-" + w.name + bare.suffix)
		added := func(p *product) string {
			percent := r.addedPercent(w.name, p.suffix)
			if math.IsNaN(percent) {
				return ""
			}
			return fmt.Sprintf("%.1f (%.0f%%)", without*percent/100, percent)
		}
		t.add(w.label, number(without, 1), added(current), added(outOfScope), added(baseline))
	}
	return t
}

// addedPercent returns how much a product's policies add to the API server's CPU time for a workload.
func (r *results) addedPercent(workload, suffix string) float64 {
	return 100 * (r.ratio("gate-"+workload+suffix, "gate-"+workload+bare.suffix) - 1)
}

func (r *results) largeTable() table {
	return measureTable("large", []measure{
		{fmt.Sprintf("Peak memory with %d unrelated CronJobs of %d kB", largeCronJobs, 2*largeValue/1000), r.median("large-memory"), "MiB"},
		{fmt.Sprintf("API server CPU time for an unrelated Job with %d annotations", manyAnnotations), r.median("annotations-cpu"), "ms"},
		{"The same, relative to a cluster without DistLock", r.ratio("annotations-cpu", "annotations-cpu-bare"), "times"},
	})
}

func (r *results) namespacesTable() table {
	return measureTable("namespaces", []measure{
		{fmt.Sprintf("Peak memory while %d waiting Jobs in %d namespaces arrive", tenants*waitingPerTenant, tenants), r.median("namespaces-memory"), "MiB"},
		{"Peak memory after a restart with them", r.median("namespaces-restart-memory"), "MiB"},
		{"Job handover with them, from the Complete condition", r.median("namespaces-from-complete"), "ms"},
		{fmt.Sprintf("The same, relative to %d waiting Jobs", initialWaiters), r.ratio("namespaces-from-complete", "one-namespace-from-complete"), "times"},
	})
}

// scaleTable has the figures of "Scale and failover" in the docs, where they are summarized manually.
func (r *results) scaleTable() table {
	growth := func(name, from string, objects float64) float64 {
		return (r.median(name) - r.median(from)) * 1024 / objects
	}
	all := []measure{
		{fmt.Sprintf("waiting: writes per handover with %d Jobs", manyWaiting), r.median("waiting-many-writes"), "writes"},
		{"waiting: peak memory", r.median("waiting-memory"), "MiB"},
		{"size: peak memory", max(r.median("size-memory"), r.median("size-restart-memory")), "MiB"},
		{"size: peak memory with unrelated Jobs and pods", max(r.median("unrelated-memory"), r.median("unrelated-restart-memory")), "MiB"},
		{"scale: peak memory", max(r.median("scale-jobs-memory"), r.median("scale-restart-memory")), "MiB"},
		{"scale: memory per lock", growth("scale-locks-memory", "scale-empty-memory", scaleLocks), "KiB"},
		{"scale: memory per Job", growth("scale-restart-memory", "scale-locks-memory", scaleJobs), "KiB"},
		{"scale: from the start to the first grant", r.median("scale-restart-grant") / 1000, "s"},
		{"scale: writes in an idle minute", r.median("scale-idle-writes"), "writes"},
		{fmt.Sprintf("holders: renewing %d holds", fewHeld), r.median("holders-writes"), "writes/s"},
		{fmt.Sprintf("sessions: renewing %d holds", manyHeld), r.median("sessions-writes"), "writes/s"},
		{"sessions: from a crash until the locks are free", r.median("sessions-free") / 1000, "s"},
		{"quorum: latency relative to one cluster", r.ratio("quorum", "one-cluster"), "times"},
		{"kills: Job handover while the leader is killed", r.median("kills-from-complete") / 1000, "s"},
		{"keys: peak memory", r.median("keys-memory"), "MiB"},
		{"keys: remaining locks", r.median("keys-left"), "locks"},
		{"keys: most metric series in one scrape", r.median("keys-series"), "series"},
	}
	for _, n := range waiterCounts {
		all = append(all, measure{fmt.Sprintf("waiters: writes per handover with %d waiting", n), r.median(fmt.Sprintf("waiters-%d-writes", n)), "writes"})
	}
	for _, n := range heldCounts {
		all = append(all, measure{fmt.Sprintf("locks: acquire and release with %d others held", n), r.median(fmt.Sprint("locks-", n)), "ms"})
	}
	return measureTable("scale", all)
}

// seriesTable shows every series, and how reliable its median is.
func (r *results) seriesTable() table {
	t := table{name: "series", head: []string{"Series", "Samples", "Median", "95% confidence"}}
	for _, name := range slices.Sorted(maps.Keys(r.series)) {
		summary := r.summary(name)
		t.add(name, strconv.Itoa(len(r.series[name])), number(summary.Center, 2), "± "+summary.PctRangeString())
	}
	return t
}
