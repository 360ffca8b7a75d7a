package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// delayRollback makes the leader acquire a, lose b to a program, and release a after the given delay. Meanwhile the
// other replica starts the returned request.
func delayRollback(w *world, kind requestKind, delay time.Duration) *request {
	w.withLocks(spec{}, "a", "b")
	w.local.raise("a", 1_000_000)
	leader, follower := w.local.replicas[0], w.local.replicas[1]
	w.pause(follower.process, 5*time.Second)
	contested, delayed := false, false
	w.extraDelay = func(c *connection, written client.Object) time.Duration {
		l, ok := written.(*v1alpha1.DistLock)
		switch {
		case !ok || c.process != leader.process:
		case l.Name == "b":
			if !contested {
				w.local.submit(request{kind: program, locks: "b", duration: 3 * time.Second})
			}
			contested = true
			return time.Second
		case len(l.Status.Holders) == 0:
			delayed = true
			w.crash(leader.process)
			return delay
		}
		return 0
	}
	both := w.local.start(request{kind: kind, locks: "a,b", duration: 2 * time.Minute})
	if !delayed {
		w.failf("the leader never rolled back")
	}
	return both
}

// A late rollback does not release a lock that is in use.
func TestMultiLock_LateRollback(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		both := delayRollback(w, kind, 20*time.Second)
		if w.runUntil(time.Minute, func() bool { return len(w.local.lock("a").Status.Holders) == 0 }) {
			w.failf("a was released while %s was running", both.name)
		}
	})
}

// A revocation stops a Job that started after an interrupted rollback.
func TestMultiLock_RevokeAfterInterruptedRollback(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		both := delayRollback(w, job, 24*time.Hour)
		both.editJob(func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32(1)) }) // so that the revocation requeues it
		w.local.revoke("a")
		w.local.revoke("b")
		w.within(20*time.Second, "the pod stops", func() bool { return both.runs[0].until <= w.now })
	})
}

// Revoking a partial hold releases it.
func TestMultiLock_RevokedPartialHold(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "b", duration: time.Minute})
		both := w.local.submit(request{kind: kind, locks: "a,b", ahead: 600})
		w.runFor(10 * time.Second)
		w.within(time.Second, "a is collected", func() bool { return len(w.local.lock("a").Status.Holders) == 1 })
		w.local.revoke("a")
		w.local.start(request{kind: claim, locks: "a"})
		w.within(2*time.Minute, "the waiter acquires both locks", both.started)
	})
}

// A running multi-lock Job does not prevent other partial holds.
func TestMultiLock_RunningJobDoesNotBlockPartialHolds(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b", "p", "q")
		w.local.start(request{kind: job, locks: "p,q", ahead: 600, duration: 10 * time.Minute})
		for range 10 {
			w.local.submit(request{kind: claim, locks: "a", duration: 10 * time.Second})
			w.local.submit(request{kind: claim, locks: "b", duration: 11 * time.Second})
		}
		w.runFor(2 * time.Second)
		w.within(40*time.Second, "the waiter collects both locks", w.local.submit(request{kind: kind, locks: "a,b", ahead: 600}).started)
	})
}

// A restarted replica agrees on which request collects locks.
func TestMultiLock_RestartedReplicaAgreesOnCollector(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
		first := w.local.submit(request{kind: claim, locks: "a,b", ahead: 600})
		w.local.submit(request{kind: claim, locks: "a,b", ahead: 600})
		w.runFor(5 * time.Second)
		edited := clone(latest(w.local, first.object))
		edited.SetLabels(map[string]string{"edited": "true"})
		must(w.local.update("admin", edited, false))
		w.crash(w.local.replicas[1].process)
		w.local.startControllers()
		before := w.writes
		w.runFor(time.Minute)
		if w.writes != before {
			w.failf("%d writes while nothing changed", w.writes-before)
		}
	})
}

