package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var fourSlots = spec{Slots: []string{"a1", "a2", "a3", "a4"}}

// startSlowToStop starts a Job whose first pod ends only when the test reports that. The invariants count only its later
// pods as work.
func (c *cluster) startSlowToStop(r request) (*request, *pod) {
	r.kind = job
	r.backoffLimit = 6
	slow := c.submit(r)
	slow.controller.run = func(*pod) { slow.controller.run = slow.runPod }
	c.world.within(time.Minute, slow.name+" has a pod", func() bool { return len(slow.controller.pods) > 0 })
	c.world.runFor(2 * time.Second)
	return slow, slow.controller.pods[0]
}

// loseHold removes one hold and its slots from a lock's status.
func (c *cluster) loseHold(lock string, r *request) {
	owner := protocol.JobOwner(r.object.GetName(), r.object.GetUID())
	c.editStatus(lock, func(s protocol.State) protocol.State {
		s.Status.Holders = slices.DeleteFunc(s.Status.Holders, func(h v1alpha1.Hold) bool { return h.Owner == owner })
		s.Status.Slots = slices.DeleteFunc(s.Status.Slots, func(held v1alpha1.HeldSlot) bool { return held.Owner == owner })
		s.Status.Pinned = slices.DeleteFunc(s.Status.Pinned, func(p v1alpha1.PinnedRequest) bool { return p.Owner == owner })
		return s
	})
}

// expectBlockedUntilEnd checks that a waiter starts only after each of the pods has ended.
func (w *world) expectBlockedUntilEnd(waiter *request, pods ...*pod) {
	for _, p := range pods {
		w.staysWaiting(time.Minute, waiter)
		p.report(phaseAfter(143), 143)
	}
	w.within(time.Minute, "the waiter starts", waiter.started)
}

// The pod of a Job that has lost its hold blocks every slot. The Job later runs again with as many slots as it requests,
// which the invariants check.
func TestLostSlot_BlocksAllGrants(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lost, waiter request
		recreates    bool
	}{
		"one permit":        {lost: request{locks: "a"}, waiter: request{locks: "a"}},
		"several permits":   {lost: request{locks: "a", permits: 2}, waiter: request{locks: "a"}},
		"recreated lock":    {lost: request{locks: "a"}, waiter: request{locks: "a"}, recreates: true},
		"multi-lock Job":    {lost: request{locks: "a,b"}, waiter: request{locks: "a"}},
		"multi-lock waiter": {lost: request{locks: "a"}, waiter: request{locks: "b,a"}},
		"supersede group":   {lost: request{locks: "a", group: "g"}, waiter: request{locks: "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.local.createLock("b", spec{})
				w.withLocks(fourSlots, "a")
				lost, pod := w.local.startSlowToStop(c.lost)
				if c.recreates {
					w.local.recreate("a")
				} else {
					w.local.loseHold("a", lost)
				}
				w.runFor(5 * time.Second)
				c.waiter.kind = kind
				w.expectBlockedUntilEnd(w.local.submit(c.waiter), pod)
				w.within(2*time.Minute, "the Job runs again", func() bool { return lost.outcome == succeeded })
			})
		})
	}
}

// If several Jobs have lost their holds, the last of their pods unblocks the lock.
func TestLostSlot_SeveralJobs(t *testing.T) {
	t.Parallel()
	for _, reversed := range []bool{false, true} {
		scenario(t, func(w *world) {
			w.withLocks(fourSlots, "a")
			_, first := w.local.startSlowToStop(request{locks: "a"})
			_, second := w.local.startSlowToStop(request{locks: "a"})
			w.local.recreate("a")
			w.runFor(5 * time.Second)
			pods := []*pod{first, second}
			if reversed {
				slices.Reverse(pods)
			}
			w.expectBlockedUntilEnd(w.local.submit(request{kind: job, locks: "a"}), pods...)
		})
	}
}

// A Job that has lost its hold is requeued, although the lock has no room for all slots. So its wait-timeout starts again, and
// it does not fail for the time that it has been running.
func TestLostSlot_WaitTimeoutStartsAgain(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]request{
		"one lock":        {locks: "a", timeout: 120},
		"multi-lock Job":  {locks: "a,b", timeout: 120},
		"supersede group": {locks: "a", timeout: 120, group: "g"},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.local.createLock("b", spec{})
				w.withLocks(fourSlots, "a")
				first, slowPod := w.local.startSlowToStop(request{locks: "a", timeout: 120})
				second, quickPod := w.local.startSlowToStop(r)
				w.runFor(5 * time.Minute)
				w.local.recreate("a")
				for _, p := range []*pod{quickPod, slowPod} {
					w.runFor(20 * time.Second)
					p.report(phaseAfter(143), 143)
				}
				w.within(2*time.Minute, "both Jobs run again", func() bool { return first.outcome == succeeded && second.outcome == succeeded })
			})
		})
	}
}

// A holder that still has its hold finishes undisturbed. An application's release hands all slots over to the Job that has
// lost its hold, which must not start with them.
func TestLostSlot_OtherHolderKeepsRunning(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a", "a,b"} {
		t.Run(locks, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.local.createLock("b", spec{})
				w.withLocks(fourSlots, "a")
				holder := w.local.start(request{kind: kind, locks: "a", duration: 40 * time.Second})
				lost, pod := w.local.startSlowToStop(request{locks: locks})
				w.local.loseHold("a", lost)
				w.runFor(5 * time.Second)
				w.expectBlockedUntilEnd(w.local.submit(request{kind: program, locks: "a"}), pod)
				if holder.outcome != succeeded || len(holder.runs) != 1 {
					w.failf("the holder has ended as %q after %d runs", holder.outcome, len(holder.runs))
				}
			})
		})
	}
}

