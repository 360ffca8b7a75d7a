package protocol

import "github.com/distlock-dev/distlock/api/v1alpha1"

// MemberLost is the reason for deferring a request from a member whose Lease has expired.
const MemberLost = "its cluster has stopped renewing Lease " + v1alpha1.MemberLease + " at the hub"

// IsUnusedGrant reports whether no work can have started under the hold of a member's claim. A
// member renews its claim before it starts anything. Deleting exactly this version is therefore safe.
func IsUnusedGrant(c *v1alpha1.LockClaim) bool {
	return IsFromMember(c) && c.Annotations[v1alpha1.RenewedAnnotation] == "" && !ClaimIsDone(c)
}
