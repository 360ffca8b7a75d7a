package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A Job without a CronJob runs under the controller's real event recorder, which can't record an event without an object.
func TestJob_RunsWithRealRecorder(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		scheme := runtime.NewScheme()
		builder := runtime.NewSchemeBuilder(batchv1.AddToScheme, v1alpha1.AddToScheme)
		if err := builder.AddToScheme(scheme); err != nil {
			w.failf("%v", err)
		}
		recorder := events.NewRecorder(nil, scheme, offsetClock(0))
		w.local.reconfigure(func(o *reconciler.Options) { o.Cluster.Events = recorder })
		work := w.local.start(request{kind: job, locks: "a"})
		w.within(time.Minute, "the Job succeeds", func() bool { return work.outcome == succeeded })
	})
}

// A run that is too far back in the queue to be read loses its access to the lock. It must still fail once its CronJob has been
// corrected, or no further run would be created.
func TestRepair_UnreadRunBecomesDisallowed(t *testing.T) {
	for name, c := range map[string]struct {
		holder     requestKind
		guestAhead bool
		// followerFirst lets the follower update the lock before the leader sees the change.
		followerFirst bool
	}{
		"behind a waiter":             {holder: claim},
		"the follower has been first": {holder: program, guestAhead: true, followerFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				protocol.Limits.StoredQueue = 1
				w.singleReplica = !c.followerFirst
				w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
				w.local.start(request{kind: c.holder, locks: "a", duration: time.Hour})
				w.local.queue(request{kind: job, locks: "a", guest: c.guestAhead})
				cron := w.local.createGuestCronJob("a")
				run := w.local.queue(request{kind: job, locks: "a", guest: true, cronJob: cron})
				w.runFor(5 * time.Second)
				if c.followerFirst {
					w.pause(w.local.liveReplicas()[0].process, 3*time.Second)
				}
				w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
				corrected := clone(cron)
				corrected.Annotations[v1alpha1.LockAnnotation] = "own"
				must(w.local.update("user", corrected, false))
				w.within(protocol.RepairDelay+time.Minute, "the run fails", func() bool { return run.outcome == v1alpha1.ReasonOutdated })
			})
		})
	}
}

// createGuestCronJob stores a CronJob in guestNamespace, which requests a lock in lockNamespace.
func (c *cluster) createGuestCronJob(lock string) *batchv1.CronJob {
	cron := clone(c.createCronJob("cron", lockNamespace+"/"+lock))
	cron.ObjectMeta = metav1.ObjectMeta{Namespace: guestNamespace, Name: cron.Name, Annotations: cron.Annotations, ManagedFields: cron.ManagedFields}
	return must(c.create("user", cron)).(*batchv1.CronJob)
}

// A multi-lock run that is too far back to be read is also repaired if one of its locks has become too small for it.
func TestRepair_UnreadMultiLockRunExceedsCapacity(t *testing.T) {
	withOneReplica(t, func(w *world) {
		protocol.Limits.MultiLock = 2
		w.withLocks(spec{Capacity: new(int32(2))}, "a", "b")
		w.local.start(request{kind: claim, locks: "a,b", mode: v1alpha1.Exclusive, duration: time.Hour})
		w.local.submitRuns(protocol.Limits.MultiLock, request{locks: "a,b"})
		s := w.local.startSchedule("cron", request{locks: "a,b", permits: 2}, 1, time.Hour)
		w.runFor(5 * time.Second)
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(1)) })
		s.apply(request{locks: "a,b"})
		w.within(protocol.RepairDelay+time.Minute, "the run fails", func() bool { return s.runs[0].outcome == v1alpha1.ReasonOutdated })
	})
}

// A replica that has seen a grant measures maxHoldSeconds itself, so a jump of the API server's clock stops no holder early.
func TestMaxHold_StoredTimeLooksOld(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(100))}, "a")
		holder := w.local.start(request{kind: claim, locks: "a", duration: 30 * time.Second})
		w.local.editStatus("a", func(s protocol.State) protocol.State {
			s.Status.TokenTimes = []v1alpha1.TokenTime{{FencingToken: s.Status.FencingToken, Time: metav1.NewTime(time.Now().Add(-time.Hour))}}
			return s
		})
		w.within(time.Minute, "the holder succeeds", func() bool { return holder.outcome == succeeded })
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

// A Job that is suspended for running without its lock keeps its position, unless it has lost a slot.
func TestRunningWithoutLock_KeepsPosition(t *testing.T) {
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

// A waiter for a missing lock in another namespace times out, however many others keep waiting for that lock.
func TestMissingLock_GuestTimesOutBehindOthers(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{})
		for range 5 {
			w.local.queue(request{kind: job, locks: "a", guest: true})
		}
		last := w.local.submit(request{kind: job, locks: "a", guest: true, timeout: 5})
		w.within(30*time.Second, "the Job times out", func() bool { return last.outcome == v1alpha1.ReasonWaitTimeout })
	})
}
