package simulation

import (
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A run that has long been slow to start is repaired as soon as its pod turns out to be broken.
func TestRepair_SlowPodBreaksLater(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		run := w.local.queue(request{kind: job, locks: "a", cronJob: cron, obstacle: slowPull})
		w.local.editCronJob(cron, changeImage)
		w.runFor(protocol.DefaultStartTimeout + time.Minute)
		run.controller.pods[0].keepPending(badImage)
		w.within(yieldTime, "the run fails", func() bool { return run.outcome == v1alpha1.ReasonOutdated })
	})
}

// A run whose key can't be created yet has no fault, so a change of its CronJob's lock does not fail it.
func TestRepair_SparesRunWaitingForKey(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "create" {
				return apierrors.NewForbidden(resourceOf(op.written), op.name, errors.New("exceeded quota"))
			}
			return nil
		}
		s := w.local.startSchedule("cron", request{locks: "a.1"}, 1, time.Hour)
		s.apply(request{locks: "a.2"})
		w.staysWaiting(2*protocol.RepairDelay, s.runs[0])
		w.intercept = nil
		w.within(time.Minute, "the run starts", s.runs[0].started)
	})
}

// A run is not compared with another CronJob that has the name of its own.
func TestOutdated_RecreatedCronJob(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		cron := w.local.createCronJob("cron", "a")
		run := w.local.queue(request{kind: job, locks: "a", cronJob: cron, failsIfOutdated: true})
		must(w.local.delete("user", cron))
		w.local.editCronJob(w.local.createCronJob("cron", "a"), func(s *batchv1.CronJobSpec) { s.Suspend = new(true) })
		w.within(20*time.Second, "the run starts", run.started)
	})
}
