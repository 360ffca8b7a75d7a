package simulation

import (
	"fmt"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
)

// Locks whose writes always conflict do not occupy all workers.
func TestConflicts_OtherLocksAreServed(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.intercept = func(_ *connection, op operation) error {
			if op.kind == "DistLock" && op.written != nil && op.name != "a" {
				return apierrors.NewConflict(resourceOf(op.written), op.name, errModified)
			}
			return nil
		}
		for i := range reconciler.Workers {
			name := fmt.Sprint("busy-", i)
			w.local.createLock(name, spec{})
			w.local.submit(request{kind: claim, locks: name})
		}
		w.runFor(100 * time.Millisecond)
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		w.within(2*time.Second, "the claim is granted", waiter.started)
	})
}

// slowDownJobWrites makes each write of a Job take a second.
func (w *world) slowDownJobWrites() {
	w.extraDelay = func(_ *connection, written client.Object) time.Duration {
		if _, isJob := written.(*batchv1.Job); isJob {
			return time.Second
		}
		return 0
	}
}

// While a long backlog is being failed, the lock's other requests are still served.
func TestBacklog_FailingLeavesTimeForOthers(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(withStartTimeout(30), "a")
		cron := w.local.createCronJob("cron", "a")
		runs := w.local.submitRuns(20, request{locks: "a", cronJob: cron, obstacle: badImage})
		w.local.editCronJob(cron, changeImage)
		w.slowDownJobWrites()
		w.within(time.Minute, "a waiting run fails", runs[1].ended)
		waiter := w.local.submit(request{kind: claim, locks: "a", timeout: 1})
		w.within(10*time.Second, "the claim times out", waiter.ended)
	})
}

// Storing why many Jobs are waiting does not hold up the lock's other requests.
func TestWaitReason_ManyWritesLeaveTimeForOthers(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.local.createLock("a", spec{Capacity: new(int32(1))})
		for range 30 {
			w.local.submit(request{kind: job, locks: "a", permits: 2})
		}
		w.slowDownJobWrites()
		w.startControllers()
		w.runFor(time.Second)
		w.local.start(request{kind: claim, locks: "a"})
	})
}
