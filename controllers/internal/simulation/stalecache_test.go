package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// stallRequests stops a replica's watches on Jobs and claims.
func (r *replica) stallRequests(d time.Duration) {
	r.informers["Job"].busyUntil = r.world.now + d
	r.informers["LockClaim"].busyUntil = r.world.now + d
}

// deleteUnseen deletes a request's Job or claim, and no replica gets the event.
func (r *request) deleteUnseen() {
	informers := r.cluster.informers
	r.cluster.informers = nil
	r.withdraw()
	r.cluster.informers = informers
}

// withdraw deletes a request's Job or claim. The process of a claim ends.
func (r *request) withdraw() {
	if r.kind == job {
		r.deleteJob(false)
		return
	}
	r.cluster.world.crash(r.process)
	for _, o := range r.cluster.list("LockClaim") {
		if strings.HasPrefix(o.GetName(), r.name) {
			must(r.cluster.delete("user", o))
		}
	}
}

// staysQuiet fails if anything is written in the next ten seconds.
func (w *world) staysQuiet() {
	before := w.writes
	w.runFor(10 * time.Second)
	if w.writes != before {
		w.failf("write loop: %d writes in ten seconds", w.writes-before)
	}
}

// expectFreeLock fails unless a try-lock succeeds, and no request has been granted a lock more often than the limit.
func (w *world) expectFreeLock(grantLimit int) {
	w.local.start(request{kind: claim, locks: "a", skip: true})
	if grants, what := w.local.mostGrants(); grants > grantLimit {
		w.failf("%d grants of %s, want at most %d", grants, what, grantLimit)
	}
}

// forEachReplica runs a scenario for each kind of request, with the index of the leader and that of the follower.
func forEachReplica(t *testing.T, script func(w *world, kind requestKind, replica int)) {
	t.Helper()
	for replica, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) { script(w, kind, replica) })
		})
	}
}

// A replica whose watch has missed the deletion of a waiter stops returning it to the queue, long before its turn.
func TestStaleCache_DeletedWaiterLeavesQueue(t *testing.T) {
	t.Parallel()
	forEachReplica(t, func(w *world, kind requestKind, stale int) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		waiter := w.local.queue(request{kind: kind, locks: "a"})
		w.local.replicas[stale].stallRequests(10 * time.Minute)
		waiter.withdraw()
		w.runFor(3 * time.Second)
		w.staysQuiet()
		w.within(time.Minute, "the holder ends", holder.ended)
		w.runFor(3 * time.Second)
		w.expectFreeLock(1)
	})
}

// A waiter runs and ends, and one replica's watch shows none of it.
func TestStaleCache_FinishedWaiterLeavesQueue(t *testing.T) {
	t.Parallel()
	forEachReplica(t, func(w *world, kind requestKind, stale int) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
		waiter := w.local.queue(request{kind: kind, locks: "a"})
		w.local.replicas[stale].stallRequests(10 * time.Minute)
		w.within(time.Minute, "the waiter ends", waiter.ended)
		w.runFor(3 * time.Second)
		w.staysQuiet()
		w.expectFreeLock(2)
	})
}

// Every replica has lost the deletion of a waiter. Each of them grants it the lock at most once.
func TestStaleCache_LostDeletionOfWaiter(t *testing.T) {
	t.Parallel()
	blocksFor := map[requestKind]time.Duration{claim: 0, program: 20 * time.Second, job: time.Minute}
	for _, locks := range []string{"a", "a,b"} {
		t.Run(locks, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.withLocks(spec{}, "a", "b")
				holder := w.local.start(request{kind: claim, locks: "a", duration: 320 * time.Second})
				waiter := w.local.submit(request{kind: kind, locks: locks})
				w.runFor(315 * time.Second) // a multi-lock request has begun to collect its locks
				waiter.deleteUnseen()
				w.within(time.Minute, "the holder ends", holder.ended)
				w.runFor(blocksFor[kind] + 5*time.Second)
				w.staysQuiet()
				w.expectFreeLock(2)
			})
		})
	}
}

