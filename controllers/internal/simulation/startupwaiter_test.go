package simulation

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// With more starting pods than optional watches, a deleted next waiter still leaves the queue, and a hold still ends when
// its pod is Ready.
func TestStartup_BeyondOptionalWatches(t *testing.T) {
	simulate(t, 0, func(w *world) {
		const optional = 128
		w.singleReplica = true
		w.withLocks(spec{Capacity: new(int32(optional / 4))}, "p0", "p1", "p2", "p3")
		for i := range optional {
			r := startup(fmt.Sprint("other-", i), time.Hour)
			r.locks = fmt.Sprint("p", i%4)
			w.local.submit(r)
		}
		w.local.createLock("a", spec{})
		w.runFor(10 * time.Second)
		w.local.start(startup("holder", 10*time.Second))
		deleted := w.local.queue(startup("deleted", time.Second))
		last := w.local.queue(startup("last", time.Second))
		deleted.starting.remove(time.Minute, true)
		w.within(15*time.Second, "the last pod starts", last.started)
	})
}

// A failed pod does not yield to a pod that cannot start. The pods of its own revision would then start concurrently.
func TestStartupYield_NotToPodThatCannotStart(t *testing.T) {
	for name, disable := range map[string]func(*startingPod){
		"interrupted": func(p *startingPod) {
			p.kill()
			p.signal()
		},
		"terminated":  (*startingPod).terminate,
		"terminating": func(p *startingPod) { p.delete("user") },
		"replaced": func(p *startingPod) {
			p.edit("user", func(stored *corev1.Pod) { stored.UID = "replacement" })
		},
		"namespace removed": func(p *startingPod) {
			p.cluster.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				protocol.Limits.StoredQueue = 1 // so no watch removes the last waiter
				w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
				podOf := func(replicaSet string) request {
					r := w.replicaOf(replicaSet)
					r.guest = name == "namespace removed"
					return r
				}
				holder := w.local.start(podOf("shop-bad"))
				w.local.queue(podOf("shop-bad"))
				disable(w.local.queue(podOf("shop-good")).starting)
				holder.starting.crashLoop()
				w.runFor(10 * time.Second)
				w.within(0, "the failed pod keeps its claim", func() bool { return holder.starting.claim() != nil })
			})
		})
	}
}

// The pods of a revision are no longer passed over once it has recovered, or once it has had no pod left.
func TestStartupYield_FailureIsForgotten(t *testing.T) {
	t.Run("recovered", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(w.replicaOf("shop-new"))
			w.local.queue(w.replicaOf("shop-new"))
			same := w.local.queue(w.replicaOf("shop-new"))
			holder.starting.crashLoop()
			w.runFor(time.Second)
			holder.starting.report("run00001", true)
			w.runFor(time.Second)
			w.expectStartBeforeOtherRevision(same)
		})
	})
	t.Run("no pod left", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(w.replicaOf("shop-new"))
			holder.starting.crashLoop()
			w.runFor(time.Second)
			holder.starting.remove(time.Second, false)
			w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
			w.runFor(time.Second)
			w.expectStartBeforeOtherRevision(w.local.queue(w.replicaOf("shop-new")))
		})
	})
}

// expectStartBeforeOtherRevision queues a pod of the revision shop-old, and fails if that overtakes a waiter.
func (w *world) expectStartBeforeOtherRevision(waiter *request) {
	other := w.local.queue(w.replicaOf("shop-old"))
	w.within(3*time.Minute, "the later pod starts", other.started)
	w.within(0, "the earlier pod has started", waiter.started)
}

// A failed revision stays behind the good one, however often an application renews its hold in between.
func TestStartupYield_OutlastsRenewals(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(w.replicaOf("shop-bad"))
		bad := w.local.queue(w.replicaOf("shop-bad"))
		w.local.queue(request{kind: program, locks: "a", duration: 3 * time.Minute})
		good := w.local.queue(w.replicaOf("shop-good"))
		holder.starting.crashLoop()
		w.within(5*time.Minute, "the good pod starts", good.started)
		w.within(0, "the bad pod is still waiting", func() bool { return !bad.started() })
	})
}
