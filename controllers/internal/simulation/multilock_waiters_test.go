package simulation

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A script that loses one of its holds keeps the other locks until it has stopped.
func TestMultiLock_ScriptLosesOneHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		script := w.local.start(request{kind: claim, locks: "a,b", duration: time.Minute})
		next := w.local.queue(request{kind: claim, locks: "b"})
		script.runs[0].lostLock = true
		w.local.removeHolds("a")
		w.staysWaiting(50*time.Second, next)
		w.within(0, "the script is told to stop", func() bool {
			return lockclaim.IsLost(latest(w.local, script.object.(*v1alpha1.LockClaim)))
		})
	})
}

// An application that loses a partial hold keeps its claim, and with it its queue position.
func TestMultiLock_ApplicationLosesPartialHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "b", duration: time.Minute})
		both := w.local.submit(request{kind: program, locks: "a,b", ahead: 600})
		w.runFor(10 * time.Second)
		collector := w.local.lock("a").Status.Holders[0].Owner
		w.local.revoke("a")
		w.within(time.Minute, "the application starts", both.started)
		w.within(0, "it uses its first claim", func() bool { return w.local.lock("a").Status.LastGranted == collector })
	})
}

// The locks of a waiting claim do not keep overwriting each other's reason for waiting.
func TestMultiLock_ReasonOfClaimSettles(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]func(*cluster){
		"missing lock": func(c *cluster) { c.deleteLock("b") },
		"two pauses": func(c *cluster) {
			c.pauseLock("a", 0)
			c.pauseLock("b", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.withLocks(spec{}, "a", "b")
				w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
				block(w.local)
				w.runFor(time.Second)
				w.local.queue(request{kind: claim, locks: "a,b"})
				before := w.writes
				w.runFor(30 * time.Second)
				w.within(0, "nothing is written", func() bool { return w.writes == before })
			})
		})
	}
}

// A waiting claim names the first of its locks that becomes a parent. A second parent does not overwrite that.
func TestMultiLock_ClaimNamesOneOfTwoParents(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b", "c")
		w.local.start(request{kind: claim, locks: "c", duration: time.Hour})
		all := w.local.storeClaim(bareClaim("all", "a,b,c"))
		w.runFor(time.Second)
		for _, parent := range []string{"a", "b"} {
			w.local.editSpec(parent, func(s *spec) { s.PerKey = true })
			w.runFor(time.Minute)
			w.within(0, "the claim names a", func() bool {
				return strings.Contains(lockclaim.Condition(latest(w.local, all)).Message, "; a: ")
			})
		}
	})
}

// A claim that has given up is not granted by a replica whose cache still shows it as waiting.
func TestMultiLock_GaveUpBehindStalledWatch(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
		both := w.local.storeClaim(bareClaim("both", "a,b"))
		w.runFor(time.Second)
		w.local.delayWatch("LockClaim", 10*time.Minute)
		w.local.changeClaimStatus(both, func(c *v1alpha1.LockClaim) {
			lockclaim.SetCondition(c, metav1.ConditionFalse, v1alpha1.ReasonWaitTimeout, "gave up")
		})
		w.runFor(30 * time.Second)
		w.local.start(request{kind: job, locks: "b"})
	})
}

// A replica that knows a request only from its partial hold cannot see the earlier waiters either, and must not overtake
// them.
func TestMultiLock_PartialHoldBehindStalledWatch(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.delayWatch("LockClaim", 20*time.Second)
		first := w.local.queue(request{kind: claim, locks: "b"})
		both := w.local.submit(request{kind: claim, locks: "a,b"})
		w.local.storeHoldOf("a", both.object.(*v1alpha1.LockClaim))
		w.within(time.Minute, "the multi-lock request starts", both.started)
		w.within(0, "the earlier waiter has run", first.started)
	})
}

// An earlier waiter from a namespace that a lock does not allow keeps no multi-lock request waiting.
func TestMultiLock_PassesDisallowedWaiter(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.queue(request{kind: claim, locks: "b", guest: true, timeout: 60})
		w.local.start(request{kind: claim, locks: "a,b"})
	})
}

