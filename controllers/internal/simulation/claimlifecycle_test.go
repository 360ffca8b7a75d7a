package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// bareClaim returns a claim without a lease, for which no script is waiting.
func bareClaim(name, locks string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name},
		Spec:       v1alpha1.LockClaimSpec{LockName: locks},
	}
}

func (c *cluster) storeClaim(created *v1alpha1.LockClaim) *v1alpha1.LockClaim {
	return must(c.create("user", created)).(*v1alpha1.LockClaim)
}

// changeClaim edits everything but the status of a claim.
func (c *cluster) changeClaim(stored *v1alpha1.LockClaim, edit func(*v1alpha1.LockClaim)) {
	next := clone(latest(c, stored))
	edit(next)
	must(c.update("user", next, false))
}

func (c *cluster) changeClaimStatus(stored *v1alpha1.LockClaim, edit func(*v1alpha1.LockClaim)) {
	next := clone(latest(c, stored))
	edit(next)
	must(c.update("other", next, true))
}

func (c *cluster) awaitClaimGrant(stored *v1alpha1.LockClaim) {
	c.world.within(time.Second, stored.Name+" is granted", func() bool { return lockclaim.IsGranted(latest(c, stored)) })
}

// storeHoldOf stores a hold without a lease for a claim, and leaves the claim as it is.
func (c *cluster) storeHoldOf(lock string, holder *v1alpha1.LockClaim) {
	c.editStatus(lock, func(s protocol.State) protocol.State {
		return must(s.Grant(protocol.ClaimRequest(s.Spec, holder).Queued().Waiter, time.Now()))
	})
}

// releaseInLock releases the hold in the lock, and leaves the claim behind.
func (h leasedHolder) releaseInLock() {
	h.cluster.writeDirectly(func(s protocol.State) (protocol.State, error) {
		return s.Release(protocol.ClaimOwner(h.claim.UID), h.token, 0, time.Now())
	})
}

// A hand-written hold cannot start a claim that is waiting for another lock.
func TestClaim_HoldInUnrelatedLock(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "b", duration: time.Minute})
		waiter := w.local.queue(request{kind: claim, locks: "b"})
		w.local.storeHoldOf("a", waiter.object.(*v1alpha1.LockClaim))
		w.staysWaiting(30*time.Second, waiter)
	})
}

// A claim keeps its request if its hold ends before the claim has shown the grant.
func TestClaim_UnusedHoldIsRemoved(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.local.createLock("a", spec{})
		waiter := w.local.submit(request{kind: claim, locks: "a"})
		w.local.storeHoldOf("a", waiter.object.(*v1alpha1.LockClaim))
		w.local.removeHolds("a")
		w.startControllers()
		w.within(time.Second, "the claim is granted", waiter.started)
	})
}

// The claim that a client leaves behind after its release is not granted again, which would block the lock for a lease.
func TestClaim_LeftBehindAfterRelease(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]func(w *world, h leasedHolder){
		"during a restart": func(w *world, h leasedHolder) {
			w.local.crashControllers()
			h.releaseInLock()
			w.startControllers()
		},
		"after a later grant": func(w *world, h leasedHolder) {
			w.local.start(request{kind: claim, locks: "a,b", duration: 5 * time.Second})
			h.releaseInLock()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(spec{Capacity: new(int32(2))}, "a", "b")
				release(w, w.local.holdThroughClaim("released"))
				w.runFor(time.Second)
				w.local.start(request{kind: claim, locks: "a", mode: v1alpha1.Exclusive})
			})
		})
	}
}

// A dead waiter does not block the lock, even if a policy keeps its claim from being deleted.
func TestClaim_DeadWaiterCannotBeDeleted(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
		dead := w.local.startClient("dead", "a")
		dead.keepRenewing()
		w.runFor(2 * time.Second)
		dead.kill()
		next := w.local.submit(request{kind: claim, locks: "a"})
		w.denyDeletions = true
		w.within(3*time.Minute, "the holder ends", holder.ended)
		w.within(10*time.Second, "the live waiter starts", next.started)
		w.denyDeletions = false
	})
}

// A holder that renews its lease keeps its claim while the watches on locks show no renewal.
func TestClaim_RenewalsBehindStalledWatch(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		h := w.local.holdThroughClaim("working")
		w.runFor(time.Second)
		w.local.delayWatch("DistLock", 3*time.Minute)
		for range 6 {
			w.runFor(20 * time.Second)
			w.local.writeDirectly(func(s protocol.State) (protocol.State, error) {
				return s.Renew(protocol.ClaimOwner(h.claim.UID), h.token, time.Now())
			})
		}
		w.within(0, "the holder still has its claim", func() bool { return latest(w.local, h.claim) != nil })
	})
}

