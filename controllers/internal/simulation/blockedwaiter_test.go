package simulation

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// A later claim with the name of a holder does not keep that holder's lock at a former hub.
func TestFormerHub_NameOfClaimIsReused(t *testing.T) {
	hubScenario(t, spec{}, func(w *world) {
		w.local.createLock("b", spec{})
		holder := w.local.storeClaim(bareClaim("script", "a"))
		w.runFor(5 * time.Second)
		w.local.awaitClaimGrant(holder)
		w.local.crashControllers()
		w.local.deleteLock("a")
		must(w.local.delete("user", holder))
		later := w.local.storeClaim(bareClaim("script", "b"))
		w.local.storeHoldOf("b", later)
		w.local.changeClaimStatus(later, func(c *v1alpha1.LockClaim) {
			c.Status.FencingToken = w.local.lock("b").Status.FencingToken
			lockclaim.SetCondition(c, metav1.ConditionTrue, v1alpha1.ReasonGranted, "granted")
		})
		w.startControllers()
		w.within(time.Minute, "the hub's waiter starts", w.hub.submit(request{kind: claim, locks: "a"}).started)
	})
}

// A replica whose cache predates the move of a lock keeps a waiter's claim at the hub, even if that claim does not name
// its hub.
func TestFormerHub_ClaimDoesNotNameHub(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.addHub()
		w.withLocks(spec{}, "a")
		lagging := w.local.replicas[1]
		lagging.informers["DistLock"].busyUntil = w.now + time.Minute
		lagging.informers["LockClaim"].busyUntil = w.now + time.Minute
		w.moveToHub("a")
		w.hub.start(request{kind: claim, locks: "a", duration: time.Hour})
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		w.expectHubClaimKept(waiter, func() {
			w.hub.changeClaim(w.claimAtHubOf(waiter), func(c *v1alpha1.LockClaim) { delete(c.Annotations, v1alpha1.HubAnnotation) })
			lagging.Add(reconcile.Request{NamespacedName: lockKey("a")})
			w.runFor(20 * time.Second)
		})
	})
}

// A client that has missed its grant joins the queue again once its claim is gone, but does not notice a claim that is
// marked as lost. So the deletion is retried after a failure.
func TestClaim_DeletionAfterHoldFailsOnce(t *testing.T) {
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

// A request whose locks are free only in the caches does not hide a later one.
func TestMultiLock_PassesRequestBlockedBehindStalledWatch(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b", "c")
		w.local.delayWatch("DistLock", 10*time.Minute)
		w.local.acquireDirectly("client", 600)
		w.local.queue(request{kind: claim, locks: "a,b,c"})
		w.local.start(request{kind: claim, locks: "b,c"})
	})
}

// A free key is kept for the multi-lock request that waits for it, which might not get it back at the limit on keys.
func TestPerKey_RequestedKeyIsKept(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.keyRetention = 10 * time.Second
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "b", duration: time.Hour})
		w.local.queue(request{kind: claim, locks: "a.1,b"})
		key := w.local.lock("a.1")
		w.runFor(30 * time.Second)
		w.within(0, "the key was never deleted", func() bool { return w.local.lock("a.1") != nil && w.local.lock("a.1").UID == key.UID })
	})
}

// A held key is never deleted, even if its retention has passed by the end of the reconcile that finds it in use.
func TestPerKey_HeldKeyOutlastsRetention(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.keyRetention = -time.Nanosecond // virtual time does not advance between two statements
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: time.Hour})
		w.staysWaiting(20*time.Second, w.local.submit(request{kind: claim, locks: "a.1"}))
	})
}

// A Job that is running without its lock blocks only its own cluster.
func TestHub_JobWithoutLockBlocksNoOtherCluster(t *testing.T) {
	hubScenario(t, spec{}, func(w *world) {
		w.local.drainWithoutLock(request{kind: job, locks: "a"})
		w.runFor(15 * time.Second)
		w.hub.start(request{kind: claim, locks: "a"})
	})
}

// A request that arrives while a holder is yielding joins the hub's queue, and stays ahead of later requests.
func TestHub_WaiterJoinsDuringYield(t *testing.T) {
	hubScenario(t, withStartTimeout(60), func(w *world) {
		holder := w.local.submit(request{kind: job, locks: "a", obstacle: badImage})
		w.runFor(5 * time.Second)
		first := w.local.submit(request{kind: claim, locks: "a"})
		w.within(2*time.Minute, "the holder yields", holder.wasRevoked)
		first.withdraw()
		w.extraDelay = func(c *connection, _ client.Object) time.Duration {
			if c.remote { // the hub hands the lock over before the member's next request arrives
				return 100 * time.Millisecond
			}
			return 0
		}
		waiter := w.local.submit(request{kind: claim, locks: "a", ahead: 10})
		later := w.hub.submit(request{kind: claim, locks: "a", ahead: 5})
		w.within(time.Minute, "the later request starts", later.started)
		w.within(0, "the waiter has started", waiter.started)
	})
}

// If the member has already used the token of a grant, the hub's next token is high enough. So the waiter asks again at
// once, instead of letting later requests pass.
func TestHub_UsedTokenIsReplacedWithoutBackoff(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		w.local.crashControllers()
		w.within(10*time.Second, "the hub grants the lock", func() bool { return lockclaim.IsGranted(w.claimAtHubOf(waiter)) })
		w.local.raise("a", w.claimAtHubOf(waiter).Status.FencingToken)
		w.startControllers()
		w.within(15*time.Second, "the waiter starts", waiter.started)
	})
}
