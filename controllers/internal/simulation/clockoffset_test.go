package simulation

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// offsetClock is a clock that is ahead of the API server's by its value.
type offsetClock time.Duration

func (c offsetClock) Now() time.Time                  { return time.Now().Add(time.Duration(c)) }
func (c offsetClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// forOffsets runs a scenario with replicas whose clocks are behind, correct and ahead.
func forOffsets(t *testing.T, script func(w *world)) {
	t.Helper()
	for _, offset := range []time.Duration{-time.Hour, 0, time.Hour} {
		t.Run(offset.String(), func(t *testing.T) {
			scenario(t, func(w *world) {
				w.clockOffset = offset
				script(w)
			})
		})
	}
}

// A revoked Job rejoins the queue between the earlier and the later requests, and its wait-timeout starts again.
func TestClockOffset_Requeue(t *testing.T) {
	t.Parallel()
	forOffsets(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a")
		revoked := w.local.start(request{kind: job, locks: "a", timeout: 60, duration: 2 * time.Minute})
		earlier := w.local.submit(request{kind: claim, locks: "a", duration: 30 * time.Second})
		w.runFor(90 * time.Second)
		w.local.revoke("a")
		w.within(20*time.Second, "the earlier request starts", earlier.started)
		w.runFor(3 * time.Second)
		later := w.local.submit(request{kind: claim, locks: "a"})
		w.within(time.Minute, "the revoked Job runs again", func() bool { return len(revoked.runs) == 2 })
		w.within(0, "the later request is still waiting", func() bool { return !later.started() })
	})
}

// A revoked Job is stopped although the API server's time can't be read. It gets its position from the last known offset.
func TestClockOffset_RequeueWithoutServerTime(t *testing.T) {
	t.Parallel()
	forOffsets(t, func(w *world) {
		w.withLocks(spec{MaxHoldPolicy: requeue}, "a", "b")
		w.local.complete(request{kind: job, locks: "b", timeout: 60}) // each replica measures the offset
		revoked := w.local.start(request{kind: job, locks: "a", duration: 2 * time.Minute})
		w.runFor(time.Minute)
		w.timeFails = true
		w.local.revoke("a")
		w.within(5*time.Second, "the Job is requeued", revoked.wasRevoked)
		queuedAt := must(time.Parse(time.RFC3339, revoked.storedJob().Annotations[v1alpha1.QueuedAtAnnotation]))
		if off := time.Since(queuedAt); off.Abs() > 2*time.Second {
			w.failf("queued-at is off by %s", off)
		}
		w.timeFails = false
	})
}

// Each yield moves the backlog behind the waiter. With maxHoldPolicy: Fail, only the mark on the newest run does that.
func TestClockOffset_EachYieldMovesBacklog(t *testing.T) {
	t.Parallel()
	forOffsets(t, func(w *world) {
		s := withStartTimeout(60)
		s.MaxHoldPolicy = v1alpha1.MaxHoldFail
		w.withLocks(s, "a")
		w.local.submitRuns(8, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage})
		for range 3 {
			waiter := w.local.submit(request{kind: claim, locks: "a"})
			w.within(time.Minute+yieldTime, waiter.name+" starts", waiter.started)
			w.runFor(10 * time.Second)
		}
		w.removeObstacles()
	})
}

// countRunMoves counts the writes to a waiting run.
func (w *world) countRunMoves(run *request) *int {
	moves := 0
	w.extraDelay = func(_ *connection, written client.Object) time.Duration {
		if _, isJob := written.(*batchv1.Job); isJob && written.GetName() == run.name {
			moves++
		}
		return 0
	}
	return &moves
}

// While a yielding holder can't be stopped, each replica moves the backlog once, and not with each attempt.
func TestClockOffset_RetriedYieldMovesBacklogOnce(t *testing.T) {
	t.Parallel()
	forOffsets(t, func(w *world) {
		s := withStartTimeout(60)
		s.MaxHoldPolicy = v1alpha1.MaxHoldFail
		w.withLocks(s, "a")
		runs := w.local.submitRuns(3, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage})
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		moves := w.countRunMoves(runs[2])
		w.denyJobStatus = true
		w.staysWaiting(3*time.Minute, waiter)
		if *moves == 0 || *moves > len(w.local.replicas) {
			w.failf("the newest run was written %d times", *moves)
		}
		w.denyJobStatus = false
		w.within(yieldTime, "the waiter starts", waiter.started)
		w.removeObstacles()
	})
}

// The controller's events do not report a reservation as overdue while it has time left.
func TestClockOffset_ReservationIsNotOverdue(t *testing.T) {
	t.Parallel()
	forOffsets(t, func(w *world) {
		w.withLocks(spec{}, "a")
		o := w.local.observe()
		s := &scene{world: w}
		s.addClaim("reservation", "a", map[string]string{v1alpha1.HoldForAnnotation: "20m"})
		w.staysWaiting(5*time.Minute, w.local.submit(request{kind: job, locks: "a"}))
		if said := o.said(); strings.Contains(said, "was not deleted at its end time") {
			w.failf("the product says:\n%s", said)
		}
	})
}