// A time limit frees the lock although the watches have missed the last change of the claim.
func TestClaim_TimeLimitBehindStalledWatch(t *testing.T) {
	t.Parallel()
	limited := map[string]func(*cluster) *v1alpha1.LockClaim{
		"pause": func(c *cluster) *v1alpha1.LockClaim { return c.pauseLock("a", 20*time.Second) },
		"reservation": func(c *cluster) *v1alpha1.LockClaim {
			reservation := bareClaim("reservation", "a")
			reservation.Spec.HoldSeconds = new(int32(20))
			return c.storeClaim(reservation)
		},
	}
	changes := map[string]func(*cluster, *v1alpha1.LockClaim){
		"deleted": func(c *cluster, held *v1alpha1.LockClaim) { must(c.delete("user", held)) },
		"labeled": func(c *cluster, held *v1alpha1.LockClaim) { c.changeClaim(held, labelClaim) },
		"replaced": func(c *cluster, held *v1alpha1.LockClaim) {
			must(c.delete("user", held))
			c.storeClaim(bareClaim(held.Name, "other"))
		},
	}
	for kind, create := range limited {
		for name, change := range changes {
			t.Run(kind+"/"+name, func(t *testing.T) {
				simulate(t, 0, func(w *world) {
					w.withLocks(spec{}, "a")
					held := create(w.local)
					w.local.awaitClaimGrant(held)
					next := w.local.queue(request{kind: job, locks: "a"})
					w.local.delayWatch("LockClaim", 10*time.Minute)
					change(w.local, held)
					w.within(time.Minute, "the Job starts", next.started)
				})
			})
		}
	}
}

func labelClaim(c *v1alpha1.LockClaim) { c.Labels = map[string]string{"edited": "true"} }

// A waiter is granted the lock although the watches have missed the last change of its claim.
func TestClaim_GrantBehindStalledWatch(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
		next := w.local.queue(request{kind: claim, locks: "a"})
		w.local.delayWatch("LockClaim", 3*time.Minute)
		w.local.changeClaim(next.object.(*v1alpha1.LockClaim), labelClaim)
		w.within(time.Minute, "the waiter starts", next.started)
	})
}

// A reservation ends although its status has no grant time, as when a claim gains its limit after the grant.
func TestReservation_WithoutGrantTime(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		reservation := bareClaim("reservation", "a")
		reservation.Spec.HoldSeconds = new(int32(20))
		w.local.awaitClaimGrant(w.local.storeClaim(reservation))
		w.local.changeClaimStatus(reservation, func(c *v1alpha1.LockClaim) { c.Status.GrantTime, c.Status.EndTime = nil, nil })
		w.within(30*time.Second, "the next waiter starts", w.local.submit(request{kind: claim, locks: "a"}).started)
	})
}

// kubectl wait ignores the condition of an earlier generation, so the status must follow each extension.
func TestReservation_Extended(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		extend := func(c *v1alpha1.LockClaim) { c.Spec.HoldSeconds = new(*c.Spec.HoldSeconds + 60) }
		var claims []*v1alpha1.LockClaim
		for _, name := range []string{"holder", "waiter"} {
			reservation := bareClaim(name, "a")
			reservation.Spec.HoldSeconds = new(int32(60))
			claims = append(claims, w.local.storeClaim(reservation))
			w.local.changeClaim(reservation, extend) // before the controller has responded
			w.runFor(2 * time.Second)
		}
		for _, extended := range claims {
			w.local.changeClaim(extended, extend)
			w.within(time.Second, "the condition of the "+extended.Name+" is current", func() bool {
				current := latest(w.local, extended)
				return lockclaim.Condition(current).ObservedGeneration == current.Generation
			})
		}
		w.local.changeClaim(claims[0], func(c *v1alpha1.LockClaim) {
			c.Annotations = map[string]string{v1alpha1.HoldForAnnotation: "1h"}
		})
		w.within(time.Second, "the holder shows its new end", func() bool {
			return time.Until(latest(w.local, claims[0]).Status.EndTime.Time) > 50*time.Minute
		})
	})
}

