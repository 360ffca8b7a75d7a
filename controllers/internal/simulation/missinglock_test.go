package simulation

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// Waiters for a missing lock are counted until they leave.
func TestMissingLock_WaitersCounted(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "ledger")
		registry := prometheus.NewRegistry()
		registry.MustRegister(w.local.replicas[0].options.Metrics)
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

// A replica that saw a lock missing does not report its claim as lost.
func TestMissingLock_ClaimNotReportedLost(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{})
		leader, reads := w.local.replicas[0], 0
		w.extraDelay = func(c *connection, written client.Object) time.Duration {
			if c.process != leader.process || written != nil {
				return 0
			}
			reads++
			if reads != 2 { // the first has found no lock
				return 0
			}
			w.local.createLock("a", spec{})
			return 2 * time.Second
		}
		holder := w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		if w.runUntil(5*time.Second, func() bool {
			return lockclaim.Reason(latest(w.local, holder.object.(*v1alpha1.LockClaim))) != v1alpha1.ReasonGranted
		}) {
			w.failf("%s was reported as lost while it held the lock", holder.name)
		}
	})
}

// A waiter for a missing lock in another namespace times out, however many others keep waiting for that lock.
func TestMissingLock_GuestTimesOutBehindOthers(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{})
		for range 5 {
			w.local.queue(request{kind: job, locks: "a", guest: true})
		}
		last := w.local.submit(request{kind: job, locks: "a", guest: true, timeout: 5})
		w.within(30*time.Second, "the Job times out", func() bool { return last.outcome == v1alpha1.ReasonWaitTimeout })
	})
}
