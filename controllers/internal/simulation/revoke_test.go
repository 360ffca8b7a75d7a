package simulation

import (
	"cmp"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A Job that is already being requeued can still be failed.
func TestRevoke_FailWhileRequeueing(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		hung := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.local.revoke("a")
		w.runFor(20 * time.Millisecond)
		w.local.crashControllers()
		w.runFor(time.Minute)
		w.local.failJobs("a")
		w.startControllers()
		w.within(time.Minute, "the Job fails", func() bool { return hung.outcome == v1alpha1.ReasonRevoked })
	})
}

// A Job that succeeds while it is being requeued is not granted the lock again.
func TestRevoke_JobSucceedsWhileRequeueing(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.followerDelay = 0
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		leader, follower := w.local.replicas[0], w.local.replicas[1]
		first := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Second})
		success := w.now + first.duration
		w.runFor(2 * time.Second)
		createdUnix := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(2 * time.Second)
		w.pause(follower.process, success-w.now+8*time.Millisecond)
		w.extraDelay = func(c *connection, written client.Object) time.Duration {
			if c.process == leader.process && written != nil { // the suspension is stored while the follower lists pods
				w.crash(leader.process)
				return success - w.now + 15*time.Millisecond
			}
			return 30 * time.Millisecond
		}
		w.local.revoke("a")
		w.within(time.Minute, "the next grant", func() bool { return w.local.lock("a").Status.FencingToken > first.runs[0].token })
		if got := w.local.lock("a").Status.Holders[0].Ref.Name; got != createdUnix.name {
			w.failf("%s was granted the lock before %s", got, createdUnix.name)
		}
	})
}

// A lagging replica does not restore a revoked Job's earlier position.
func TestRevoke_LaggingReplicaKeepsNewPosition(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		var jobs []*request
		for range 3 {
			jobs = append(jobs, w.local.submit(request{kind: job, locks: "a", duration: 30 * time.Second}))
			w.runFor(2 * time.Second)
		}
		w.local.replicas[1].informers["Job"].busyUntil = w.now + time.Minute
		w.within(time.Minute, "the first Job starts", jobs[0].started)
		w.local.revoke("a")
		w.within(time.Minute, "the second Job starts", jobs[1].started)
		if w.runUntil(10*time.Second, func() bool { return w.local.lock("a").Status.Queue[0].Ref.Name != jobs[2].name }) {
			w.failf("%s is ahead of %s again", jobs[0].name, jobs[2].name)
		}
	})
}

// The Job controller can count a failed pod after the revoked hold has ended, when the Job is waiting again.
func TestRevoke_EvictedPodFailsJob(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]request{
		"alone":      {locks: "a"},
		"multi-lock": {locks: "a,b"},
		"run-once":   {locks: "a", once: "w"},
		"timeout":    {locks: "a", timeout: 300},
		"superseded": {locks: "a", group: "deploy"},
		"hub":        {locks: "a"},
		"long queue": {locks: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if name == "hub" {
					w.withHubLock(spec{MaxHoldPolicy: requeue})
				} else {
					w.withLocks(spec{MaxHoldPolicy: requeue, Remember: 1}, "a", "b")
				}
				r.kind, r.evicted, r.duration = job, true, 5*time.Second
				evicted := w.local.start(r)
				other := w.local.submit(request{kind: job, locks: "a", duration: 10 * time.Minute})
				for i := 0; name == "long queue" && i < 40; i++ {
					w.local.submit(request{kind: claim, locks: "a"})
				}
				w.within(time.Minute, "the eviction begins", func() bool { return evicted.lostPod })
				w.local.revoke("a")
				w.within(time.Minute, "the other Job starts", other.started)
				w.runFor(3 * time.Second)
				last := w.local.submit(request{kind: job, locks: "a", group: r.group})
				w.within(time.Minute, "the Job fails without waiting for the lock", evicted.ended)
				if evicted.outcome != batchv1.JobReasonBackoffLimitExceeded {
					w.failf("the Job ended with %s", evicted.outcome)
				}
				w.within(time.Hour, "the last Job starts", last.started)
			})
		})
	}
}

// A revoked Job is stopped even if its pods keep succeeding faster than the Job controller counts them.
func TestRevoke_PodsKeepSucceeding(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		busy := w.local.start(request{kind: job, locks: "a", duration: 50 * time.Millisecond, jobShape: jobShape{parallelism: 3, completions: 90}})
		next := w.local.submit(request{kind: claim, locks: "a"})
		w.local.revoke("a")
		w.within(20*time.Second, "the next waiter starts", next.started)
		if busy.ended() {
			w.failf("the revoked Job ran to its end")
		}
	})
}

// A Job that a policy keeps from finishing releases its lock after the grace period for late pods.
func TestJobRelease_DecidedButUnfinished(t *testing.T) {
	t.Parallel()
	for name, shape := range map[string]jobShape{"failed": {failures: 1}, "succeeded": {}} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(spec{Remember: 5}, "a")
				stuck := w.local.start(request{kind: job, locks: "a", once: "w", jobShape: shape})
				stuck.controller.blockedUntil = w.now + 10*time.Minute
				w.within(70*time.Second, "the next waiter starts", w.local.submit(request{kind: claim, locks: "a"}).started)
				if recorded := len(w.local.lock("a").Status.Done) > 0; recorded != (shape.failures == 0) {
					w.failf("status.done is %v", w.local.lock("a").Status.Done)
				}
			})
		})
	}
}

