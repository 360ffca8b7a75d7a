package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A Job that is running without its lock blocks it, even if its own request could never be granted.
func TestRunningWithoutLock_UngrantableJobBlocks(t *testing.T) {
	for name, drain := range map[string]func(*world){
		"run-once work without remember": func(w *world) { w.local.drainWithoutLock(request{kind: job, locks: "a", once: "work"}) },
		"namespace outside the scope": func(w *world) {
			w.local.drainWithoutLock(request{kind: job, locks: "a", guest: true})
			w.local.setScope(lockNamespace)
		},
		"corrected CronJob": func(w *world) {
			s := w.local.startSchedule("cron", request{locks: "a", permits: 2}, 0, time.Hour)
			w.local.drainWithoutLock(s.next)
			s.apply(request{locks: "a"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{Capacity: new(int32(1)), AllowedNamespaces: []string{guestNamespace}}, "a")
				w.local.start(request{kind: claim, locks: "a", duration: 2 * protocol.RepairDelay})
				drain(w)
				w.staysWaiting(3*protocol.RepairDelay, w.local.submit(request{kind: claim, locks: "a"}))
			})
		})
	}
}

// A Job that was resumed without its lock is suspended only after the Job controller has started it. Otherwise its old
// Suspended condition would pass for proof that no pod is being created.
func TestRunningWithoutLock_SuspendedAfterItsStart(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		intruder := w.local.queue(request{kind: job, locks: "a"})
		intruder.controller.run = func(*pod) {}
		intruder.controller.behindUntil = w.now + 10*time.Second
		intruder.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
		w.within(20*time.Second, "the Job looks stopped", func() bool { return workload.StateOf(intruder.storedJob()).Stopped })
		w.within(0, "its pod was created before that", func() bool { return len(intruder.controller.pods) == 1 })
	})
}
