package simulation

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// leasedHolder is a client that only the script moves. It never writes to the lock.
type leasedHolder struct {
	cluster *cluster
	claim   *v1alpha1.LockClaim
	token   int64
}

func leasedClaim(name string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name},
		Spec:       v1alpha1.LockClaimSpec{LockName: "a", LeaseDurationSeconds: new(int32(60))},
	}
}

// holdThroughClaim creates a leased claim for the lock a, and waits for its grant.
func (c *cluster) holdThroughClaim(name string) leasedHolder {
	h := leasedHolder{cluster: c, claim: must(c.create(name, leasedClaim(name))).(*v1alpha1.LockClaim)}
	c.world.within(time.Second, name+" is granted", h.holds)
	h.token = c.lock("a").Status.FencingToken
	return h
}

func (h leasedHolder) holds() bool {
	for _, stored := range h.cluster.lock("a").Status.Holders {
		if stored.Ref != nil && stored.Ref.UID == h.claim.UID {
			return true
		}
	}
	return false
}

func (h leasedHolder) sendStatement(token int64) {
	claim := latest(h.cluster, h.claim).DeepCopy()
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, v1alpha1.ReleasedTokenAnnotation, fmt.Sprint(token))
	must(h.cluster.update(claim.Name, claim, false))
}

func (h leasedHolder) deleteClaim() { must(h.cluster.delete(h.claim.Name, h.claim)) }

// The controller stores a release that a claim states, without a live read. It never grants that claim again, and
// deletes it if its client does not.
func TestClaimRelease_EndsHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.slowWrites = true
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
		first := w.local.holdThroughClaim("first")
		second := w.local.holdThroughClaim("second")
		first.sendStatement(first.token)
		w.within(time.Second, "the hold ends", func() bool { return !first.holds() })
		w.local.crashControllers()
		w.startControllers()
		if w.runUntil(30*time.Second, first.holds) || latest(w.local, first.claim) != nil || !second.holds() {
			w.failf("the claim was granted again or was left behind, or the other hold has ended")
		}
	})
}

// A holder that is still working keeps its hold if its claim is deleted, or names another token.
func TestClaimRelease_NeedsToken(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
		deleted := w.local.holdThroughClaim("deleted")
		mistaken := w.local.holdThroughClaim("mistaken")
		deleted.deleteClaim()
		mistaken.sendStatement(deleted.token)
		if w.runUntil(50*time.Second, func() bool { return !deleted.holds() || !mistaken.holds() }) {
			w.failf("a hold has ended before its lease")
		}
	})
}

// No client releases an Exclusive hold through its claim, so the annotation can only be a mistake.
func TestClaimRelease_KeepsExclusiveHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		h := w.local.holdThroughClaim("working")
		h.sendStatement(h.token)
		if w.runUntil(50*time.Second, func() bool { return !h.holds() }) {
			w.failf("the hold has ended before its lease")
		}
	})
}

// Holders whose claims are gone cost no live reads, which would make the decisions of a busy lock conflict.
func TestRequestCount_HoldersWithoutClaims(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		const holders = 10
		w.withLocks(spec{Capacity: new(int32(holders))}, "a")
		var all []leasedHolder
		for i := range holders {
			all = append(all, w.local.holdThroughClaim(fmt.Sprint("holder-", i)))
		}
		for _, h := range all {
			h.deleteClaim()
		}
		w.runFor(time.Second)
		w.after(time.Second, nil, func() { must(w.local.create("next", leasedClaim("next"))) })
		w.expectRequests("one more waiter", 0, 1)
	})
}
