package simulation

import (
	"cmp"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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

// Neither does it fail a Job whose start under its current hold is rejected, although its status counts a pod of the earlier hold.
func TestMaxHold_NotResumed(t *testing.T) {
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		w.withLocks(spec{MaxHoldSeconds: new(int32(30))}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		holder.controller.pods[0].delete("user")
		w.within(20*time.Second, "the pod counts as failed", func() bool { return holder.storedJob().Status.Failed == 1 })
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

// A replica that has seen a grant measures maxHoldSeconds itself, so a jump of the API server's clock stops no holder early.
func TestMaxHold_StoredTimeLooksOld(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(100))}, "a")
		holder := w.local.start(request{kind: claim, locks: "a", duration: 30 * time.Second})
		w.local.editStatus("a", func(s protocol.State) protocol.State {
			s.Status.TokenTimes = []v1alpha1.TokenTime{{FencingToken: s.Status.FencingToken, Time: metav1.NewTime(time.Now().Add(-time.Hour))}}
			return s
		})
		w.within(time.Minute, "the holder succeeds", func() bool { return holder.outcome == succeeded })
	})
}
