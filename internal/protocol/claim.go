package protocol

import (
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// ClaimWaits reports whether a LockClaim can still be waiting: it is not being deleted, has not held the lock, and has
// not given up or finished.
func ClaimWaits(c *v1alpha1.LockClaim) bool {
	ended := c.DeletionTimestamp != nil || ClaimGaveUp(c) || ClaimIsDone(c)
	return c.Status.FencingToken == 0 && !ended
}

// ClaimGaveUp reports whether a LockClaim has timed out, or found its work already done.
func ClaimGaveUp(c *v1alpha1.LockClaim) bool {
	return hasReason(c, GiveUpReasons...)
}

// hasReason reports whether a LockClaim's condition has one of the given reasons.
func hasReason(c *v1alpha1.LockClaim, reasons ...string) bool {
	return slices.ContainsFunc(c.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == v1alpha1.GrantedCondition && slices.Contains(reasons, c.Reason)
	})
}

// ClaimIsDone reports whether a LockClaim's holder has marked its work as successful.
func ClaimIsDone(c *v1alpha1.LockClaim) bool { return c.Annotations[v1alpha1.DoneAnnotation] == "true" }

// AnyToken is the released token of a LockClaim whose request has given up. It also releases a hold that the client has
// not seen yet.
const AnyToken = v1alpha1.MaxToken

// ReleasedToken returns the token of the leased hold that a LockClaim's holder has released, or zero.
func ReleasedToken(c *v1alpha1.LockClaim) int64 {
	token, err := strconv.ParseInt(c.Annotations[v1alpha1.ReleasedTokenAnnotation], 10, 64)
	if err != nil || c.Spec.LeaseDurationSeconds == nil {
		return 0
	}
	return max(token, 0)
}

// ClaimReleases reports whether a LockClaim states the release of its hold, by its token or with AnyToken.
func ClaimReleases(c *v1alpha1.LockClaim, h v1alpha1.Hold) bool {
	token := ReleasedToken(c)
	namesHold := token != 0 && token == h.FencingToken
	return namesHold || token == AnyToken
}

// ClaimWaiter returns a LockClaim's request as a Waiter.
func ClaimWaiter(spec v1alpha1.DistLockSpec, c *v1alpha1.LockClaim) v1alpha1.Waiter {
	return ClaimRequest(spec, c).Waiter
}

// ClaimAhead returns how far a LockClaim's queue time is moved ahead of its creation.
func ClaimAhead(c *v1alpha1.LockClaim) time.Duration {
	return priorityOf(request.FromClaim(c)) + movedAhead(c)
}

// ClaimOwner returns the owner name of a LockClaim, in a hold and in the queue.
func ClaimOwner(claim types.UID) string { return "claim/" + string(claim) }

// ClaimRef returns a reference to a LockClaim.
func ClaimRef(name string, uid types.UID) *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: v1alpha1.GroupVersion.String(), Kind: "LockClaim", Name: name, UID: uid}
}
