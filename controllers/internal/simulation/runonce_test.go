package simulation

import (
	"cmp"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A handover does not repeat finished work.
func TestRunOnce_Handover(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}

// A member does not repeat work that an application finished at the hub.
func TestRunOnce_MemberSkipsWorkDoneAtHub(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{Remember: 10})
		w.hub.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}

// Shared claims run the same work once, and different work concurrently.
func TestRunOnce_SharedClaims(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		for _, tick := range []int64{60, 120, 120, 180} {
			w.local.submit(request{kind: job, locks: "a", once: "report", scheduledTime: tick})
		}
	})
}

// Waiters for finished work do not hide the next waiter.
func TestRunOnce_AlreadyDoneWaitersDoNotBlockQueue(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
	for seed := range uint64(20) {
		simulate(t, seed, func(w *world) {
			w.withLocks(spec{MaxHoldPolicy: requeue, Remember: 5}, "a")
			w.local.start(request{kind: job, locks: "a", once: "w"})
			w.local.submit(request{kind: job, locks: "a", once: "w"})
			w.runFor(time.Second + time.Millisecond)
			w.local.revoke("a")
			w.settle()
		})
	}
}

// A run whose scheduled time is recorded fails if another CronJob could have written the record, unless its own CronJob
// declares that the work is shared. Otherwise it is deleted. The lock keeps serving in each case.
func TestRunOnce_SharedName(t *testing.T) {
	t.Parallel()
	const (
		named   = `and CronJob other also has distlock.dev/once: "nightly". If the CronJobs do the same work, annotate each with distlock.dev/if-done: Skip. Otherwise`
		unnamed = "and a CronJob in another namespace also has"
	)
	for name, c := range map[string]struct {
		own, other cronJobShape
		hub        bool
		failure    string
	}{
		"a copy":                       {failure: named},
		"a copy at a hub":              {hub: true, failure: named},
		"a copy with a short name":     {other: cronJobShape{lock: "a"}, failure: named},
		"a request in the jobTemplate": {other: cronJobShape{inTemplate: true}, failure: named},
		"only the other is declared":   {other: cronJobShape{ifDone: "Skip"}, failure: named},
		"a copy in a guest namespace":  {other: cronJobShape{namespace: guestNamespace}, failure: unnamed},
		"a guest with the same name":   {other: cronJobShape{namespace: guestNamespace, name: "own"}, failure: unnamed},
		"the run is the guest":         {own: cronJobShape{namespace: guestNamespace}, failure: unnamed},
		"declared":                     {own: cronJobShape{ifDone: "Skip"}},
		"declared in another spelling": {own: cronJobShape{ifDone: " skip"}},
		"declared at a hub":            {own: cronJobShape{ifDone: "Skip"}, hub: true},
		"the other is suspended":       {other: cronJobShape{suspended: true}},
		"another run-once name":        {other: cronJobShape{once: "weekly"}},
		"another lock":                 {other: cronJobShape{lock: "b"}},
		"another namespace's own lock": {other: cronJobShape{namespace: guestNamespace, lock: "a"}},
		"a namespace without access":   {other: cronJobShape{namespace: "outsider"}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if c.hub {
					w.withHubLock(spec{Remember: 10})
				} else {
					w.withLocks(spec{Remember: 10, AllowedNamespaces: []string{guestNamespace}}, "a")
				}
				own, other := c.own, c.other
				own.name, own.once = "own", "nightly"
				other.name, other.once = cmp.Or(other.name, "other"), cmp.Or(other.once, "nightly")
				w.local.createShapedCronJob(other)
				run := request{kind: job, locks: "a", once: "nightly", scheduledTime: 3600, guest: own.namespace == guestNamespace}
				run.cronJob = w.local.createShapedCronJob(own)
				w.local.complete(run)
				second := w.local.submit(run)
				w.local.start(request{kind: job, locks: "a"})
				w.expectDiscarded(second, v1alpha1.ReasonOnceNameShared, c.failure)
			})
		})
	}
}

// The same CronJob in another cluster is no reason to fail.
func TestRunOnce_SameCronJobAtHub(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Remember: 10})
		run := request{kind: job, locks: "a", once: "nightly", scheduledTime: 3600}
		run.cronJob = w.hub.createShapedCronJob(cronJobShape{name: "at-hub", once: "nightly"})
		w.hub.complete(run)
		run.cronJob = w.local.createShapedCronJob(cronJobShape{name: "in-member", once: "nightly"})
		w.expectDiscarded(w.local.submit(run), "", "")
	})
}

// The controller follows changes of the CronJobs, and sends no request for them when it skips a run.
func TestRunOnce_SkipUsesCachedCronJobs(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		other := w.local.createShapedCronJob(cronJobShape{name: "other", once: "nightly"})
		run := request{kind: job, locks: "a", once: "nightly", scheduledTime: 3600}
		run.cronJob = w.local.createShapedCronJob(cronJobShape{name: "own", once: "nightly"})
		w.local.complete(run)
		w.intercept = func(_ *connection, op operation) error {
			if op.kind == "CronJob" {
				w.failf("a skip has sent the request %+v", op)
			}
			return nil
		}
		w.expectDiscarded(w.local.submit(run), v1alpha1.ReasonOnceNameShared, "CronJob other")
		w.local.editCronJob(other, func(s *batchv1.CronJobSpec) { s.Suspend = new(true) })
		w.runFor(time.Second)
		w.expectDiscarded(w.local.submit(run), "", "")
	})
}

// A Job whose work is already done completes, so that a pipeline continues.
func TestRunOnce_SkippedJobCompletes(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 1}, "a")
		w.local.complete(request{kind: job, locks: "a", once: "work"})
		skipped := w.local.submit(request{kind: job, locks: "a", once: "work"})
		w.within(10*time.Second, "the Job completes", func() bool { return workload.HasCondition(skipped.storedJob(), batchv1.JobComplete) })
	})
}

// A Job without a scheduled time completes, even if CronJobs share its run-once name.
func TestRunOnce_SkippedJobIgnoresCronJobs(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 1}, "a")
		w.local.createShapedCronJob(cronJobShape{name: "first", once: "work"})
		w.local.createShapedCronJob(cronJobShape{name: "second", once: "work"})
		w.local.complete(request{kind: job, locks: "a", once: "work"})
		skipped := w.local.submit(request{kind: job, locks: "a", once: "work"})
		w.within(2*time.Second, "the Job completes", func() bool { return workload.HasCondition(skipped.storedJob(), batchv1.JobComplete) })
	})
}

// A finished multi-lock Job that is edited does not record work which it has not done.
func TestRunOnce_EditedMultiLockJob(t *testing.T) {
	t.Parallel()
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
