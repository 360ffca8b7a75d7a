package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// hubScenario runs a script under one schedule, with the lock a at a hub. Unlike scenario, it does not let the requests end.
func hubScenario(t *testing.T, s spec, script func(w *world)) {
	t.Helper()
	simulate(t, 0, func(w *world) {
		w.withHubLock(s)
		script(w)
	})
}

// claimAtHubOf returns the claim that represents a local request at the hub, or nil.
func (w *world) claimAtHubOf(r *request) *v1alpha1.LockClaim {
	name := protocol.NameAtHub(&v1alpha1.ObjectRef{Name: r.object.GetName(), UID: r.object.GetUID()})
	return latest(w.hub, &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: memberNamespace, Name: name}})
}

// expectHubClaimKept fails if a request loses its claim at the hub, and with it its position or hold, during a step.
func (w *world) expectHubClaimKept(r *request, step func()) {
	before := w.claimAtHubOf(r)
	step()
	if after := w.claimAtHubOf(r); before == nil || after == nil || after.UID != before.UID {
		w.failf("%s has lost its claim at the hub", r.name)
	}
}

func (w *world) setLostAfter(seconds int32) {
	w.local.editSpec("a", func(s *spec) { s.Hub.LostAfterSeconds = &seconds })
}

// Work that has failed in a member is not recorded as done, so its retry runs.
func TestHub_FailedWorkIsRetried(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{Remember: 5}, func(w *world) {
		w.local.complete(request{kind: job, locks: "a", once: "work", jobShape: jobShape{failures: 1}})
		w.hub.start(request{kind: claim, locks: "a", once: "work"})
	})
}

// Work that has succeeded in a member is not repeated elsewhere, whatever delays its record.
func TestHub_RecordOfWorkIsDelayed(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*world){
		"partition": func(w *world) {
			w.partition(30 * time.Second)
			w.runFor(25 * time.Second)
		},
		"writes time out": func(w *world) {
			w.extraDelay = func(c *connection, written client.Object) time.Duration {
				if _, isClaim := written.(*v1alpha1.LockClaim); isClaim && c.remote {
					return time.Hour
				}
				return 0
			}
			w.runFor(25 * time.Second)
			w.extraDelay = nil
		},
		"no controller at the hub": func(w *world) {
			w.hub.crashControllers()
			w.runFor(25 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			hubScenario(t, spec{Remember: 5}, func(w *world) {
				w.local.start(request{kind: job, locks: "a", once: "work", duration: 15 * time.Second})
				w.runFor(time.Second)
				disturb(w)
				w.local.editStatus("a", func(s protocol.State) protocol.State {
					s.Status.Done = nil // as when later work displaces the member's own record
					return s
				})
				w.runFor(30 * time.Second)
				w.startControllers()
				again := w.hub.submit(request{kind: claim, locks: "a", once: "work"})
				w.within(15*time.Second, "the repetition is skipped", func() bool { return again.outcome == v1alpha1.ReasonAlreadyDone })
			})
		})
	}
}

// Nothing starts under a lock whose hub has no kubeconfig, not even under a stored hold, and waiters still time out.
func TestHub_Unknown(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.local.createLock("a", spec{})
		holder := w.local.submit(request{kind: claim, locks: "a"})
		w.local.storeHoldOf("a", holder.object.(*v1alpha1.LockClaim))
		w.local.forceHub("unknown")
		w.startControllers()
		waiter := w.local.submit(request{kind: claim, locks: "a", timeout: 5})
		w.staysWaiting(15*time.Second, holder)
		w.within(0, "the waiter has timed out", func() bool { return waiter.outcome == v1alpha1.ReasonWaitTimeout })
	})
}

// forceHub sets the hub of the lock a, without the validation that requires a free lock.
func (c *cluster) forceHub(name string) {
	l := clone(c.lock("a"))
	l.Spec.Hub = &v1alpha1.Hub{Name: name}
	c.commit("admin", change{object: l})
}

// A hand-written hold without a reference keeps no other cluster from using the lock.
func TestHub_HoldWithoutReference(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.addHub()
		w.hub.createLock("a", spec{AllowedNamespaces: []string{memberNamespace}})
		w.local.createLock("a", spec{})
		w.local.acquireDirectly("manual", 60)
		w.local.forceHub(w.hub.name)
		w.startControllers()
		w.within(15*time.Second, "the local waiter times out", w.local.submit(request{kind: claim, locks: "a", timeout: 5}).ended)
		w.hub.start(request{kind: claim, locks: "a"})
	})
}

// A cluster that uses the kubeconfig of another creates no claim at the hub, which neither would release.
func TestHub_KubeconfigOfAnotherCluster(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		lease := clone(w.hub.list("Lease")[0]).(*coordinationv1.Lease)
		lease.Spec.HolderIdentity = new("another cluster")
		must(w.hub.update("other", lease, false))
		w.runFor(15 * time.Second)
		w.local.queue(request{kind: claim, locks: "a"})
		w.hub.start(request{kind: claim, locks: "a"})
	})
}