// A multi-lock request does not overtake a waiter that is not yet in the stored queue.
func TestMultiLock_DoesNotOvertakeUnstoredWaiter(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b")
		w.local.crashControllers()
		first := w.local.submit(request{kind: kind, locks: "b"})
		w.runFor(2 * time.Second)
		both := w.local.submit(request{kind: kind, locks: "a,b"})
		w.extraDelay = func(_ *connection, written client.Object) time.Duration {
			if l, ok := written.(*v1alpha1.DistLock); ok && len(l.Status.Holders) > 0 && l.Status.Holders[0].Ref.Name == first.name {
				return 2 * time.Second
			}
			return 0
		}
		w.startControllers()
		w.within(time.Minute, "the multi-lock request starts", both.started)
		if !first.started() {
			w.failf("%s overtook %s", both.name, first.name)
		}
	})
}

// Requests that name locks in opposite orders do not deadlock.
func TestMultiLock_OppositeOrders(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b", "c")
		for _, locks := range []string{"a,b", "b,a", "c,a,b", "b,c"} {
			w.local.submit(request{kind: kind, locks: locks})
		}
		w.within(time.Minute, "all have run", func() bool { return len(w.runs) == len(w.requests) })
	})
}

// Blocked multi-lock waiters, however many, don't hide a later one whose locks are all free.
func TestMultiLock_SkipsBlockedWaiters(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "pool", "busy", "idle")
		w.local.start(request{kind: claim, locks: "busy", duration: 2 * time.Minute})
		first := w.local.start(request{kind: claim, locks: "pool", duration: 10 * time.Second})
		for range w.limits.WithDefaults().MultiLock {
			w.local.submit(request{kind: claim, locks: "pool,busy", timeout: 60})
		}
		w.runFor(2 * time.Second)
		last := w.local.submit(request{kind: kind, locks: "pool,idle"})
		w.within(time.Minute, "pool is released", first.ended)
		w.within(2*time.Second, "the last waiter starts", last.started)
	})
}

// A deleted Job releases all its locks after one grace period, not one period per lock.
func TestMultiLock_DeletedJobHasOneGracePeriod(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b", "c")
		holder := w.local.start(request{kind: job, locks: "a,b,c", duration: time.Hour, jobShape: jobShape{completions: 2}})
		w.crash(w.local.replicas[1].process)
		w.extraDelay = func(*connection, client.Object) time.Duration { return w.randomDuration(time.Second) }
		holder.deleteJob(false)
		w.runFor(30 * time.Second)
		w.local.replicas[0].Add(reconcile.Request{NamespacedName: lockKey("a")})
		w.pause(w.local.replicas[0].process, 40*time.Second)
		w.within(55*time.Second, "all locks are released", func() bool { return !w.local.holds(holder) })
	})
}

// A request gives up its partial hold when one of its locks is deleted.
func TestMultiLock_UnsatisfiableRequestCollectsNothing(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b", "c")
		w.local.start(request{kind: kind, locks: "a", duration: 10 * time.Second})
		w.local.start(request{kind: kind, locks: "b", duration: 2 * time.Minute})
		w.local.submit(request{kind: kind, locks: "a,b,c", ahead: 1200})
		w.runFor(20 * time.Second)
		next := w.local.submit(request{kind: kind, locks: "a"})
		w.staysWaiting(10*time.Second, next)
		must(w.local.delete("admin", w.local.lock("c")))
		w.within(10*time.Second, "the next waiter starts", next.started)
		w.local.createLock("c", spec{})
	})
}

// expectServedOnBusyLocks keeps a and b busy, and checks that a request for both starts before its timeout.
func expectServedOnBusyLocks(w *world, kind requestKind) {
	w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
	w.local.start(request{kind: claim, locks: "b", duration: 15 * time.Second})
	both := w.local.submit(request{kind: kind, locks: "a,b", timeout: 60})
	w.runFor(2 * time.Second)
	for range 10 {
		w.local.submit(request{kind: claim, locks: "a", duration: 10 * time.Second})
		w.local.submit(request{kind: claim, locks: "b", duration: 11 * time.Second})
	}
	w.within(50*time.Second, "the waiter acquires both locks", both.started)
}

// A request with a timeout is served in time on busy locks, although an older request is collecting other locks.
func TestMultiLock_ServedWithinTimeout(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b", "p", "q")
		w.local.start(request{kind: claim, locks: "p", duration: 3 * time.Minute})
		w.local.submit(request{kind: claim, locks: "p,q", ahead: 600})
		expectServedOnBusyLocks(w, kind)
	})
}

