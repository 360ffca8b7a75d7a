package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A revocation that is carried out late is not blamed on the Job controller.
func TestStalledJob_LateSuspensionIsNotReported(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		s.lock(spec{}, "a")
		s.local.start(request{kind: job, locks: "a", duration: time.Second, jobShape: jobShape{backoffLimit: 6, failures: 5}})
		s.block(request{locks: "a"})
		s.runFor(3 * time.Second)
		s.local.crashControllers()
		s.local.revoke("a")
		s.runFor(17 * time.Second)
		s.local.startControllers()
		s.user = s.local.observe()
		s.runFor(3 * time.Second)
		if said := s.user.said(); strings.Contains(said, "has not acknowledged") {
			s.failf("a healthy Job was reported:\n%s", said)
		}
	})
}

// A stall gets its own event, although the same hold has had one for a backoff.
func TestStalledJob_ReportedAfterBackoff(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		s.behind(request{kind: job, duration: time.Minute, jobShape: jobShape{backoffLimit: 1, failures: 1}})
		s.within(3*time.Minute, "the pod is replaced", func() bool { return len(s.holder.controller.pods) == 2 })
		s.runFor(3 * time.Second)
		s.holder.controller.missedPod = true
		s.holder.controller.pods[1].delete("user")
		s.within(3*time.Minute, "an event reports the stall", func() bool {
			return slices.ContainsFunc(s.user.events, func(e corev1.Event) bool { return strings.Contains(e.Message, "has not failed it") })
		})
	})
}

// Failing a revoked Job frees the lock, and doctor does not expect that Job in the queue.
func TestStalledJob_FailedAfterRevocation(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		s.behindMissedPod(6)
		s.local.revoke("a")
		s.runFor(time.Minute)
		s.local.failJobs("a")
		s.within(2*time.Minute, "the waiter starts", s.blocked.started)
		s.runFor(time.Minute)
		if problems, _ := s.user.doctor(); len(problems) > 0 {
			s.failf("doctor reports %v", problems)
		}
	})
}

// A touch makes a stalled Job controller fail or suspend the Job, so the lock passes on without an intervention.
func TestStalledJob_TouchEndsStall(t *testing.T) {
	t.Parallel()
	for _, backoffLimit := range []int32{0, 6} {
		simulate(t, 0, func(w *world) {
			s := &scene{world: w}
			s.behindMissedPod(backoffLimit)
			s.holder.controller.expectsUntil = 5 * time.Minute
			if backoffLimit > 0 {
				s.local.revoke("a")
			}
			s.staysWaiting(4*time.Minute, s.blocked)
			s.within(time.Minute, "the waiter starts", s.blocked.started)
		})
	}
}

// A revoked Job whose updates are rejected fails after a minute, whichever limit has revoked it.
func TestStalledJob_RejectedUpdates(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		spec  spec
		locks string
	}{{spec{MaxHoldSeconds: new(int32(10))}, "a"}, {withStartTimeout(10), "a"}, {withStartTimeout(10), "a,b"}} {
		scenario(t, func(w *world) {
			s := &scene{world: w}
			s.lock(c.spec, "a", "b")
			s.reject("Job")
			holder := w.local.submitRuns(1, request{locks: c.locks})[0]
			waiter := w.local.submit(request{kind: claim, locks: "a"})
			w.staysWaiting(55*time.Second, waiter)
			w.within(30*time.Second, "the claim is granted", waiter.started)
			w.within(0, "the Job has failed", func() bool { return holder.outcome == v1alpha1.ReasonRevoked })
			s.undo()
			w.local.replaceControllers() // they unsuspend the failed Job
		})
	}
}