// A pod with the Job's label but no lock annotation delays the release. Its termination triggers no reconcile, so the
// lock must be polled.
func TestJobRelease_PodWithoutTheLockAnnotation(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: 2 * time.Minute})
		holder.deleteJob(true)
		w.runFor(10 * time.Second)
		holder.recreatePod(holder.controller.pods[0])
		w.within(130*time.Second, "the next waiter starts", w.local.submit(request{kind: claim, locks: "a"}).started)
	})
}

// A revoked Job is stopped even if its node is lost after the work has ended, so that its pod never terminates.
func TestRevoke_SidecarNeverStops(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Second, jobShape: jobShape{sidecarStop: 2 * time.Minute}})
		w.runFor(5 * time.Second)
		holder.controller.pods[0].reportedAt = 0 // no invariant can expect this work to count
		w.local.revoke("a")
		w.within(15*time.Second, "the Job is suspended", func() bool { return *latest(w.local, holder.controller.job).Spec.Suspend })
		holder.deleteJob(false)
	})
}

// Revoking one holder of a semaphore passes on its permit, and leaves the other holder alone.
func TestRevoke_OneSharedHolder(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue, Capacity: new(int32(2))}, "a")
		revoked := w.local.start(request{kind: job, locks: "a", duration: 2 * time.Minute})
		other := w.local.start(request{kind: job, locks: "a", duration: 2 * time.Minute})
		waiter := w.local.submit(request{kind: job, locks: "a"})
		w.staysWaiting(5*time.Second, waiter)
		w.local.editStatus("a", func(s protocol.State) protocol.State {
			return must(s.Revoke(s.Status.Holders[0].Owner, time.Now()))
		})
		w.expectRuns(revoked, other, waiter, revoked)
	})
}

// A replica whose cache still shows a revoked hold does not suspend the Job after it has acquired the lock again.
func TestRevoke_StaleHoldSparesRestartedJob(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		restarted := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		follower := w.local.replicas[1]
		w.local.revoke("a")
		follower.informers["DistLock"].busyUntil = w.now + time.Minute // the revocation is already on its way
		w.within(30*time.Second, "the Job starts again", func() bool { return len(restarted.runs) == 2 })
		w.runFor(2 * time.Minute)
		if len(restarted.runs) != 2 {
			w.failf("the Job started %d times, want 2", len(restarted.runs))
		}
	})
}

// A replica whose cache has missed a revocation does not mark the claim as granted again.
func TestRevoke_StaleHoldDoesNotRegrantClaim(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		w.runFor(20 * time.Second)
		granted := func() bool {
			claims := w.local.list("LockClaim")
			return len(claims) > 0 && lockclaim.IsGranted(claims[0].(*v1alpha1.LockClaim))
		}
		w.local.replicas[1].informers["DistLock"].busyUntil = w.now + time.Minute
		w.local.revoke("a")
		w.within(5*time.Second, "the claim shows the revocation", func() bool { return !granted() })
		if w.runUntil(20*time.Second, granted) {
			w.failf("the revoked claim was granted again")
		}
	})
}

// A revocation fails a Job without retries that may have run, unless a lock has maxHoldPolicy Requeue. It requeues any other Job.
func TestRevoke_WithoutRetries(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		job          request
		policy       v1alpha1.MaxHoldPolicy // of the lock at which the hold is revoked
		atHub, fails bool
	}{
		"running":              {fails: true},
		"several locks":        {job: request{locks: "b,a"}, fails: true},
		"in an init container": {job: request{obstacle: slowInit}, fails: true},
		"at the hub":           {atHub: true, fails: true},
		"no retries per index": {job: request{jobShape: jobShape{indexed: true, failsIndexes: true}}, fails: true},
		"with retries":         {job: request{jobShape: withRetry}},
		"with retries, at hub": {job: request{jobShape: withRetry}, policy: v1alpha1.MaxHoldFail, atHub: true},
		"no node":              {job: request{obstacle: noNode}},
		"rejected pod":         {job: request{obstacle: rejectedPod}},
		"Requeue":              {policy: v1alpha1.MaxHoldRequeue},
		"Requeue at the hub":   {policy: v1alpha1.MaxHoldRequeue, atHub: true},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				revoker := w.local
				if c.atHub {
					withHub(w)
					revoker = w.hub
				} else {
					withTwoLocks(w)
				}
				revoker.editSpec("a", func(s *spec) { s.MaxHoldPolicy = c.policy })
				c.job.kind, c.job.locks, c.job.duration = job, cmp.Or(c.job.locks, "a"), time.Hour
				holder := w.local.submit(c.job)
				w.runFor(10 * time.Second)
				revoker.revoke("a")
				w.runFor(time.Minute)
				failed := holder.outcome == v1alpha1.ReasonRevoked
				if failed != c.fails || holder.ended() != c.fails || holder.wasRevoked() == c.fails {
					w.failf("the outcome is %q, and the Job was requeued: %t", holder.outcome, holder.wasRevoked())
				}
				holder.deleteJob(false)
			})
		})
	}
}

// A work queue is stopped while its status counts the copy of a pod as active, even if that copy has just ended.
func TestRevoke_WorkQueueWithEndedCopy(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Second, jobShape: jobShape{workQueue: true, backoffLimit: 1}})
		w.runFor(holder.duration - 300*time.Millisecond)
		holder.recreatePod(holder.controller.pods[0])
		copied := holder.controller.pods[1]
		w.within(time.Minute, "the copy ends", func() bool { return copied.terminatedAt != 0 })
		w.runFor(10 * time.Millisecond)
		w.local.revoke("a")
		w.within(time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonRevoked })
	})
}
