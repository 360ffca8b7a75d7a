package protocol

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/request"
)

// ClaimWaiter returns a LockClaim's request as a Waiter.
func ClaimWaiter(spec v1alpha1.DistLockSpec, c *v1alpha1.LockClaim) v1alpha1.Waiter {
	return ClaimRequest(spec, c).Waiter
}

// ClaimAhead returns how far a LockClaim's queue time is moved ahead of its creation.
func ClaimAhead(c *v1alpha1.LockClaim) time.Duration {
	return priorityOf(request.FromClaim(c)) + lockclaim.MovedAhead(c)
}

// ClaimOwner returns the owner name of a LockClaim, in a hold and in the queue.
func ClaimOwner(claim types.UID) string { return "claim/" + string(claim) }

// ClaimRef returns a reference to a LockClaim.
func ClaimRef(name string, uid types.UID) *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: v1alpha1.GroupVersion.String(), Kind: "LockClaim", Name: name, UID: uid}
}

// ClaimHoldIsGone reports whether a claim was granted a token whose hold is no longer in the lock. The lock must be at
// least as recent as the grant.
func ClaimHoldIsGone(c *v1alpha1.LockClaim, lock *v1alpha1.DistLock) bool {
	token := c.Status.FencingToken
	if token == 0 || lock.Status.FencingToken < token {
		return false
	}
	h, holds := State{Status: lock.Status}.Hold(ClaimOwner(c.UID))
	return !holds || h.FencingToken != token
}