// Nothing contradicts the cache if every replica has lost the deletion of a holder. Each documented remedy ends the hold.
func TestStaleCache_LostDeletionOfHolder(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(*cluster){
		"revoke": func(c *cluster) { c.revoke("a") },
		"restart": func(c *cluster) {
			c.crashControllers()
			c.startControllers()
		},
	} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, boundKinds, func(w *world, kind requestKind) {
				w.withLocks(spec{}, "a")
				holder := w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
				waiter := w.local.queue(request{kind: claim, locks: "a"})
				w.end(holder.runs[0])
				holder.deleteUnseen()
				w.staysWaiting(2*time.Minute, waiter)
				remedy(w.local)
				w.within(stepTime, "the waiter starts", waiter.started)
			})
		})
	}
}

// A replica whose watch has missed the deletion of a waiter behind the stored queue stops recreating its claim at the hub.
func TestStaleCache_DeletedWaiterAtHub(t *testing.T) {
	t.Parallel()
	for replica, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, boundKinds, func(w *world, kind requestKind) {
				w.withHubLock(spec{})
				w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
				for range 17 {
					w.local.submit(request{kind: claim, locks: "a"})
					w.runFor(time.Second)
				}
				waiter := w.local.submit(request{kind: kind, locks: "a"})
				w.runFor(5 * time.Second)
				w.local.replicas[replica].stallRequests(time.Minute)
				waiter.withdraw()
				w.runFor(15 * time.Second)
				before := w.writes
				w.runFor(30 * time.Second)
				const countUpdates = 15 // the replicas still disagree about status.waiting
				if writes := w.writes - before; writes > countUpdates {
					w.failf("write loop: %d writes in 30 seconds", writes)
				}
			})
		})
	}
}

// Run-once work succeeds and its request is deleted, while every watch is stalled. Whatever then causes a live read, that
// read shows only the deletion. So the hold waits for the watch, and the work is not repeated.
func TestStaleCache_SuccessOfDeletedHolder(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*cluster){
		"nothing":       func(*cluster) {},
		"write to lock": func(c *cluster) { c.raise("a", 100_000) },
		"revocation":    func(c *cluster) { c.revoke("a") },
	} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, boundKinds, func(w *world, kind requestKind) {
				w.withLocks(spec{Remember: 5}, "a")
				w.local.start(request{kind: claim, locks: "a", duration: 6 * time.Second})
				first := w.local.queue(request{kind: kind, locks: "a", once: "x", deletesClaimEarly: true, duration: 12 * time.Second})
				second := w.local.queue(request{kind: kind, locks: "a", once: "x"})
				w.within(time.Minute, "the first is granted", func() bool { return w.local.holds(first) })
				if kind == job {
					w.within(time.Minute, "the Job starts", first.started)
					w.runFor(2 * time.Second)
				}
				for _, r := range w.local.replicas {
					r.stallRequests(200 * time.Second)
				}
				w.within(time.Minute, "the first ends", first.ended)
				if kind == job {
					first.deleteJob(false)
					first.controller.collectGarbage(false)
				}
				w.runFor(20 * time.Second)
				disturb(w.local)
				w.runFor(5 * time.Minute)
				if second.started() {
					w.failf("the work was repeated")
				}
				w.expectFreeLock(1)
			})
		})
	}
}

// While a Shared hold waits for the watch, it still defers a Shared claim for the same work.
func TestStaleCache_SuccessOfDeletedSharedHolder(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 5}, "a")
		shared := request{kind: claim, locks: "a", mode: v1alpha1.Shared, once: "x", deletesClaimEarly: true, duration: 12 * time.Second}
		first := w.local.start(shared)
		second := w.local.queue(shared)
		for _, r := range w.local.replicas {
			r.stallRequests(200 * time.Second)
		}
		w.within(time.Minute, "the first ends", first.ended)
		w.local.revoke("a")
		w.staysWaiting(5*time.Minute, second)
	})
}