// A waiter keeps its claim at the hub although the connection fails more often than the claim is renewed.
func TestHub_RepeatedPartitions(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		w.hub.start(request{kind: claim, locks: "a", duration: time.Hour})
		waiter := w.local.queue(request{kind: job, locks: "a"})
		w.expectHubClaimKept(waiter, func() {
			for range 7 {
				w.partition(25 * time.Second)
				w.runFor(50 * time.Second)
			}
		})
	})
}

// The hub waits for the grace period of a partitioned holder's pods before it grants the lock again.
func TestHub_LongGracePeriod(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		holder := w.local.submit(request{kind: job, locks: "a", duration: time.Hour})
		holder.editJob(func(j *batchv1.Job) { j.Spec.Template.Spec.TerminationGracePeriodSeconds = new(int64(600)) })
		w.within(15*time.Second, "the holder starts", holder.started)
		w.local.crashControllers()
		w.staysWaiting(10*time.Minute, w.hub.submit(request{kind: claim, locks: "a"}))
	})
}

// A waiter starts although an increase of lostAfterSeconds has made its claim at the hub unusable.
func TestHub_LostAfterIsIncreased(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		w.hub.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		waiter := w.local.queue(request{kind: job, locks: "a"})
		w.setLostAfter(3600)
		w.within(30*time.Second, "the waiter starts", waiter.started)
	})
}

// A holder with lostAfterSeconds keeps renewing its claim at the hub, although nothing else happens in its cluster. It
// stops in time after a partition.
func TestHub_QuietHolderIsRenewed(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		holder := w.local.start(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
		w.crash(w.local.replicas[0].process) // the leader also reconciles for its reports
		w.staysWaiting(6*time.Minute, w.hub.submit(request{kind: claim, locks: "a"}))
		w.within(0, "the holder was never stopped", func() bool { return holder.isRunning() && len(holder.runs) == 1 })
		w.partition(time.Hour)
		w.within(80*time.Second, "the holder stops", func() bool { return !holder.isRunning() })
	})
}

// A holder is stopped when its renewal finds the claim gone, although the watches on the hub still show that claim.
func TestHub_ClaimIsGoneBehindStalledWatch(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.setLostAfter(60)
		holder := w.local.start(request{kind: job, jobShape: withRetry, locks: "a", duration: time.Hour})
		w.runFor(time.Second)
		for _, i := range w.hub.informers {
			if i.namespace == memberNamespace {
				i.busyUntil = w.now + 10*time.Minute
			}
		}
		must(w.hub.delete("admin", w.claimAtHubOf(holder)))
		w.within(time.Minute, "the holder stops", func() bool { return !holder.isRunning() })
	})
}

// The lock is released at the hub although late renewals make the first deletions of the claim conflict.
func TestHub_ReleaseConflicts(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		holder := w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		w.within(10*time.Second, "the holder ends", holder.ended)
		w.extraDelay = func(c *connection, written client.Object) time.Duration {
			if stored, isClaim := written.(*v1alpha1.LockClaim); isClaim && c.remote {
				w.hub.changeClaim(stored, func(c *v1alpha1.LockClaim) { c.Annotations[v1alpha1.RenewedAnnotation] = w.now.String() })
			}
			return 0
		}
		w.runFor(3 * time.Second)
		w.extraDelay = nil
		w.hub.start(request{kind: claim, locks: "a"})
	})
}

// A Job that no longer waits for the lock leaves the hub's queue, where it would block other clusters.
func TestHub_JobStopsWaiting(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*world, *request){
		"timed out": func(w *world, r *request) { w.within(15*time.Second, "the Job times out", r.ended) },
		"runs under another lock": func(w *world, r *request) {
			w.partition(10 * time.Second)
			r.locks = "b"
			r.editJob(func(j *batchv1.Job) {
				j.Annotations[v1alpha1.LockAnnotation] = "b"
				j.Labels[v1alpha1.GatedLabel] = v1alpha1.GatedValue("b")
			})
			w.within(10*time.Second, "the Job starts", r.started)
		},
	} {
		t.Run(name, func(t *testing.T) {
			hubScenario(t, spec{}, func(w *world) {
				w.local.createLock("b", spec{})
				w.hub.start(request{kind: claim, locks: "a", duration: time.Hour})
				waiter := w.local.queue(request{kind: job, locks: "a", timeout: 10, duration: time.Hour})
				stop(w, waiter)
				w.within(30*time.Second, "the Job leaves the hub's queue", func() bool { return w.claimAtHubOf(waiter) == nil })
			})
		})
	}
}

// A running Job whose local hold was removed keeps the lock at the hub, even if the watches have not shown the Job.
func TestHub_UnseenJobLosesLocalHold(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		leader, follower := w.local.replicas[0], w.local.replicas[1]
		follower.informers["Job"].busyUntil = w.now + time.Minute
		follower.informers["Pod"].busyUntil = w.now + time.Minute
		w.pause(follower.process, 5*time.Second)
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.crash(leader.process)
		holder.runs[0].lostLock = true
		w.local.removeHolds("a")
		w.staysWaiting(30*time.Second, w.hub.submit(request{kind: claim, locks: "a"}))
	})
}

