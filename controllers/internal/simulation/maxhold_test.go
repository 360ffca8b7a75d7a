package simulation

import (
	"cmp"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// With maxHoldPolicy Fail, a hung Job fails.
func TestMaxHold_FailPolicy(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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

// The maxHoldSeconds of a hub acts like a local one. Requeue on either lock takes precedence, and then Fail.
func TestMaxHold_AtHub(t *testing.T) {
	t.Parallel()
	const fail = v1alpha1.MaxHoldFail
	for name, c := range map[string]struct {
		hub, member  v1alpha1.MaxHoldPolicy
		backoffLimit int32
		obstacle     obstacle
		fails        bool
	}{
		"running":                      {backoffLimit: 6, fails: true},
		"not started":                  {obstacle: noNode},
		"not started, Fail at the hub": {hub: fail, obstacle: noNode, fails: true},
		"not started, Fail in member":  {member: fail, obstacle: noNode, fails: true},
		"Requeue at the hub":           {hub: requeue, member: fail},
		"Requeue in the member":        {hub: fail, member: requeue},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withHubLock(spec{})
				w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds, s.MaxHoldPolicy = new(int32(60)), c.hub })
				w.local.editSpec("a", func(s *spec) { s.MaxHoldPolicy = c.member })
				holder := w.local.submit(request{kind: job, locks: "a", duration: time.Hour, obstacle: c.obstacle, jobShape: jobShape{backoffLimit: c.backoffLimit}})
				w.runFor(110 * time.Second)
				failed := holder.outcome == v1alpha1.ReasonMaxHoldExceeded
				if failed != c.fails || holder.ended() != c.fails || holder.wasRevoked() == c.fails {
					w.failf("the outcome is %q, and the Job was requeued: %t", holder.outcome, holder.wasRevoked())
				}
				holder.deleteJob(false)
			})
		})
	}
}

// The hub's limit fails a Job although the watches on the hub still show its claim as granted.
func TestMaxHold_AtHubBehindStalledWatch(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(30)) })
		holder := w.local.start(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
		w.runFor(time.Second)
		for _, i := range w.hub.informers {
			if i.namespace == memberNamespace {
				i.busyUntil = w.now + 10*time.Minute
			}
		}
		w.within(2*time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
	})
}

// The hub's limit fails a Job although the member loses the hub just after it has learned of the revocation.
func TestMaxHold_HubIsLostAfterRevocation(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(30)) })
		holder := w.local.start(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
		w.within(time.Minute, "the member revokes the hold", func() bool { return !hasActiveHold(w.local.lock("a"), holder.object.GetUID()) })
		w.local.crashControllers()
		w.partition(2 * time.Minute)
		w.local.startControllers()
		w.within(time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonMaxHoldExceeded })
		if failure := workload.Decision(holder.storedJob()); failure == nil || !strings.HasSuffix(failure.Message, "in its hub") {
			w.failf("the Job has the condition %+v", failure)
		}
	})
}

// A Job that was held back is requeued, even if the controller sees that only after the limit.
func TestMaxHold_HeldBack(t *testing.T) {
	t.Parallel()
	for name, limited := range map[string]func(*world) *cluster{
		"local": func(w *world) *cluster { withMutex(w); return w.local },
		"hub":   func(w *world) *cluster { withHub(w); return w.hub },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				limited(w).editSpec("a", func(s *spec) { s.MaxHoldSeconds, s.MaxHoldPolicy = new(int32(60)), v1alpha1.MaxHoldFail })
				holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
				w.runFor(30 * time.Second)
				w.local.crashControllers()
				holder.holdBack()
				w.runFor(2 * time.Minute)
				w.local.startControllers()
				w.runFor(time.Minute)
				w.within(0, "the Job is requeued", func() bool { return holder.wasRevoked() && !holder.ended() })
				holder.deleteJob(false)
			})
		})
	}
}

// The limit applies while pods can't be listed, and the Job then counts as having run.
func TestMaxHold_PodsAreUnreadable(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