// If the deletion of a run-once request is lost for good, its hold still ends once every watch has been reopened.
func TestStaleCache_LostDeletionOfRunOnceWaiter(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 5}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 6 * time.Second})
		w.local.queue(request{kind: kind, locks: "a", once: "x"}).deleteUnseen()
		w.runFor(12 * time.Minute)
		w.staysQuiet()
		w.expectFreeLock(2)
	})
}

// While a hold waits for the watch, the events say so. Otherwise an operator might restart the controller and lose the success.
func TestStaleCache_WaitForSuccessIsReported(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 5}, "a")
		user := w.local.observe()
		w.local.start(request{kind: claim, locks: "a", duration: 6 * time.Second})
		deleted := w.local.queue(request{kind: kind, locks: "a", once: "x"})
		next := w.local.queue(request{kind: job, locks: "a"})
		deleted.deleteUnseen()
		w.runFor(3 * time.Minute)
		if said := user.saidAbout(next); !strings.Contains(said, "might still report that the work x has succeeded") {
			w.failf("DistLock says: %s", said)
		}
	})
}

// One healthy replica is enough to end the hold of a deleted run-once request in the usual time.
func TestStaleCache_DeletedRunOnceHolder(t *testing.T) {
	t.Parallel()
	for stale, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, boundKinds, func(w *world, kind requestKind) {
				w.withLocks(spec{Remember: 5}, "a")
				holder := w.local.start(request{kind: kind, locks: "a", once: "x", duration: time.Hour})
				waiter := w.local.queue(request{kind: claim, locks: "a"})
				w.local.replicas[stale].stallRequests(10 * time.Minute)
				w.end(holder.runs[0])
				holder.withdraw()
				w.within(90*time.Second, "the waiter starts", waiter.started)
			})
		})
	}
}

// A cache that is less than a second late causes no read of the request that it still shows.
func TestStaleCache_OrdinaryLagCostsNoRead(t *testing.T) {
	t.Parallel()
	forEachReplica(t, func(w *world, kind requestKind, stale int) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		waiter := w.local.queue(request{kind: kind, locks: "a"})
		w.plan = &faultPlan{world: w} // it lists the requests
		lagging := w.local.replicas[stale]
		lagging.stallRequests(time.Second)
		waiter.withdraw()
		w.runFor(990 * time.Millisecond)
		for _, read := range []string{"Job", "LockClaim"} {
			what := fmt.Sprintf("%s asks cluster local to get %s", lagging.name, read)
			if slices.ContainsFunc(w.plan.points, func(p point) bool { return strings.HasPrefix(p.what, what) }) {
				w.failf("%s", what)
			}
		}
		w.plan = nil
	})
}

// A replica's watch shows the start and the deletion of a Job only after its hold has ended. The Job does not block the
// lock again.
func TestStaleCache_LateEventsOfDeletedHolder(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.replicas[1].informers["Job"].busyUntil = w.now + 2*time.Minute
		holder := w.local.submit(request{kind: job, locks: "a"})
		holder.controller.behindUntil = w.now + time.Minute
		w.within(time.Second, "the Job is resumed", func() bool { return !*holder.storedJob().Spec.Suspend })
		w.runFor(time.Second)
		holder.deleteJob(false)
		w.runFor(115 * time.Second)
		w.staysQuiet()
		w.expectFreeLock(1)
	})
}

// lockOfJob is a way in which a Job's lock issues its token.
type lockOfJob struct {
	name  string
	setUp func(*world)
}

var locksOfJobs = map[string]lockOfJob{
	"mutex": {name: "a", setUp: withMutex},
	"raised token": {name: "a", setUp: func(w *world) {
		withMutex(w)
		w.local.raise("a", 1_000_000)
	}},
	"recreated earlier": {name: "a", setUp: func(w *world) {
		withMutex(w)
		w.local.raise("a", 1_000_000)
		w.local.recreate("a")
	}},
	"hub":     {name: "a", setUp: withHub},
	"new key": {name: "a.1", setUp: func(w *world) { w.withLocks(spec{PerKey: true}, "a") }},
}