// A request keeps its partial hold while another of its locks cannot be read.
func TestMultiLock_OtherLockIsUnreadable(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "b", duration: 20 * time.Second})
		both := w.local.queue(request{kind: claim, locks: "a,b", ahead: 600})
		later := w.local.queue(request{kind: claim, locks: "a"})
		restore := w.local.failLiveReads("b")
		w.staysWaiting(30*time.Second, later)
		restore()
		w.within(time.Minute, "the multi-lock request starts", both.started)
	})
}

// failLiveReads makes the replicas' uncached reads of the objects with one name fail, until restore is called.
func (c *cluster) failLiveReads(name string) (restore func()) {
	replicas := c.liveReplicas()
	for _, r := range replicas {
		r.options.Cluster.Live = failingReader{Client: r.options.Cluster.Live.(client.Client), name: name}
	}
	return func() {
		for _, r := range replicas {
			r.options.Cluster.Live = r.options.Cluster.Live.(failingReader).Client
		}
	}
}

// Neither blocked nor invalid requests hide a later one whose locks are all free, however many they are.
func TestMultiLock_FreeRequestBeyondLimit(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.setLimits(protocol.Limits{MultiLock: 2})
		w.withLocks(spec{}, "a", "b", "busy")
		w.local.start(request{kind: claim, locks: "busy", duration: time.Hour})
		w.local.start(request{kind: claim, locks: "b", duration: 20 * time.Second})
		for range w.limits.MultiLock {
			w.local.queue(request{kind: claim, locks: "a,b,busy"})
		}
		invalid := w.local.submit(request{kind: job, locks: "a,b"})
		invalid.editJob(func(j *batchv1.Job) { j.Annotations[v1alpha1.ModeAnnotation] = "unreadable" })
		w.runFor(2 * time.Second)
		w.within(20*time.Second, "the last waiter starts", w.local.submit(request{kind: claim, locks: "a,b"}).started)
	})
}

// Older requests that cannot collect their locks do not starve a later one, however many they are.
func TestMultiLock_CollectorBeyondLimit(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.setLimits(protocol.Limits{MultiLock: 2})
		w.withLocks(spec{}, "a", "b")
		for range w.limits.MultiLock {
			w.local.queue(request{kind: claim, locks: "a,b,missing", ahead: 600})
		}
		expectServedOnBusyLocks(w, claim)
	})
}

// A request that has waited long enough queues behind an older multi-lock holder, so later waiters do not overtake it.
func TestMultiLock_QueuesBehindOlderHolder(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: job, locks: "a,b", ahead: 1200, duration: 20 * time.Second})
		both := w.local.queue(request{kind: claim, locks: "a,b", ahead: 600})
		later := w.local.queue(request{kind: claim, locks: "a"})
		w.within(time.Minute, "the multi-lock request starts", both.started)
		w.within(0, "the later waiter is still waiting", func() bool { return !later.started() })
	})
}

// An older request that is still letting others pass does not keep one with a timeout from collecting its locks.
func TestMultiLock_ServedPastPatientRequest(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.local.createLock("pool", spec{Capacity: new(int32(1))})
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "pool", duration: time.Hour})
		w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
		w.local.queue(request{kind: claim, locks: "a,pool"})
		both := w.local.queue(request{kind: claim, locks: "a,b", timeout: 60})
		w.local.submit(request{kind: claim, locks: "a", duration: time.Hour})
		w.within(30*time.Second, "the waiter acquires both locks", both.started)
	})
}

// A request whose locks are free only in the caches does not hide a later one.
func TestMultiLock_PassesRequestBlockedBehindStalledWatch(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b", "c")
		w.local.delayWatch("DistLock", 10*time.Minute)
		w.local.acquireDirectly("client", 600)
		w.local.queue(request{kind: claim, locks: "a,b,c"})
		w.local.start(request{kind: claim, locks: "b,c"})
	})
}
