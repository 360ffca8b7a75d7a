package simulation

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestWaitersForAMissingLockAreCountedUntilTheyLeave(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "ledger")
		registry := prometheus.NewRegistry()
		registry.MustRegister(w.local.replicas[0].engine.Metrics)
		w.local.submit(request{kind: kind, locks: "ledgr", timeout: 30})
		for _, want := range []float64{1, 0} {
			w.runFor(20 * time.Second)
			var got float64
			for _, family := range must(registry.Gather()) {
				if family.GetName() == "distlock_missing_lock_waiters" {
					got = family.GetMetric()[0].GetGauge().GetValue()
				}
			}
			if got != want {
				w.failf("the metric is %v, want %v", got, want)
			}
		}
	})
}
