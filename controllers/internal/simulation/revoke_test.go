package simulation

import (
	"cmp"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// With maxHoldPolicy Fail, a hung Job fails.
func TestMaxHold_FailPolicy(t *testing.T) {
	for _, locks := range []string{"a", "a,b"} {
		scenario(t, func(w *world) {
			w.withLocks(spec{MaxHoldSeconds: new(int32(15)), MaxHoldPolicy: v1alpha1.MaxHoldFail}, "a")
			w.withLocks(spec{}, "b")
			hung := w.local.start(request{kind: job, locks: locks, duration: time.Hour})
			w.within(time.Minute, "the next Job starts", w.local.submit(request{kind: job, locks: "a"}).started)
			if hung.outcome != v1alpha1.ReasonMaxHoldExceeded || len(hung.runs) != 1 {
				w.failf("the Job ended with %q after %d runs", hung.outcome, len(hung.runs))
			}
		})
	}
}

// A Job that is already being requeued can still be failed.
func TestRevoke_FailWhileRequeueing(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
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
	scenario(t, func(w *world) {
		w.followerDelay = 0
		w.withLocks(spec{}, "a")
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
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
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
					w.withHubLock(spec{})
				} else {
					w.withLocks(spec{Remember: 1}, "a", "b")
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
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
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
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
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
	scenario(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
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
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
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

// Without a maxHoldPolicy, a Job that may have run fails at maxHoldSeconds. Any other Job is requeued.
func TestMaxHold_DefaultPolicy(t *testing.T) {
	pause := func(_ *world, r *request) { r.editJob(func(j *batchv1.Job) { j.Spec.Parallelism = new(int32(0)) }) }
	losePod := func(_ *world, r *request) {
		r.obstacle = slowPull
		r.controller.pods[0].delete("user")
	}
	for name, c := range map[string]struct {
		policy    v1alpha1.MaxHoldPolicy
		job       request
		meanwhile func(*world, *request)
		fails     bool
	}{
		"running":                {fails: true},
		"several locks":          {job: request{locks: "b,a"}, fails: true},
		"in an init container":   {job: request{obstacle: slowInit}, fails: true},
		"crashing":               {job: request{obstacle: crashLoop}, fails: true},
		"its pod was replaced":   {meanwhile: losePod, fails: true},
		"explicit Requeue":       {policy: v1alpha1.MaxHoldRequeue},
		"paused":                 {meanwhile: pause},
		"no node":                {job: request{obstacle: noNode}},
		"rejected pod":           {job: request{obstacle: rejectedPod}},
		"only a sidecar has run": {job: request{obstacle: slowPull, jobShape: jobShape{hasSidecar: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.local.createLock("b", spec{})
				w.withLocks(spec{MaxHoldSeconds: new(int32(60)), MaxHoldPolicy: c.policy}, "a")
				c.job.kind, c.job.locks, c.job.duration, c.job.backoffLimit = job, cmp.Or(c.job.locks, "a"), time.Hour, 6
				holder := w.local.submit(c.job)
				w.runFor(10 * time.Second)
				if c.meanwhile != nil {
					c.meanwhile(w, holder)
				}
				w.runFor(80 * time.Second)
				failed := holder.outcome == v1alpha1.ReasonMaxHoldExceeded
				if failed != c.fails || holder.wasRevoked() == c.fails {
					w.failf("the outcome is %q, and the Job was requeued: %t", holder.outcome, holder.wasRevoked())
				}
			})
		})
	}
}

// Work under an earlier hold does not fail a Job that has not started under its current one.
func TestMaxHold_RanUnderEarlierHold(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(60))}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		holder.obstacle = noNode
		w.local.revoke("a")
		if w.runUntil(5*time.Minute, holder.ended) {
			w.failf("the outcome is %q", holder.outcome)
		}
	})
}

// Neither does it fail a Job whose start under its current hold is rejected.
func TestMaxHold_NotResumed(t *testing.T) {
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		w.withLocks(spec{MaxHoldSeconds: new(int32(30))}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		next := w.local.queue(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.local.revoke("a")
		w.within(time.Minute, "the claim is granted", next.started)
		s.reject("Job")
		w.within(time.Minute, "the Job's next hold is revoked", func() bool {
			holders := w.local.lock("a").Status.Holders
			return next.ended() && len(holders) == 1 && holders[0].RevokeTime != nil
		})
		if failing := w.local.lock("a").Status.Failing; len(failing) > 0 || holder.ended() {
			w.failf("the Job fails: %v", failing)
		}
	})
}

// The maxHoldSeconds of a hub requeues a member's Job, and that of the member fails it.
func TestMaxHold_DefaultPolicyWithHub(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(60)) })
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.within(2*time.Minute, "the Job runs again", func() bool { return len(holder.runs) == 2 })
		w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(30)) })
		w.within(time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
	})
}

// The limit applies while pods can't be listed, and the Job then counts as having run.
func TestMaxHold_PodsAreUnreadable(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(60))}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.unlistable = "Pod"
		w.within(70*time.Second, "the hold is revoked", func() bool { return w.local.lock("a").Status.Holders[0].RevokeTime != nil })
		w.unlistable = ""
		w.within(2*time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
	})
}
