package simulation

import (
	"errors"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A user can delete a run just before any of the controller's requests for it. The next waiter still gets the lock.
func TestVanishingJob_BeforeEachRequest(t *testing.T) {
	t.Parallel()
	stuckRuns := func(w *world) []*request {
		return w.local.submitRuns(2, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage})
	}
	for name, c := range map[string]struct {
		victim string
		submit func(*world)
	}{
		"outdated holder":                 {victim: "j0", submit: func(w *world) { w.local.editCronJob(stuckRuns(w)[0].cronJob, changeImage) }},
		"run behind a holder that yields": {victim: "j1", submit: func(w *world) { stuckRuns(w) }},
		"corrected run": {victim: "j0", submit: func(w *world) {
			s := w.local.startSchedule("cron", request{locks: "typo"}, 1, time.Hour)
			s.apply(request{locks: "a"})
			w.runFor(protocol.RepairDelay)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for point, reached := 1, true; reached && !t.Failed(); point++ {
				withOneReplica(t, func(w *world) {
					requests := 0
					w.intercept = func(_ *connection, op operation) error {
						if op.kind != "Job" || op.name != c.victim {
							return nil
						}
						requests++
						if requests != point {
							return nil
						}
						w.requests[slices.IndexFunc(w.requests, func(r *request) bool { return r.name == c.victim })].deleteJob(false)
						if op.written != nil {
							return invalid(errors.New("denied by a policy"))
						}
						return nil
					}
					w.withLocks(withStartTimeout(10), "a")
					c.submit(w)
					waiter := w.local.queue(request{kind: claim, locks: "a"})
					w.within(3*time.Minute, "the claim is granted", waiter.started)
					reached = requests > point
				})
			}
		})
	}
}

// A superseded run does not hold up its successor if the watch has missed its deletion, or a change to it.
func TestVanishingJob_SupersededRun(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*request){
		"deleted": func(r *request) { r.deleteJob(false) },
		"changed": func(r *request) { r.editJob(func(j *batchv1.Job) { j.Labels["team"] = "billing" }) },
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{}, "a")
				w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
				run := request{kind: job, locks: "a", group: "deploy", scheduled: true}
				older := w.local.queue(run)
				w.intercept = func(_ *connection, op operation) error {
					if op.verb == "delete" && op.kind == "Job" {
						informers := w.local.informers
						w.local.informers = nil
						change(older)
						w.local.informers = informers
						w.intercept = nil
					}
					return nil
				}
				newer := w.local.submit(run)
				w.within(30*time.Second, "the newer run starts", newer.started)
			})
		})
	}
}

// The orphaned pod of a deleted holder blocks the lock until it ends, and no longer, even if it names another lock.
func TestVanishingJob_PodNamesAnotherLock(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder, orphan := w.local.startIdleJob("a")
		orphan.edit("user", func(p *corev1.Pod) { p.Annotations[v1alpha1.LockAnnotation] = "b" })
		orphan.keepPending(badImage)
		holder.deleteJob(true)
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		w.staysWaiting(2*protocol.PodCreationGrace, waiter)
		orphan.report(corev1.PodFailed, 1)
		w.within(10*time.Second, "the claim is granted", waiter.started)
	})
}

// A pod that the watch has not delivered blocks only the permit of its deleted Job.
func TestVanishingJob_UncachedPod(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
		w.local.delayWatch("Pod", time.Hour)
		holder, _ := w.local.startIdleJob("a")
		holder.deleteJob(true)
		w.runFor(2 * protocol.PodCreationGrace)
		w.local.start(request{kind: claim, locks: "a"})
	})
}

// Another controller's pod with a deleted Job's label does not prove that the Job's own pod won't appear.
func TestVanishingJob_ForeignPodKeepsGracePeriod(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.queue(request{kind: job, locks: "a", obstacle: rejectedPod})
		foreign := holder.controller.createPod(&corev1.PodTemplateSpec{}, 0)
		holder.controller.pods = nil
		foreign.edit("user", func(p *corev1.Pod) { p.OwnerReferences[0].UID = "another" })
		holder.deleteJob(false)
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		w.runFor(2 * protocol.ShortPodCreationGrace)
		foreign.report(corev1.PodFailed, 1)
		w.staysWaiting(protocol.PodCreationGrace/2, waiter)
		w.within(protocol.PodCreationGrace, "the claim is granted", waiter.started)
	})
}

// A pod that never reports its end to its locks does not keep a multi-lock request waiting.
func TestVanishingJob_PodWithoutFinalStatus(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*corev1.Pod){
		"unchanged":   func(*corev1.Pod) {},
		"other locks": func(p *corev1.Pod) { p.Annotations[v1alpha1.LockAnnotation] = "c" },
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{}, "a", "b")
				holder, removed := w.local.startIdleJob("a,b")
				removed.edit("user", change)
				holder.deleteJob(false)
				w.runFor(2 * time.Second)
				removed.release()
				waiter := w.local.submit(request{kind: claim, locks: "a,b"})
				w.within(2*protocol.PodCreationGrace, "the claim is granted", waiter.started)
			})
		})
	}
}
