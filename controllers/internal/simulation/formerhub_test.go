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
	t.Parallel()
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
	t.Parallel()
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

// A holder whose local lock is deleted keeps the lock at the hub until it has stopped.
func TestFormerHub_ReleasedAfterHolderStops(t *testing.T) {
	t.Parallel()
	for _, kind := range boundKinds {
		t.Run(string(kind), func(t *testing.T) {
			hubScenario(t, spec{}, func(w *world) {
				w.local.start(request{kind: kind, locks: "a", duration: 20 * time.Second})
				next := w.hub.queue(request{kind: claim, locks: "a"})
				w.local.deleteLock("a")
				w.within(time.Minute, "the hub's waiter starts", next.started)
			})
		})
	}
}

// A waiter does not block a hub that its lock no longer uses.
func TestFormerHub_WaiterLeavesQueue(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*cluster){
		"lock deleted": func(c *cluster) { c.deleteLock("a") },
		"another hub":  func(c *cluster) { c.editSpec("a", func(s *spec) { s.Hub.Name = "other" }) },
	} {
		t.Run(name, func(t *testing.T) {
			hubScenario(t, spec{}, func(w *world) {
				w.hub.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
				w.local.queue(request{kind: claim, locks: "a"})
				leave(w.local)
				w.within(20*time.Second, "the hub's waiter starts", w.hub.submit(request{kind: claim, locks: "a"}).started)
			})
		})
	}
}

// A replica whose cache predates the move of a lock, and which cannot read that lock, leaves the claims at its hub alone.
func TestFormerHub_MoveBehindStalledWatch(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.addHub()
		w.withLocks(spec{}, "a")
		lagging := w.local.replicas[1]
		lagging.informers["DistLock"].busyUntil = w.now + time.Minute
		lagging.informers["LockClaim"].busyUntil = w.now + time.Minute
		lagging.options.Cluster.Live = failingReader{Client: lagging.options.Cluster.Live.(client.Client), name: "a"}
		w.moveToHub("a")
		w.hub.start(request{kind: claim, locks: "a", duration: time.Hour})
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		w.expectHubClaimKept(waiter, func() { w.runFor(20 * time.Second) })
	})
}