// submitPodless returns a Job that has been resumed, and whose Job controller does nothing for ten minutes.
func (c *cluster) submitPodless(lock string) *request {
	holder := c.submit(request{kind: job, locks: lock})
	holder.controller.behindUntil = c.world.now + 10*time.Minute
	c.world.within(5*time.Second, "the Job is resumed", func() bool { return !*holder.storedJob().Spec.Suspend })
	return holder
}

// A replica is paused during the whole hold of a Job that is deleted, and then sees that Job before it sees the hold. It does
// not return the Job to the queue.
func TestStaleCache_UnseenHoldOfDeletedJob(t *testing.T) {
	t.Parallel()
	for name, lock := range locksOfJobs {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				lock.setUp(w)
				w.runFor(2 * time.Second)
				follower := w.local.replicas[1]
				w.pause(follower.process, 2*time.Minute)
				follower.informers["DistLock"].busyUntil = w.now + 3*time.Minute
				holder := w.local.submitPodless(lock.name)
				holder.deleteJob(false)
				w.runFor(115 * time.Second)
				next := w.local.start(request{kind: claim, locks: lock.name, duration: 2 * time.Minute})
				w.runFor(time.Second)
				w.staysQuiet()
				w.within(0, "the claim is still working", next.isRunning)
			})
		})
	}
}

// A held lock is deleted with its namespace and created again, and its holder is deleted while a pod creation is in flight. The
// new lock has not ended that hold, even if its token is higher, so the Job blocks it for the whole grace period.
func TestStaleCache_DeletedHolderOfRecreatedLock(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec spec
		lock string
	}{
		"mutex": {lock: "a"},
		"key":   {lock: "a.1", spec: spec{PerKey: true}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(c.spec, "a")
				w.runFor(2 * time.Second)
				holder := w.local.submitPodless(c.lock)
				w.runFor(time.Second)
				for _, r := range w.local.replicas {
					w.pause(r.process, 2*time.Second)
					r.informers["DistLock"].busyUntil = w.now + 3*time.Second
				}
				for _, l := range w.local.list("DistLock") {
					w.local.deleteLock(l.GetName())
				}
				holder.deleteJob(false)
				w.local.createLock("a", c.spec)
				if c.spec.PerKey {
					must(w.local.create("user", protocol.LockForKey(w.local.lock("a"), c.lock)))
				}
				w.local.raise(c.lock, 1_000_000)
				w.runFor(5 * time.Second)
				w.staysWaiting(protocol.PodCreationGrace-10*time.Second, w.local.submit(request{kind: claim, locks: c.lock}))
			})
		})
	}
}

// A live read shows a replica that a holder was deleted. Its watch then shows the Job's start, and the deletion only after
// the hold has ended. The Job gets no second grace period, in which the replicas would keep rewriting the queue.
func TestStaleCache_LateStartAfterLiveReadOfDeletion(t *testing.T) {
	t.Parallel()
	for name, podDelay := range map[string]time.Duration{"with a pod": 0, "before its first pod": time.Minute} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(spec{}, "a")
				watch := w.local.replicas[0].informers["Job"]
				holder := w.local.submit(request{kind: job, locks: "a", duration: 100 * time.Second})
				holder.controller.behindUntil = w.now + podDelay
				watch.busyUntil = w.now + 30*time.Second
				w.runFor(2 * time.Second)
				waiter := w.local.queue(request{kind: claim, locks: "a", duration: time.Minute})
				watch.busyUntil = w.now + 3*time.Minute
				holder.deleteJob(true)
				w.within(2*time.Minute, "the waiter starts", waiter.started)
				w.staysQuiet()
			})
		})
	}
}
