package simulation

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
)

// A requeued Job goes behind a waiter whose creation time is ahead of the controller's clock.
func TestRequeue_BehindWaiterFromFasterClock(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		waiter := w.local.queue(request{kind: job, locks: "a"})
		waiter.editJob(func(j *batchv1.Job) { j.CreationTimestamp.Time = j.CreationTimestamp.Add(time.Minute) })
		w.runFor(time.Second)
		w.local.revoke("a")
		w.within(30*time.Second, "the waiter starts first", func() bool { return waiter.started() && len(holder.runs) == 1 })
	})
}

// Before Kubernetes 1.36, the pod template of a Job with a start time is immutable. A requeued Job still runs again.
func TestRequeue_ImmutableTemplate(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.keepsStartTime = true
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 6}})
		w.intercept = func(_ *connection, op operation) error {
			if stored := holder.storedJob(); op.verb == "patch" && *stored.Spec.Suspend && stored.Status.StartTime != nil {
				return invalid(errors.New("spec.template: field is immutable"))
			}
			return nil
		}
		w.local.revoke("a")
		w.within(time.Minute, "the Job runs again", func() bool { return len(holder.runs) == 2 })
	})
}

// Revoking a healthy run does not cost its CronJob's next run its position.
func TestRequeue_BacklogKeepsPosition(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		runs := w.local.submitRuns(2, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), duration: time.Hour})
		w.local.queue(request{kind: claim, locks: "a", duration: time.Hour})
		w.local.revoke("a")
		w.within(30*time.Second, "the next run starts", runs[1].started)
	})
}

// A stuck holder yields, although a policy rejects the update of its CronJob's waiting run.
func TestRequeue_RejectedBacklog(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(withStartTimeout(10), "a")
		run := request{kind: job, locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage}
		w.local.queue(run)
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		rejected := w.local.submit(run)
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "patch" && op.name == rejected.name {
				return invalid(errors.New("denied by a policy"))
			}
			return nil
		}
		w.within(10*time.Second+yieldTime, "the claim is granted", waiter.started)
	})
}

// A revoked Job that is scaled to zero is touched too, so that a stalled Job controller acknowledges its suspension.
func TestRequeue_StalledJobScaledToZero(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		s := &scene{world: w}
		s.behindMissedPod(6)
		s.holder.controller.expectsUntil = 5 * time.Minute
		s.holder.scale(0)
		s.local.revoke("a")
		s.within(7*time.Minute, "the waiter starts", s.blocked.started)
	})
}
