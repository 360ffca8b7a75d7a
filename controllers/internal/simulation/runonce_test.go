package simulation

import (
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A handover does not repeat finished work.
func TestRunOnce_Handover(t *testing.T) {
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}

// A member does not repeat work that an application finished at the hub.
func TestRunOnce_MemberSkipsWorkDoneAtHub(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{Remember: 10})
		w.hub.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}

// Shared claims run the same work once, and different work concurrently.
func TestRunOnce_SharedClaims(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: program, locks: "a", duration: 5 * time.Second})
		for _, work := range []string{"w", "w", "x"} {
			w.local.submit(request{kind: claim, locks: "a", once: work, mode: v1alpha1.Shared, duration: time.Minute})
		}
		w.within(10*time.Second, "w and x run", func() bool { return len(w.runs) == 3 })
	})
}

// Work is recorded if its claim is deleted while the controller is paused.
func TestRunOnce_ClaimDeletedWhileControllerStalls(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: claim, locks: "a", once: "w", duration: 5 * time.Second, deletesClaimEarly: true})
		w.local.submit(request{kind: claim, locks: "a", once: "w"})
		w.runFor(time.Second)
		for _, r := range w.local.replicas {
			w.pause(r.process, 10*time.Second)
		}
	})
}

// Scheduled runs and named work do not evict each other's records.
func TestRunOnce_SeparateRecordLimits(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 2}, "a")
		for _, work := range []string{"schema-1", "report@60", "report@120", "report@180", "schema-1", "schema-2", "schema-3", "report@120"} {
			w.local.complete(request{kind: claim, locks: "a", once: work})
		}
		if got, want := w.local.lock("a").Status.Done, []string{"report@120", "report@180", "schema-2", "schema-3"}; !slices.Equal(got, want) {
			w.failf("status.done is %v, want %v", got, want)
		}
	})
}

// Orphaned scheduled runs do not count as the same work.
func TestRunOnce_OrphanedScheduledRuns(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		for _, tick := range []int64{60, 120, 120, 180} {
			w.local.submit(request{kind: job, locks: "a", once: "report", scheduledTime: tick})
		}
	})
}

// Waiters for finished work do not hide the next waiter.
func TestRunOnce_AlreadyDoneWaitersDoNotBlockQueue(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: claim, locks: "a", once: "w", duration: 10 * time.Second})
		for range 4 * v1alpha1.MaxQueue {
			w.local.submit(request{kind: claim, locks: "a", once: "w"})
		}
		next := w.local.submit(request{kind: claim, locks: "a"})
		w.within(time.Minute, "w is recorded", func() bool { return len(w.local.lock("a").Status.Done) > 0 })
		if holders := w.local.lock("a").Status.Holders; len(holders) != 1 || holders[0].Ref.Name != next.name {
			w.failf("the release did not hand over to %s", next.name)
		}
	})
}

// Work that succeeds just as it is revoked is recorded.
func TestRunOnce_SuccessRacesRevoke(t *testing.T) {
	for seed := range uint64(20) {
		simulate(t, seed, func(w *world) {
			w.withLocks(spec{Remember: 5}, "a")
			w.local.start(request{kind: job, locks: "a", once: "w"})
			w.local.submit(request{kind: job, locks: "a", once: "w"})
			w.runFor(time.Second + time.Millisecond)
			w.local.revoke("a")
			w.settle()
		})
	}
}

// A run whose scheduled time another CronJob has recorded fails if that CronJob does other work. Otherwise it is deleted, as it
// is if the CronJobs can't be listed. The lock keeps serving in each case.
func TestRunOnce_CopiedCronJob(t *testing.T) {
	otherWork := func(s *batchv1.CronJobSpec) { s.JobTemplate.Spec.Template.Spec.Containers[0].Args = []string{"backup"} }
	for name, c := range map[string]struct {
		editOriginal           func(*batchv1.CronJobSpec)
		hub, unlistable, fails bool
	}{
		"other work":          {editOriginal: otherWork, fails: true},
		"other work at a hub": {editOriginal: otherWork, hub: true, fails: true},
		"no list":             {editOriginal: otherWork, unlistable: true},
		"another tag":         {editOriginal: func(s *batchv1.CronJobSpec) { s.JobTemplate.Spec.Template.Spec.Containers[0].Image += ":2" }},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if c.hub {
					w.withHubLock(spec{Remember: 10})
				} else {
					w.withLocks(spec{Remember: 10}, "a")
				}
				nightly := func(name string) *batchv1.CronJob {
					cron := clone(w.local.createCronJob(name, "a"))
					cron.Annotations[v1alpha1.OnceAnnotation] = "nightly"
					return must(w.local.update("user", cron, false)).(*batchv1.CronJob)
				}
				run := request{kind: job, locks: "a", once: "nightly", scheduledTime: 3600}
				run.cronJob = w.local.editCronJob(nightly("original"), c.editOriginal)
				w.local.complete(run)
				if c.unlistable {
					w.unlistable = "CronJob"
				}
				run.cronJob = nightly("copy")
				second := w.local.submit(run)
				w.local.start(request{kind: job, locks: "a"})
				w.within(30*time.Second, "the second run ends", second.ended)
				failed, deleted := second.outcome == v1alpha1.ReasonOnceNameShared, latest(w.local, second.object.(*batchv1.Job)) == nil
				if second.started() || failed != c.fails || deleted == c.fails {
					w.failf("the outcome is %q, and the run was deleted: %t", second.outcome, deleted)
				}
			})
		})
	}
}

// A Job whose work is already done completes, so that a pipeline continues.
func TestRunOnce_SkippedJobCompletes(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 1}, "a")
		w.local.complete(request{kind: job, locks: "a", once: "work"})
		skipped := w.local.submit(request{kind: job, locks: "a", once: "work"})
		w.within(10*time.Second, "the Job completes", func() bool { return workload.HasCondition(skipped.storedJob(), batchv1.JobComplete) })
	})
}

// Skipping a Job that is not a scheduled run needs no list of CronJobs, so a slow list delays neither that Job nor the lock.
func TestRunOnce_SkippedJobIgnoresCronJobs(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 1}, "a")
		w.local.complete(request{kind: job, locks: "a", once: "work"})
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "list" && op.kind == "CronJob" {
				w.sleep(3 * time.Second)
			}
			return nil
		}
		skipped := w.local.submit(request{kind: job, locks: "a", once: "work"})
		w.within(2*time.Second, "the Job completes", func() bool { return workload.HasCondition(skipped.storedJob(), batchv1.JobComplete) })
	})
}

// A finished multi-lock Job that is edited does not record work which it has not done.
func TestRunOnce_EditedMultiLockJob(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 5}, "a", "b")
		edited := w.local.start(request{kind: job, locks: "a,b", duration: 5 * time.Second})
		w.local.crashControllers()
		w.within(time.Minute, "the Job ends", edited.ended)
		edited.editFinishedJob()
		w.local.startControllers()
		w.local.start(request{kind: job, locks: "a", once: "edited"})
	})
}