// markYielded moves the runs of a CronJob to the end of the queue, as a yield does.
func (r *request) markYielded() {
	r.editJob(func(j *batchv1.Job) {
		j.Annotations[v1alpha1.QueuedAtAnnotation] = time.Now().UTC().Format(metav1.RFC3339Micro)
		j.Annotations[v1alpha1.YieldedAnnotation] = j.CreationTimestamp.UTC().Format(time.RFC3339)
	})
}

// A run that a yield has moved rejoins the hub's queue at once, and so stays ahead of later requests.
func TestHub_MovedRunRejoinsQueue(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.hub.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
		w.local.queue(request{kind: claim, locks: "a"})
		moved := w.local.queue(request{kind: job, locks: "a", cronJob: w.local.createCronJob("cron", "a")})
		moved.markYielded()
		w.runFor(5 * time.Second)
		later := w.hub.submit(request{kind: claim, locks: "a"})
		w.within(time.Minute, "the later request starts", later.started)
		w.within(0, "the moved run has started", moved.started)
	})
}

// One replica is starting a run when the other learns that a yield has moved it. The run must not overlap the hub's next
// holder.
func TestHub_RunIsMovedDuringItsStart(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.hub.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		runs := w.local.submitRuns(2, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), duration: time.Minute})
		next := w.hub.queue(request{kind: claim, locks: "a", duration: time.Minute})
		w.extraDelay = func(c *connection, written client.Object) time.Duration {
			l, isLock := written.(*v1alpha1.DistLock)
			if !isLock || c.cluster != w.local || len(l.Status.Holders) == 0 {
				return 0
			}
			w.extraDelay = nil
			runs[1].markYielded()
			return 5 * time.Second
		}
		w.runFor(30 * time.Second)
		w.within(0, "exactly one of them runs", func() bool { return next.isRunning() != runs[0].isRunning() })
	})
}

// asHubOfMember makes the local cluster the hub of a member that has the given Lease. It returns a claim of that member,
// which is not stored yet.
func (w *world) asHubOfMember(lease *coordinationv1.Lease) *v1alpha1.LockClaim {
	w.withLocks(spec{AllowedNamespaces: []string{memberNamespace}}, "a")
	lease.Namespace, lease.Name = memberNamespace, v1alpha1.MemberLease
	must(w.local.create("member", lease))
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: memberNamespace, Name: "remote", Annotations: map[string]string{v1alpha1.ForAnnotation: "Job/app/remote"}},
		Spec:       v1alpha1.LockClaimSpec{LockName: lockNamespace + "/a"},
	}
}

// A member is served unless its Lease proves that it is lost.
func TestHub_MemberLeaseProvesNothing(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*coordinationv1.Lease){
		"no renewal time":      func(l *coordinationv1.Lease) { l.Spec.RenewTime = nil },
		"no duration":          func(l *coordinationv1.Lease) { l.Spec.LeaseDurationSeconds = nil },
		"write without a time": func(l *coordinationv1.Lease) { l.ManagedFields = []metav1.ManagedFieldsEntry{{}} },
		"older write": func(l *coordinationv1.Lease) {
			l.ManagedFields = []metav1.ManagedFieldsEntry{{Time: &metav1.Time{Time: time.Now().Add(-time.Hour)}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				lease := &coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{RenewTime: new(metav1.NowMicro()), LeaseDurationSeconds: new(int32(60))}}
				edit(lease)
				remote := w.local.storeClaim(w.asHubOfMember(lease))
				w.runFor(10 * time.Second)
				w.local.awaitClaimGrant(remote)
			})
		})
	}
}

// The try-lock of a member whose Lease has expired is not skipped while the lock is free.
func TestHub_TryLockOfLostMember(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		expired := coordinationv1.LeaseSpec{RenewTime: &metav1.MicroTime{Time: time.Now().Add(-time.Hour)}, LeaseDurationSeconds: new(int32(60))}
		remote := w.asHubOfMember(&coordinationv1.Lease{Spec: expired})
		remote.Spec.IfHeld = v1alpha1.SkipIfHeld
		w.local.awaitClaimGrant(w.local.storeClaim(remote))
	})
}

// A hub that fails once to read the Lease of a lost member grants it the lock, and soon takes that grant back. Otherwise a second
// replica would keep deleting the grants of the first.
func TestHub_MemberLeaseIsUnreadableOnce(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		withHub(w)
		w.hub.start(request{kind: claim, locks: "a", duration: 100 * time.Second})
		w.local.queue(request{kind: job, locks: "a"})
		w.partition(time.Hour)
		w.runFor(2 * time.Minute)
		w.intercept = func(c *connection, op operation) error {
			if c.remote || op.kind != "Lease" {
				return nil
			}
			w.intercept = nil
			return errConnection
		}
		isHeld := func() bool { return len(w.hub.lock("a").Status.Holders) > 0 }
		w.within(10*time.Second, "the member is granted the lock", isHeld)
		w.within(2*time.Second, "the grant is deleted", func() bool { return !isHeld() })
	})
}
