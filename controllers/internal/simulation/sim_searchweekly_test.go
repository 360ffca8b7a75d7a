package simulation

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// deleteLock deletes a lock even if it is held, as the deletion of its namespace or its CRD does. Its holders then work
// without a hold (docs/concepts/guarantees.md#administration).
func (c *cluster) deleteLock(name string) {
	must(c.delete("admin", c.lock(name)))
	for _, r := range c.world.runs {
		r.lostLock = r.lostLock || r.uses(name)
	}
}

// setUninstalling sets or clears the deletionTimestamp of the CRD.
func (c *cluster) setUninstalling(deleted *metav1.Time) {
	c.apply(change{object: &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: "distlocks.distlock.dev", UID: "local", DeletionTimestamp: deleted}}})
}

func withGuestLock(w *world) { w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a") }

func withFailover(w *world) {
	w.withHubLock(spec{})
	w.local.editSpec("a", func(s *spec) { s.Hub.LostAfterSeconds = new(int32(60)) })
	w.runFor(time.Second)
}

// weeklyScenarios are searched once a week. The flag -skip-weekly omits them.
var weeklyScenarios = []searchScenario{
	{
		// The Job's timeout is due just after the lock has become free. A failed replica delays the grant
		// (docs/concepts/guarantees.md#behavior-during-outages), so the Job may time out.
		name:  "timeout",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: 5 * time.Second})
			w.local.submit(request{kind: job, locks: "a", timeout: 6, duration: briefWork})
			w.runFor(time.Second)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded + "|" + v1alpha1.ReasonWaitTimeout, succeeded},
	},
	{
		// The holder deploys a new version of a CronJob whose run is waiting.
		name:  "outdated-run",
		setUp: withMutex,
		script: func(w *world) {
			cron := w.local.createCronJob("cron", "a")
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			w.local.queue(request{kind: job, locks: "a", cronJob: cron, failsIfOutdated: true})
			w.local.editCronJob(cron, changeImage)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		outcomes: []string{succeeded, v1alpha1.ReasonOutdated, succeeded},
	},
	{
		// A stuck run and its backlog fail once their CronJob is corrected.
		name:  "repair",
		setUp: func(w *world) { w.withLocks(withStartTimeout(10), "a") },
		script: func(w *world) {
			cron := w.local.createCronJob("cron", "a")
			w.local.submitRuns(2, request{locks: "a", obstacle: badImage, cronJob: cron})
			cron = w.local.editCronJob(cron, changeImage)
			w.local.stepStart(request{kind: job, locks: "a", cronJob: cron, duration: lastingWork})
		},
		outcomes: []string{v1alpha1.ReasonOutdated, v1alpha1.ReasonOutdated, succeeded},
	},
	{
		// Two runs have the same scheduled time. The controller deletes the second.
		name:  "scheduled-once",
		setUp: withRecords,
		script: func(w *world) {
			run := request{kind: job, locks: "a", once: "x", scheduled: true, scheduledTime: 60, duration: briefWork}
			w.local.stepStart(run)
			w.local.submit(run)
			run.scheduledTime, run.duration = 120, lastingWork
			w.local.stepStart(run)
		},
		outcomes: []string{succeeded, v1alpha1.ReasonAlreadyDone, succeeded},
	},
	{
		// Three CronJobs have the same run-once name. Of the two whose runs are skipped, one declares that it shares the work.
		// The CronJobs precede the faults, because only a cache shows them (docs/reference/controller.md#stale-caches).
		name: "shared-once-name",
		setUp: func(w *world) {
			w.local.createShapedCronJob(cronJobShape{name: "first", once: "x"})
			w.local.createShapedCronJob(cronJobShape{name: "copied", once: "x"})
			w.local.createShapedCronJob(cronJobShape{name: "declared", once: "x", ifDone: "Skip"})
			withRecords(w)
		},
		script: func(w *world) {
			runOf := func(cronJob string) request {
				cron := w.local.store["CronJob"][lockKey(cronJob)].(*batchv1.CronJob)
				return request{kind: job, locks: "a", once: "x", scheduled: true, scheduledTime: 60, cronJob: cron, duration: briefWork}
			}
			w.local.stepStart(runOf("first"))
			w.local.submit(runOf("copied"))
			w.local.submit(runOf("declared"))
			w.step("all runs end", w.allEnded)
		},
		outcomes: []string{succeeded, v1alpha1.ReasonOnceNameShared, v1alpha1.ReasonAlreadyDone},
	},
	{
		// The Job is deleted as soon as it has finished, as with a history limit or a TTL of zero.
		name:  "once-deleted",
		setUp: withRecords,
		script: func(w *world) {
			first := w.local.stepStart(request{kind: job, locks: "a", once: "x", duration: briefWork})
			second := w.local.submit(request{kind: job, locks: "a", once: "x"})
			w.step("the Job finishes", first.ended)
			first.deleteJob(false)
			first.controller.collectGarbage(false)
			witnesses := slices.DeleteFunc(w.local.liveReplicas(), func(r *replica) bool { return !r.hasCached(first) })
			w.stepWithin(stepTime+w.countedAgain(protocol.PodCreationGrace), "the hold ends", func() bool { return !w.local.holds(first) })
			// The controller must observe the success first (docs/reference/options.md#when-finished-work-runs-again). So the
			// work may run again only if a replica that never saw the Job has ended the hold, because no other was healthy.
			couldRecord := func(r *replica) bool { return r.name == w.lastWriter || !w.plan.impairs(r) }
			isUnobserved := !w.local.holds(first) && !slices.ContainsFunc(witnesses, couldRecord)
			if isUnobserved && len(w.local.lock("a").Status.Done) == 0 {
				first.runs[0].succeeded = false
				w.step("the work runs again", second.started)
			}
			w.step("the second Job ends", second.ended)
		},
		outcomes:              []string{succeeded, v1alpha1.ReasonAlreadyDone + "|" + succeeded}, // the run-once invariant tells them apart
		unknownToHistoryCheck: true,                                                              // it does not know that limit
	},
	{
		// The hold is revoked between the grant and the start of the Job.
		name:  "revoked-handover",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			next := w.local.queue(request{kind: job, jobShape: withRetry, locks: "a", duration: 20 * time.Second})
			last := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			next.stepHolds()
			w.local.revoke("a")
			w.step("the last claim starts", last.started)
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		name:  "failed-handover",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			next := w.local.queue(request{kind: job, locks: "a", duration: 20 * time.Second})
			last := w.local.submit(request{kind: claim, locks: "a", duration: lastingWork})
			next.stepHolds()
			w.local.revoke("a")
			w.local.failJobs("a")
			w.step("the last claim starts", last.started)
		},
		outcomes: []string{succeeded, v1alpha1.ReasonRevoked, succeeded},
	},
	{
		name:  "lowered-capacity",
		setUp: func(w *world) { w.withLocks(spec{Capacity: new(int32(2))}, "a") },
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			w.local.stepStart(request{kind: claim, locks: "a", duration: 20 * time.Second})
			waiter := w.local.submit(request{kind: job, locks: "a", duration: lastingWork})
			w.local.editSpec("a", func(s *spec) { s.Capacity = nil })
			w.step("the waiter starts", waiter.started)
			if waiter.started() && w.requests[1].isRunning() {
				w.failf("capacity: the waiter has started beside a holder")
			}
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// The limit is raised just before the holder reaches it.
		name: "raised-max-hold",
		setUp: func(w *world) {
			w.withLocks(spec{MaxHoldSeconds: new(int32(10)), MaxHoldPolicy: v1alpha1.MaxHoldFail}, "a")
		},
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, locks: "a", duration: 20 * time.Second})
			w.runFor(5 * time.Second)
			w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(600)) })
			w.step("the Job ends", holder.ended)
		},
		outcomes: []string{succeeded},
	},
	{
		// A Job with retries reaches the limit. It has run, so it fails.
		name:  "max-hold",
		setUp: func(w *world) { w.withLocks(spec{MaxHoldSeconds: new(int32(200))}, "a") },
		script: func(w *world) {
			w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
			w.runFor(190 * time.Second)
			w.local.stepStart(request{kind: claim, locks: "a", duration: lastingWork})
		},
		noRestart: true,
		outcomes:  []string{v1alpha1.ReasonMaxHoldExceeded, succeeded},
	},
	{
		// A member's Job with retries reaches the limit of the hub, and fails too.
		name: "max-hold-at-hub",
		setUp: func(w *world) {
			withHub(w)
			w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(10)) })
			w.runFor(time.Second)
		},
		script: func(w *world) {
			hung := w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
			w.step("the Job fails", hung.ended)
			w.hub.stepStart(request{kind: claim, locks: "a", duration: briefWork})
		},
		noRestart:             true,
		outcomes:              []string{v1alpha1.ReasonMaxHoldExceeded, succeeded},
		unknownToHistoryCheck: true, // it does not model hubs
	},
	{
		// A held key follows the lowered capacity of its parent.
		name:  "key-capacity",
		setUp: withKeysForTwo,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: claim, locks: "a.1", duration: 20 * time.Second})
			w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(1)) })
			w.runFor(time.Second)
			w.local.stepStartAfter(holder, request{kind: job, locks: "a.1", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// A parent gets slots and loses them again. Its key must be free for each change.
		name:  "key-behind-parent",
		setUp: withKeysForTwo,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a.1", duration: 10 * time.Second})
			w.local.editSpec("a", func(s *spec) { s.Capacity, s.Slots = nil, []string{"a1"} })
			w.runFor(time.Second)
			w.local.stepStart(request{kind: program, locks: "a.1", duration: 10 * time.Second})
			w.local.editSpec("a", func(s *spec) { s.Slots = nil })
			w.local.stepStart(request{kind: claim, locks: "a.1", duration: lastingWork})
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// A multi-lock request waits for two keys, one of which must be free before it can follow its parent.
		name:  "key-multi-lock",
		setUp: func(w *world) { w.withLocks(spec{PerKey: true, Remember: 5}, "a") },
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a.1", duration: 10 * time.Second})
			waiter := w.local.submit(request{kind: job, locks: "a.1,a.2", duration: lastingWork})
			w.runFor(time.Second)
			w.local.editSpec("a", func(s *spec) { s.Remember = 0 })
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The controller finds a stored key that a user has edited. That key outlasts the retention, and keeps its capacity.
		name: "detached-key",
		setUp: func(w *world) {
			w.keyRetention = 10 * time.Second
			withKeysForTwo(w)
			w.local.complete(request{kind: claim, locks: "a.1"})
			w.local.crashControllers()
			w.local.editSpec("a.1", func(s *spec) { s.Capacity = new(int32(1)) })
		},
		script: func(w *world) {
			w.startControllers()
			w.runFor(2 * w.keyRetention)
			w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(3)) })
			holder := w.local.stepStart(request{kind: claim, locks: "a.1", duration: 10 * time.Second})
			w.local.stepStartAfter(holder, request{kind: claim, locks: "a.1", duration: lastingWork})
			w.step("the key is detached", func() bool { return protocol.ParentRef(w.local.lock("a.1")) == nil })
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// The controller finds a stored parent with a holder and a waiter. It grants nothing until the lock is no parent.
		name: "held-parent",
		setUp: func(w *world) {
			withMutex(w)
			w.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
			w.local.queue(request{kind: job, locks: "a", duration: lastingWork})
			w.local.crashControllers()
			w.local.editSpec("a", func(s *spec) { s.PerKey = true })
		},
		script: func(w *world) {
			waiter := w.requests[1]
			w.startControllers()
			w.staysWaiting(20*time.Second, waiter)
			w.local.editSpec("a", func(s *spec) { s.PerKey = false })
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// The free lock is deleted, and created again while a Job waits for it.
		name:  "recreated-lock",
		setUp: withMutex,
		script: func(w *world) {
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			w.step("the lock is free", func() bool { return canRecreate(w.local.lock("a")) })
			if !canRecreate(w.local.lock("a")) {
				return // a held lock cannot be deleted
			}
			w.local.deleteLock("a")
			waiter := w.local.queue(request{kind: job, locks: "a", duration: lastingWork})
			w.local.createLock("a", spec{})
			w.step("the waiter starts", waiter.started)
			w.local.submit(request{kind: claim, locks: "a"})
		},
		outcomes: []string{succeeded, succeeded, succeeded},
	},
	{
		// The lock's namespace is deleted and created again, while a Job from another namespace holds the lock. Without a
		// retry, that Job would fail if the controller could not read its pods.
		name:  "recreated-namespace",
		setUp: withGuestLock,
		script: func(w *world) {
			w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", guest: true, duration: 30 * time.Second})
			allowed := w.local.lock("a").Spec
			w.local.deleteLock("a")
			w.runFor(time.Second)
			w.local.createLock("a", allowed)
			w.local.stepStart(request{kind: claim, locks: "a", duration: briefWork})
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model requests from other namespaces
	},
	{
		// The CRDs are deleted while one Job runs and one waits. They return after the first has finished.
		name:  "uninstall",
		setUp: withMutex,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, locks: "a", duration: 20 * time.Second})
			waiter := w.local.queue(request{kind: job, locks: "a", duration: lastingWork})
			w.local.setUninstalling(new(metav1.Now()))
			w.local.deleteLock("a")
			w.step("the holder ends", holder.ended)
			if len(holder.runs) > 1 || waiter.started() {
				w.failf("uninstall: a Job was stopped or started")
			}
			w.local.setUninstalling(nil)
			w.local.createLock("a", spec{})
			w.step("the waiter starts", waiter.started)
		},
		outcomes: []string{succeeded, succeeded},
	},
	{
		// A member is cut off while its Job waits, and returns while the next waiter at the hub works.
		name:  "lost-member-waits",
		setUp: withHub,
		script: func(w *world) {
			w.hub.stepStart(request{kind: claim, locks: "a", duration: briefWork})
			w.local.queue(request{kind: job, locks: "a", duration: briefWork})
			w.partition(80 * time.Second)
			w.hub.stepStart(request{kind: claim, locks: "a", duration: 40 * time.Second})
		},
		outcomes:              []string{succeeded, succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model hubs
	},
	{
		// A member is cut off while its Job holds the lock, so it stops the Job and the hub grants the lock again.
		name:  "lost-member-holds",
		setUp: withFailover,
		script: func(w *world) {
			holder := w.local.stepStart(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
			holder.duration = briefWork
			w.partition(330 * time.Second)
			waiter := w.hub.submit(request{kind: claim, locks: "a", duration: time.Minute})
			w.runFor(90 * time.Second)
			// The Job should have stopped by now, but nothing stops it if the member's controller is also down
			// (docs/locks/multi-cluster.md#automatic-failover).
			isAwake := func(r *replica) bool { return r.pausedUntil <= w.now }
			if holder.isRunning() && !slices.ContainsFunc(w.local.liveReplicas(), isAwake) {
				w.end(holder.runs[0])
			}
			w.runFor(160 * time.Second)
			w.stepWithin(stepTime+w.countedAgain(time.Minute), "the waiter starts", waiter.started)
		},
		outcomes:              []string{succeeded, succeeded},
		unknownToHistoryCheck: true, // it does not model hubs
	},
}
