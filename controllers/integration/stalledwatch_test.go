package integration_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A lock is still handed over while the watch on it is stalled.
func TestStalledWatch_LockProgresses_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)

	c.watchMutex("distlocks").Lock()
	t.Cleanup(c.watchMutex("distlocks").Unlock)
	claimOn(t, ns, "one", "nightly", nil)
	untilQueued(t, ns, "nightly", 1) // from here on, the cache lacks the controller's own writes
	two := claimOn(t, ns, "two", "nightly", nil)
	untilQueued(t, ns, "nightly", 2)
	fixture.Must(t, admin.Delete(t.Context(), &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "one"}}))
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilClaim(t, two, v1alpha1.ReasonGranted)
}

// The holder is dead, and the controller's watch has missed its last renewals.
func TestStalledWatch_LeaseExpires_Slow(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), stoppedClock()
	c := startController(t, ns, withClock(clk))
	holder := newHolder(t, ns, "service", 3)
	c.awaitMetric(t, "distlock_holds", 1)
	c.watchMutex("distlocks").Lock()
	t.Cleanup(c.watchMutex("distlocks").Unlock)
	holder.renewTimes(t, 2)
	clk.unfreeze()
	untilFree(t, ns, "service")
}

// Each case begins with a controller write that its own watch never delivers.
func TestStalledWatch_TimersStillExpire_Slow(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]struct {
		spec v1alpha1.DistLockSpec
		dead bool // the first that waits is dead
	}{
		"a pause":                {spec: v1alpha1.DistLockSpec{MinHoldSeconds: 3}},
		"grant to a dead waiter": {dead: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			c := startController(t, ns)
			lockIn(t, ns, "nightly", r.spec)
			holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
			if r.dead {
				claimOn(t, ns, "dead", "nightly", new(int32(3)))
				untilQueued(t, ns, "nightly", 1)
			}
			next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
			c.watchMutex("distlocks").Lock()
			t.Cleanup(c.watchMutex("distlocks").Unlock)
			fixture.Must(t, admin.Delete(t.Context(), holder))
			untilClaim(t, next, v1alpha1.ReasonGranted)
		})
	}
}

// The cache lacks the hold's last renewals. A claim's deletion is not conditional on the lock's version, so the
// controller must read the lock live first.
func TestStalledWatch_LiveClaimIsKept_Slow(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), stoppedClock()
	c := startController(t, ns, withClock(clk))
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	claim := claimOn(t, ns, "holder", "nightly", new(int32(fixture.SteadyLeaseSeconds)))
	l := untilLock(t, ns, "nightly", "held", heldByClaim(claim))
	c.awaitMetric(t, "distlock_holds", 1)
	c.watchMutex("distlocks").Lock()
	t.Cleanup(c.watchMutex("distlocks").Unlock)
	h := &holder{ns: ns, lock: "nightly", owner: "claim/" + string(claim.UID), lease: fixture.SteadyLeaseSeconds, token: l.Status.FencingToken}
	clk.unfreeze()
	h.renewTimes(t, 10) // for longer than the lease and its margin
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(claim), claim))
}