// The event about an expired claim tells the lock's namespace nothing about the users of another namespace.
func TestReservation_ExpiryHidesOtherTenantsUser(t *testing.T) {
	t.Parallel()
	for _, guest := range []bool{false, true} {
		scenario(t, func(w *world) {
			w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
			user := w.local.observe()
			reservation := (&request{process: &process{name: "reservation"}, locks: "a", guest: guest}).asClaim()
			reservation.Spec.HoldSeconds = new(int32(5))
			reservation.Annotations = map[string]string{v1alpha1.UserAnnotation: "alice"}
			w.local.storeClaim(reservation)
			w.runFor(10 * time.Second)
			if events := fmt.Sprint(user.events); strings.Contains(events, "alice") == guest {
				w.failf("with guest=%t, the events are %s", guest, events)
			}
		})
	}
}

// holdInSession lets the lock a be a session, whose heartbeat has a claim. It binds a hold of the lock b to that session.
func (c *cluster) holdInSession() leasedHolder {
	heartbeat := c.holdThroughClaim("heartbeat")
	c.editStatus("b", func(s protocol.State) protocol.State {
		s = must(s.Acquire(protocol.NewWaiter(s.Spec, "client", nil, nil, new(int32(60)), nil), time.Now()))
		return must(s.BindToSession("client", s.Status.FencingToken, protocol.SessionRef(c.lock("a")), time.Now()))
	})
	return heartbeat
}

// A later session with the same name does not keep the holds of one that has ended.
func TestSession_NameIsReused(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.holdInSession().deleteClaim()
		w.local.crashControllers()
		w.local.deleteLock("a")
		w.local.createLock("a", spec{})
		w.local.acquireDirectly("later", 120)
		w.startControllers()
		w.within(time.Minute, "the next waiter starts", w.local.submit(request{kind: claim, locks: "b"}).started)
	})
}

// A session's holds do not end with the pod of a later claim that has the name of the heartbeat's claim.
func TestSession_NameOfClaimIsReused(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.holdInSession().deleteClaim()
		w.local.crashControllers()
		ended := must(w.local.create("user", &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "ended"},
			Status:     corev1.PodStatus{Phase: corev1.PodSucceeded},
		}))
		later := bareClaim("heartbeat", "other")
		later.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: "ended", UID: ended.GetUID()}}
		w.local.storeClaim(later)
		w.startControllers()
		w.staysWaiting(30*time.Second, w.local.submit(request{kind: claim, locks: "b"}))
	})
}

// A waiter from a namespace that the lock does not allow times out, however many such waiters precede it.
func TestClaim_TimeoutBehindDisallowedWaiters(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		for range 4 {
			w.local.submit(request{kind: claim, locks: "a", guest: true})
		}
		last := w.local.submit(request{kind: claim, locks: "a", guest: true, timeout: 5})
		w.within(10*time.Second, "the last waiter times out", last.ended)
	})
}

// A client that has missed its grant joins the queue again once its claim is gone, but does not notice a claim that is
// marked as lost. So the deletion is retried after a failure.
func TestClaim_DeletionAfterHoldFailsOnce(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		missed := w.local.holdThroughClaim("missed")
		w.intercept = func(_ *connection, op operation) error {
			if op.verb != "delete" {
				return nil
			}
			w.intercept = nil
			return errConnection
		}
		w.within(2*time.Minute, "the claim is deleted", func() bool { return latest(w.local, missed.claim) == nil })
		w.within(0, "a deletion has failed", func() bool { return w.intercept == nil })
	})
}

// A deleted claim has done its work only if it was granted the lock and then marked as done.
func TestVanishingClaim_WorkIsNotRecorded(t *testing.T) {
	t.Parallel()
	t.Run("not marked", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{Remember: 1}, "a")
			aborting := w.local.start(request{kind: claim, locks: "a", once: "work", duration: time.Hour})
			w.end(aborting.runs[0])
			aborting.withdraw()
			w.local.start(request{kind: claim, locks: "a", once: "work"})
		})
	})
	t.Run("not granted", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{Remember: 1}, "a")
			holder := w.local.start(request{kind: program, locks: "a", duration: 5 * time.Second})
			waiter := w.local.queue(request{kind: claim, locks: "a", once: "work"})
			w.pause(w.local.replicas[0].process, 10*time.Second)
			w.within(10*time.Second, "the client hands the lock over", holder.ended)
			marked := clone(latest(w.local, waiter.object))
			marked.SetAnnotations(map[string]string{v1alpha1.DoneAnnotation: "true"})
			must(w.local.update("user", marked, false))
			waiter.withdraw()
			w.local.start(request{kind: claim, locks: "a", once: "work"})
		})
	})
}
