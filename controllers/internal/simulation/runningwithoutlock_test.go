package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// drainWithoutLock resumes and suspends a Job while no replica is running, as an earlier replica would have. It returns
// the Job and its pod, which terminates only when the test reports that. The invariants don't count the pod as work.
func (c *cluster) drainWithoutLock(r request) (*request, *pod) {
	c.crashControllers()
	draining := c.submit(r)
	draining.controller.run = func(*pod) {}
	stored := func() *batchv1.Job { return latest(c, draining.controller.job) }
	draining.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
	c.world.within(time.Minute, "the Job has a pod", func() bool { return stored().Status.Active == 1 })
	draining.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
	c.world.within(time.Minute, "the Job is suspended", func() bool { return workload.StateOf(stored()).Stopped })
	c.startControllers()
	c.world.runFor(time.Second)
	return draining, draining.controller.pods[0]
}

// drainingCases combine a Job that is running without its lock with other features.
var drainingCases = map[string]struct {
	spec             spec
	hub              bool
	draining, waiter request
}{
	"mutex":             {draining: request{locks: "a"}, waiter: request{locks: "a"}},
	"hub":               {hub: true, draining: request{locks: "a"}, waiter: request{locks: "a"}},
	"semaphore":         {spec: spec{Capacity: new(int32(1))}, draining: request{locks: "a"}, waiter: request{locks: "a"}},
	"per-key":           {spec: spec{PerKey: true}, draining: request{locks: "a.key"}, waiter: request{locks: "a.key"}},
	"multi-lock Job":    {draining: request{locks: "a,b"}, waiter: request{locks: "b"}},
	"multi-lock waiter": {draining: request{locks: "a"}, waiter: request{locks: "a,b"}},
	"supersede":         {draining: request{locks: "a", group: "g"}, waiter: request{locks: "a", group: "g", cancels: true}},
}

// deletedWhileDraining checks that a Job without a hold blocks the next waiter until its pod has terminated. remove
// deletes the Job while a claim holds the lock.
func deletedWhileDraining(t *testing.T, remove func(w *world, draining *request)) {
	t.Helper()
	for name, c := range drainingCases {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if c.hub {
					w.withHubLock(c.spec)
				} else {
					w.withLocks(c.spec, "a", "b")
				}
				w.local.start(request{kind: claim, locks: c.draining.locks, mode: v1alpha1.Exclusive, duration: 20 * time.Second})
				c.draining.kind, c.waiter.kind = job, job
				draining, pod := w.local.drainWithoutLock(c.draining)
				waiter := w.local.submit(c.waiter)
				w.runFor(time.Second)
				remove(w, draining)
				if w.runUntil(3*time.Minute, waiter.started) {
					w.failf("the waiter started while the pod was terminating")
				}
				pod.report(phaseAfter(143), 143)
				w.within(10*time.Second, "the waiter starts", waiter.started)
			})
		})
	}
}

// A Job that is deleted while its pod is terminating blocks the lock, even if no current replica has suspended it.
func TestRunningWithoutLock_DeletedAfterFailover(t *testing.T) {
	t.Parallel()
	deletedWhileDraining(t, func(_ *world, draining *request) { draining.deleteJob(false) })
}

// The deleted Job blocks the lock although the Job watch has not delivered the deletion.
func TestRunningWithoutLock_DeletedWhileWatchLags(t *testing.T) {
	t.Parallel()
	deletedWhileDraining(t, func(w *world, draining *request) {
		for _, r := range w.local.liveReplicas() {
			r.informers["Job"].busyUntil = w.now + time.Minute
		}
		draining.deleteJob(false)
	})
}

// The deleted Job blocks the lock although only the stored queue still names it.
func TestRunningWithoutLock_DeletedBeforeRestart(t *testing.T) {
	t.Parallel()
	deletedWhileDraining(t, func(w *world, draining *request) {
		draining.deleteJob(false)
		w.runFor(time.Second)
		w.local.crashControllers()
		w.local.startControllers()
	})
}

// A Job that is running without its lock blocks it, even if its own request could never be granted.
func TestRunningWithoutLock_UngrantableJobBlocks(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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

// A Job that is suspended for running without its lock keeps its position, unless it has lost a slot.
func TestRunningWithoutLock_KeepsPosition(t *testing.T) {
	t.Parallel()
	t.Run("resumed by a user", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{Slots: []string{"a1"}}, "a")
			w.local.start(request{kind: claim, locks: "a", duration: 40 * time.Second})
			first := w.local.queue(request{kind: job, locks: "a", jobShape: jobShape{backoffLimit: 6}})
			second := w.local.queue(request{kind: claim, locks: "a", duration: time.Hour})
			first.controller.run = func(*pod) { first.controller.run = first.runPod }
			first.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
			w.expectFirstAfterItsPod(first, second)
		})
	})
	t.Run("former holder of a mutex", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{}, "a")
			first, _ := w.local.startSlowToStop(request{locks: "a"})
			w.local.crashControllers()
			w.local.loseHold("a", first)
			w.local.start(request{kind: program, locks: "a", duration: 40 * time.Second})
			second := w.local.queue(request{kind: claim, locks: "a", duration: time.Hour})
			w.local.startControllers()
			w.expectFirstAfterItsPod(first, second)
		})
	})
}

// expectFirstAfterItsPod ends the pod that a Job has without its lock. The Job must then run before the next waiter.
func (w *world) expectFirstAfterItsPod(first, second *request) {
	w.runFor(10 * time.Second)
	first.controller.pods[0].report(phaseAfter(143), 143)
	w.within(2*time.Minute, "a waiter starts", func() bool { return first.started() || second.started() })
	w.within(0, "it is the first one", first.started)
}