// While a healthy holder has a slot, the Job that has lost its hold gets none that doctor could diagnose. If its pod does not
// terminate, doctor still names that pod, so that nobody revokes the healthy holder instead.
func TestLostSlot_DoctorNamesPod(t *testing.T) {
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		simulate(t, 0, func(w *world) {
			w.withLocks(fourSlots, "a")
			o := w.local.observe()
			w.local.start(request{kind: job, locks: "a", duration: time.Hour})
			lost, pod := w.local.startSlowToStop(request{locks: "a"})
			w.local.loseHold("a", lost)
			w.runFor(2 * time.Second)
			if deleted {
				lost.deleteJob(false)
			}
			w.within(0, "a pod may take a moment to terminate", func() bool { return !o.reports(diagnosis.HolderStuck) })
			w.runFor(2 * time.Minute)
			problems, _ := o.doctor()
			if len(problems) != 1 || !strings.Contains(problems[0].Remedy, pod.stored.Name) {
				w.failf("doctor says:\n%s", o.said())
			}

			pod.report(phaseAfter(143), 143)
			w.local.submit(request{kind: job, locks: "a", mode: v1alpha1.Exclusive})
			w.runFor(2 * time.Minute)
			w.within(0, "an ordinary waiter is no problem", func() bool { return !o.reports(diagnosis.HolderStuck) })
		})
	}
}

// A multi-lock request that holds a slot already does not start either. Its next grant could assign it another slot.
func TestLostSlot_PartialHoldWaits(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a,b", "b,a"} {
		forKinds(t, boundKinds, func(w *world, kind requestKind) {
			w.local.createLock("b", spec{})
			w.withLocks(spec{Slots: []string{"a1", "a2"}}, "a")
			lost, pod := w.local.startSlowToStop(request{locks: "a"})
			w.local.crashControllers()
			waiter := w.local.submit(request{kind: kind, locks: locks})
			w.local.editStatus("a", func(s protocol.State) protocol.State { // an acquisition that a crash has interrupted
				if kind == job {
					return must(s.Grant(protocol.JobRequest(s.Spec, waiter.object).Waiter, time.Now()))
				}
				return must(s.Grant(protocol.ClaimWaiter(s.Spec, waiter.object.(*v1alpha1.LockClaim)), time.Now()))
			})
			w.local.loseHold("a", lost)
			w.local.startControllers()
			w.expectBlockedUntilEnd(waiter, pod)
		})
	}
}

// If a member's lock loses a hold, the hub keeps the slot assigned until the pod has ended.
func TestLostSlot_AtMember(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Slots: []string{"a1"}})
		lost, pod := w.local.startSlowToStop(request{locks: "a"})
		w.local.loseHold("a", lost)
		w.expectBlockedUntilEnd(w.hub.submit(request{kind: job, locks: "a"}), pod)
	})
}

// Without slots, the pod takes only its own permits.
func TestLostSlot_SemaphoreKeepsGranting(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
		lost, pod := w.local.startSlowToStop(request{locks: "a"})
		w.local.loseHold("a", lost)
		w.runFor(5 * time.Second)
		w.local.start(request{kind: job, locks: "a"})
		pod.report(phaseAfter(143), 143)
	})
}

// A Job that is running in a namespace which the lock does not allow can't delay a multi-lock request.
func TestLostSlot_OtherTenantBlocksNothing(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.local.createLock("b", spec{})
		w.withLocks(fourSlots, "a")
		w.local.drainWithoutLock(request{kind: job, locks: "a", guest: true})
		w.local.drainWithoutLock(request{kind: job, locks: "b", guest: true})
		waiter := w.local.submit(request{kind: claim, locks: "a,b"})
		w.within(time.Minute, "the waiter starts", waiter.started)
	})
}

// A multi-lock request does not wait for the watch to show that the pod of the previous holder has ended.
func TestLostSlot_LaggingPodWatchBlocksNothing(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.local.createLock("b", spec{})
		w.withLocks(spec{Slots: []string{"a1"}}, "a")
		w.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
		waiter := w.local.submit(request{kind: claim, locks: "a,b"})
		w.runFor(2 * time.Second)
		w.local.delayWatch("Pod", 5*time.Minute)
		w.within(30*time.Second, "the waiter starts", waiter.started)
	})
}

// A Job loses its hold while only its sidecar is still stopping. Its success counts, so its work is not repeated.
func TestLostSlot_FinishedWorkCounts(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(fourSlots, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		finished := w.local.start(request{kind: job, locks: "a", jobShape: jobShape{sidecarStop: 6 * time.Second, backoffLimit: 6}})
		w.runFor(2 * time.Second)
		w.local.loseHold("a", finished)
		w.within(3*time.Minute, "the Job succeeds in its first run", func() bool { return finished.outcome == succeeded && len(finished.runs) == 1 })
	})
}

// A sidecar that never stops delays the suspension of such a Job by no more than its grace period.
func TestLostSlot_SidecarNeverStops(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(fourSlots, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		finished := w.local.start(request{kind: job, locks: "a", jobShape: jobShape{sidecarStop: 2 * time.Minute, backoffLimit: 1}})
		w.runFor(5 * time.Second)
		finished.controller.pods[0].reportedAt = 0 // no invariant can expect this work to count
		w.local.loseHold("a", finished)
		w.within(15*time.Second, "the Job is suspended", func() bool { return *finished.storedJob().Spec.Suspend })
	})
}
