package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// A replica's cache shows a hold that has ended. A try-lock on the free lock is not skipped because of it.
func TestStalledLockWatch_TryLockIsNotSkipped(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: program, locks: "a", duration: 3 * time.Second, leaseSeconds: 60})
		w.runFor(time.Second)
		w.local.delayWatch("DistLock", 8*time.Second)
		w.within(5*time.Second, "the holder ends", holder.ended)
		w.local.start(request{kind: claim, locks: "a", skip: true})
	})
}

// A follower's cache still shows a running holder as a waiter. The follower does not suspend it.
func TestStalledLockWatch_HolderIsNotSuspended(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: program, locks: "a", duration: 5 * time.Second, leaseSeconds: 60})
		next := w.local.queue(request{kind: job, locks: "a", duration: 10 * time.Second})
		w.local.replicas[1].informers["DistLock"].busyUntil = w.now + time.Minute
		w.within(30*time.Second, "the Job succeeds", func() bool { return next.outcome == succeeded })
		w.local.checkStopsAreJustified()
	})
}

// The lease of a crashed holder expires, although the cache has a version from before its grant.
func TestStalledLockWatch_LeaseExpires(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.delayWatch("DistLock", time.Hour)
		holder := w.local.start(request{kind: program, locks: "a", duration: time.Hour, leaseSeconds: 15})
		w.crash(holder.process)
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		w.within(time.Minute, "the claim is granted", waiter.started)
	})
}

// A follower that has never written the lock keeps timing a lease, although its cache has a version from before the grant.
func TestStalledLockWatch_FollowerExpiresLease(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.replicas[1].informers["DistLock"].busyUntil = w.now + time.Hour
		holder := w.local.start(request{kind: program, locks: "a", duration: time.Hour, leaseSeconds: 15})
		w.crash(holder.process)
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		w.crash(w.local.replicas[0].process)
		w.within(time.Minute, "the claim is granted", waiter.started)
	})
}

// A Job that is resumed without its lock is suspended, although the cached lock is outdated.
func TestStalledLockWatch_JobWithoutLockIsSuspended(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		intruder := w.local.queue(request{kind: job, locks: "a"})
		intruder.controller.run = func(*pod) {}
		w.local.delayWatch("DistLock", time.Hour)
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
		intruder.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
		w.within(10*time.Second, "the Job is suspended", func() bool { return *intruder.storedJob().Spec.Suspend })
	})
}

// queueUnseenJob queues a Job and a claim behind a short hold. The follower's watches show nothing of the Job.
func (w *world) queueUnseenJob() (unseen, last *request) {
	w.withLocks(spec{}, "a")
	w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
	follower := w.local.replicas[1]
	follower.informers["Job"].busyUntil = w.now + time.Hour
	follower.informers["Pod"].busyUntil = w.now + time.Hour
	unseen = w.local.queue(request{kind: job, locks: "a", duration: 30 * time.Second})
	last = w.local.queue(request{kind: claim, locks: "a"})
	return unseen, last
}

// The remaining replica starts a queued Job that its watch has never shown.
func TestStalledJobWatch_UnseenJobStarts(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		unseen, _ := w.queueUnseenJob()
		w.crash(w.local.replicas[0].process)
		w.within(30*time.Second, "the Job starts", unseen.started)
	})
}

// The remaining replica notices the end of a holder that its watch has never shown.
func TestStalledJobWatch_UnseenJobEnds(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		unseen, last := w.queueUnseenJob()
		w.within(30*time.Second, "the Job starts", unseen.started)
		w.crash(w.local.replicas[0].process)
		w.within(time.Minute, "the claim is granted", last.started)
	})
}

// The leader crashes after it has granted a requeued Job the lock again. The follower resumes the Job, although its cache
// shows it running under the earlier hold.
func TestStalledJobWatch_RegrantedJobIsResumed(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		w.runFor(5 * time.Second)
		leader, follower := w.local.replicas[0], w.local.replicas[1]
		follower.informers["Job"].busyUntil = w.now + time.Hour
		w.pause(follower.process, 30*time.Second)
		w.local.revoke("a")
		w.intercept = func(c *connection, op operation) error {
			if c.process == leader.process && op.verb == "patch" && hasActiveHold(w.local.lock("a"), holder.object.GetUID()) {
				w.crash(leader.process)
				return errConnection
			}
			return nil
		}
		w.within(time.Minute, "the Job runs again", func() bool { return leader.crashed && len(holder.runs) == 2 })
	})
}

// A replica whose watch has caught up expires the claims of a dead waiter.
func TestDeadWaiter_WatchIsCurrent(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.replicas[0].options.Cluster.IsBehind = func(runtime.Object) bool { return false }
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		waiter := w.local.startClient("waiter", "a")
		waiter.keepRenewing()
		w.runFor(5 * time.Second)
		waiter.kill()
		w.within(deadWaiterLimit, "the claim expires", func() bool { return len(waiter.remaining()) == 0 })
	})
}

// The watches on Jobs and pods stop before a waiting Job is started. The replica notices its end anyway.
func TestStalledJobWatch_StartedJobEnds(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		holder := w.local.queue(request{kind: job, locks: "a", duration: 30 * time.Second})
		last := w.local.queue(request{kind: claim, locks: "a"})
		w.local.delayWatch("Job", time.Hour)
		w.local.delayWatch("Pod", time.Hour)
		w.within(time.Minute, "the Job ends", holder.ended)
		w.within(20*time.Second, "the claim is granted", last.started)
	})
}

// The watches on Jobs and pods stop after they have shown a Job's pod, but not its start. The Job is then deleted, and the
// replica notices the end of that pod anyway.
func TestStalledJobWatch_PodOfDeletedJobEnds(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		holder := w.local.queue(request{kind: job, locks: "a", duration: 2 * time.Minute})
		last := w.local.queue(request{kind: claim, locks: "a"})
		w.local.delayWatch("Job", time.Hour)
		w.within(time.Minute, "the Job starts", holder.started)
		w.runFor(time.Second)
		w.local.delayWatch("Pod", time.Hour)
		holder.deleteJob(true)
		w.runFor(2 * time.Minute)
		w.within(20*time.Second, "the claim is granted", last.started)
	})
}

// A revoked Job is stopped, although the replica's watch has shown only that it was resumed, and never that it has started.
func TestStalledJobWatch_RevokedJobStops(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.submit(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 3}})
		holder.controller.behindUntil = w.now + 3*time.Second
		w.runFor(2 * time.Second)
		w.local.delayWatch("Job", time.Hour)
		w.within(10*time.Second, "the Job starts", holder.started)
		w.local.revoke("a")
		w.within(15*time.Second, "the Job is suspended", func() bool { return *holder.storedJob().Spec.Suspend })
	})
}

// A Job that was resumed without its lock is suspended, although the replica's watch never shows that it has started.
func TestStalledJobWatch_JobWithoutLockStops(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		intruder := w.local.queue(request{kind: job, locks: "a"})
		intruder.controller.run = func(*pod) {}
		intruder.controller.behindUntil = w.now + time.Minute
		intruder.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
		w.runFor(50 * time.Second)
		w.local.delayWatch("Job", time.Hour)
		w.local.delayWatch("Pod", time.Hour)
		w.within(30*time.Second, "the Job is suspended", func() bool { return *intruder.storedJob().Spec.Suspend })
	})
}