// An older request that is stuck on another lock does not keep a later one from collecting a lock that both name.
func TestMultiLock_ServedPastStuckRequest(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b", "p")
		w.local.start(request{kind: claim, locks: "p", duration: 3 * time.Minute})
		w.local.submit(request{kind: claim, locks: "a,p", ahead: 600})
		w.runFor(2 * time.Second)
		expectServedOnBusyLocks(w, kind)
	})
}

// A waiting request does not keep a lock from work that the holder of an earlier-named lock depends on.
func TestMultiLock_NestedHolderDoesNotDeadlock(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "outer", "inner")
		w.local.start(request{kind: job, locks: "inner", duration: 20 * time.Second})
		both := w.local.submit(request{kind: kind, locks: "outer,inner", ahead: 600})
		w.runFor(5 * time.Second)
		w.local.start(request{kind: claim, locks: "outer", duration: 2 * time.Minute})
		nested := w.local.submit(request{kind: job, locks: "inner"})
		w.within(30*time.Second, "the nested Job starts", nested.started)
		w.within(3*time.Minute, "the waiter acquires both locks", both.started)
	})
}

// A request that waits for an exclusive lock takes no permit of a semaphore meanwhile, in whichever order it names them.
func TestMultiLock_KeepsNoIdlePermit(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"busy,pool", "pool,busy"} {
		t.Run(locks, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.local.createLock("pool", spec{Capacity: new(int32(2))})
				w.withLocks(spec{}, "busy", "idle")
				w.local.start(request{kind: claim, locks: "pool", duration: 3 * time.Minute})
				w.local.start(request{kind: claim, locks: "pool", duration: 20 * time.Second})
				w.local.submit(request{kind: kind, locks: locks, ahead: 600})
				w.runFor(5 * time.Second)
				w.local.start(request{kind: claim, locks: "busy", duration: 2 * time.Minute})
				other := w.local.submit(request{kind: job, locks: "idle,pool"})
				w.within(30*time.Second, "the Job for a free lock starts", other.started)
			})
		})
	}
}

// A request that waits for a lock's cooldown takes no permit of a semaphore meanwhile.
func TestMultiLock_KeepsNoPermitDuringCooldown(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.local.createLock("pool", spec{Capacity: new(int32(1))})
		w.withLocks(spec{MinHoldSeconds: 120}, "table")
		w.local.complete(request{kind: claim, locks: "table"})
		w.local.start(request{kind: claim, locks: "pool", duration: 10 * time.Second})
		both := w.local.submit(request{kind: kind, locks: "table,pool", ahead: 600})
		w.runFor(5 * time.Second)
		other := w.local.submit(request{kind: job, locks: "pool"})
		w.within(30*time.Second, "the Job for the semaphore starts", other.started)
		w.within(2*time.Minute, "the waiter acquires both locks", both.started)
	})
}

// A permit that an older, stuck request has collected does not starve a later request for which there is still room.
func TestMultiLock_ServedBesideCollectedPermit(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.local.createLock("pool", spec{Capacity: new(int32(2))})
		w.local.createLock("full", spec{Capacity: new(int32(1))})
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "pool", permits: 2, duration: 10 * time.Second})
		w.local.start(request{kind: claim, locks: "full", duration: 3 * time.Minute})
		w.local.submit(request{kind: claim, locks: "pool,full", ahead: 600})
		w.runFor(15 * time.Second)
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		both := w.local.submit(request{kind: kind, locks: "a,pool", timeout: 60})
		w.runFor(2 * time.Second)
		for range 10 {
			w.local.submit(request{kind: claim, locks: "a", duration: 10 * time.Second})
		}
		w.within(50*time.Second, "the waiter acquires both locks", both.started)
	})
}

// Revoking one lock of a running request marks its other holds, so that work nested under those stops too.
func TestMultiLock_RevocationReachesEveryLock(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a", "b")
		w.local.start(request{kind: kind, locks: "a,b", duration: time.Minute})
		w.runFor(time.Second)
		w.local.revoke("a")
		w.within(5*time.Second, "b is revoked", func() bool {
			holders := w.local.lock("b").Status.Holders
			return len(holders) == 1 && holders[0].RevokeTime != nil
		})
	})
}
