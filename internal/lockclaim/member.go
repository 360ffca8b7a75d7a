package lockclaim

import (
	"strconv"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// This file has the facts about a claim that a member cluster has created at its hub, with protocol.ClaimAtHub.

// IsFromMember reports whether a member cluster created a claim.
func IsFromMember(c *v1alpha1.LockClaim) bool { return request.FromClaim(c).FromMember }

// Requester returns the Job or claim that a member's claim represents, as KIND/NAMESPACE/NAME. It returns "" for any
// other claim.
func Requester(c *v1alpha1.LockClaim) string { return c.Annotations[v1alpha1.ForAnnotation] }

// HoldsAtHub reports whether a claim, which may be nil, has a hold that was not revoked.
func HoldsAtHub(c *v1alpha1.LockClaim) bool { return IsGranted(c) && c.DeletionTimestamp == nil }

// HasEndedAtHub reports whether the hub can no longer grant a claim.
func HasEndedAtHub(c *v1alpha1.LockClaim) bool { return HasGivenUp(c) || IsRevoked(c) || IsLost(c) }

// RevocationAtHub returns why the hub has revoked the hold of a claim, which may be nil. It returns the zero value if the hub
// has not.
func RevocationAtHub(c *v1alpha1.LockClaim) v1alpha1.Revocation {
	if c == nil || c.Status.Revocation == nil {
		return v1alpha1.Revocation{}
	}
	return *c.Status.Revocation
}

// AwaitsRecordAtHub reports whether a granted claim is marked as done, and the hub has not yet recorded its work.
// A lagging replica can also mark a duplicate claim as done, which has no token and is never recorded.
func AwaitsRecordAtHub(c *v1alpha1.LockClaim) bool {
	return IsDone(c) && c.Status.FencingToken != 0 && !IsLost(c)
}

// IsWithdrawnAtHub reports whether the token of a hub claim is unusable for a Job or claim with the
// given revoked token. Such a hub claim is about to be deleted.
func IsWithdrawnAtHub(c *v1alpha1.LockClaim, revoked int64) bool {
	return c.Status.FencingToken != 0 && c.Status.FencingToken <= revoked
}

// IsUnusedGrant reports whether no work can have started under the hold of a member's claim. A
// member renews its claim before it starts anything. Deleting exactly this version is therefore safe.
func IsUnusedGrant(c *v1alpha1.LockClaim) bool {
	return IsFromMember(c) && c.Annotations[v1alpha1.RenewedAnnotation] == "" && !IsDone(c)
}

// MovedToAnnotation is the protocol.Move.To of the request for which a member has created its claim.
const MovedToAnnotation = "gate.distlock.dev/moved-to"

// MovedTo returns the value of MovedToAnnotation, or zero.
func MovedTo(c *v1alpha1.LockClaim) int64 {
	moved, _ := strconv.ParseInt(c.Annotations[MovedToAnnotation], 10, 64)
	return moved
}

// InitialAhead returns the priority of the request when the member created its claim, and whether that is known.
func InitialAhead(c *v1alpha1.LockClaim) (time.Duration, bool) {
	return aheadAnnotation(c, v1alpha1.InitialAheadAnnotation)
}

// MovedAhead returns how far a member has moved its claim in the hub's queue.
func MovedAhead(c *v1alpha1.LockClaim) time.Duration {
	moved, _ := aheadAnnotation(c, v1alpha1.MovedAheadAnnotation)
	return moved
}

// aheadAnnotation parses a priority in seconds on a member's claim. It returns zero and false unless that is valid.
func aheadAnnotation(c *v1alpha1.LockClaim, key string) (time.Duration, bool) {
	if c.Annotations[key] == "" || !IsFromMember(c) {
		return 0, false
	}
	seconds, err := strconv.ParseInt(c.Annotations[key], 10, 32)
	ahead := time.Duration(seconds) * time.Second
	if err != nil || ahead.Abs() > request.MaxAhead {
		return 0, false
	}
	return ahead, true
}
