package integration_test

import (
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A claim waits, acquires the lock, and hands it over when it is deleted.
func TestClaim_Lifecycle(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	second := untilClaim(t, claimOn(t, ns, "second", "nightly", nil), v1alpha1.ReasonWaiting)
	third := untilClaim(t, claimOn(t, ns, "third", "nightly", nil), v1alpha1.ReasonWaiting)
	fixture.Must(t, admin.Delete(t.Context(), second)) // leaves the queue
	untilQueued(t, ns, "nightly", 1)
	fixture.Must(t, admin.Delete(t.Context(), first))
	third = untilClaim(t, third, v1alpha1.ReasonGranted)
	if third.Status.FencingToken <= first.Status.FencingToken {
		t.Errorf("token %d after token %d", third.Status.FencingToken, first.Status.FencingToken)
	}
	fixture.Must(t, admin.Delete(t.Context(), third))
	untilFree(t, ns, "nightly")
}

// A revoked claim reports the revocation and keeps the lock until it is deleted.
func TestRevoke_ClaimHoldsUntilDeleted(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	second := untilClaim(t, claimOn(t, ns, "second", "nightly", nil), v1alpha1.ReasonWaiting)
	revoke(t, ns, "nightly", "claim/"+string(first.UID))
	untilClaim(t, first, v1alpha1.ReasonRevoked)
	fixture.AwaitEvent(t, admin, ns, "LockRevoked", "")
	if l := untilQueued(t, ns, "nightly", 1); l.Status.Holders[0].FencingToken != first.Status.FencingToken {
		t.Errorf("held with token %d, want %d", l.Status.Holders[0].FencingToken, first.Status.FencingToken)
	}
	fixture.Must(t, admin.Delete(t.Context(), first))
	untilClaim(t, second, v1alpha1.ReasonGranted)
}

// A claim whose hold is gone reports the loss.
func TestClaim_HoldLost(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	claim := untilClaim(t, claimOn(t, ns, "claim", "nightly", nil), v1alpha1.ReasonGranted)
	h := &holder{ns: ns, lock: "nightly", lease: 3600}
	h.removeHold(t) // an administrator removes the hold
	untilClaim(t, claim, v1alpha1.ReasonLost)
}

// A leased claim is deleted when its hold expires.
func TestClaim_DeletedWhenLeaseExpires(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lock := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	claim := claimOn(t, ns, "killed", "nightly", new(int32(3)))
	held := firstLockVersion(t, lock, heldByClaim(claim))
	eventsSince(t, claim, &v1alpha1.LockClaimList{}, func(e watch.Event) bool { return e.Type == watch.Deleted })
	l := untilFree(t, ns, "nightly")
	if l.Status.FencingToken != held.Status.FencingToken {
		t.Errorf("the claim was granted again: token %d after %d", l.Status.FencingToken, held.Status.FencingToken)
	}
	if err := admin.Get(t.Context(), client.ObjectKeyFromObject(claim), claim); !apierrors.IsNotFound(err) {
		t.Errorf("the claim: %v, want not found", err)
	}
}

// A released leased claim is not queued again before its holder deletes it.
func TestClaim_NotRequeuedAfterRelease(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	releasedClaim(t, ns)
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Delete(t.Context(), next))
	untilFree(t, ns, "nightly")
}

// The holder releases the lock and crashes. No pod owns the claim, so only the controller can delete it.
func TestClaim_ControllerDeletesReleasedClaim(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	clk := &steppedClock{}
	startController(t, ns, withClock(clk))
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	claim := releasedClaim(t, ns)
	reconcileAndGet(t, ns, "nightly")
	// The holder has some time to delete the claim itself.
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(claim), claim))
	clk.step(time.Minute)
	reconcileAndGet(t, ns, "nightly")
	eventsSince(t, claim, &v1alpha1.LockClaimList{}, func(e watch.Event) bool { return e.Type == watch.Deleted }, client.MatchingFields{"metadata.name": claim.Name})
}

// Another replica does not grant a released leased claim again.
func TestClaim_NotRegrantedByAnotherReplica(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	releasedClaim(t, ns)
	first.kill()
	before := getLock(t, ns, "nightly")
	startController(t, ns)
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonGranted)
	for _, l := range lockVersions(t, before, heldByClaim(next)) {
		if len(l.Status.Holders) > 0 && !heldByClaim(next)(l) {
			t.Errorf("granted to %s", l.Status.Holders[0].Owner)
		}
	}
}

// releasedClaim returns a claim whose holder has released the lock but not yet deleted the claim.
func releasedClaim(t *testing.T, ns string) *v1alpha1.LockClaim {
	t.Helper()
	claim := claimOn(t, ns, "released", "nightly", new(int32(3600)))
	h := &holder{ns: ns, lock: "nightly", owner: "claim/" + string(claim.UID)}
	h.token = untilLock(t, ns, "nightly", "held by the claim", heldByClaim(claim)).Status.FencingToken
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		return s.Release(h.owner, h.token, time.Minute, time.Now())
	}))
	return claim
}
