package protocol

import (
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ClaimWaits reports whether a LockClaim may want the lock: it is not being deleted, its status
// has no token of an earlier hold, and it has neither given up nor done its work.
func ClaimWaits(c *v1alpha1.LockClaim) bool {
	return c.DeletionTimestamp == nil && c.Status.FencingToken == 0 && !ClaimGaveUp(c) && !ClaimIsDone(c)
}

// ClaimGaveUp reports whether a LockClaim has waited for as long as it asked to, or has nothing to do.
func ClaimGaveUp(c *v1alpha1.LockClaim) bool {
	return hasReason(c, GiveUpReasons...)
}

// hasReason reports whether a LockClaim was last told one of these reasons.
func hasReason(c *v1alpha1.LockClaim, reasons ...string) bool {
	return slices.ContainsFunc(c.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == v1alpha1.GrantedCondition && slices.Contains(reasons, c.Reason)
	})
}

// ClaimIsDone reports whether the holder of a LockClaim says that its work has succeeded.
func ClaimIsDone(c *v1alpha1.LockClaim) bool { return c.Annotations[v1alpha1.DoneAnnotation] == "true" }

// ClaimWaiter returns what a LockClaim asks of its lock.
func ClaimWaiter(spec v1alpha1.DistLockSpec, c *v1alpha1.LockClaim) v1alpha1.Waiter {
	mode, permits := c.Spec.Mode, c.Spec.Permits
	if len(spec.Slots) > 0 && IsFromMember(c) {
		if n, err := strconv.ParseInt(c.Annotations[v1alpha1.SlotCountAnnotation], 10, 32); err == nil && n > 0 {
			mode, permits = nil, new(int32(n))
		}
	}
	if c.Spec.Once != "" && mode == nil && !IsFromMember(c) { // a member has applied this default already
		mode = new(v1alpha1.Exclusive) // two that do the same must not run at the same time
	}
	w := NewWaiter(spec, ClaimOwner(c.UID), mode, permits, c.Spec.LeaseDurationSeconds, RefFor(ClaimRef(c.Name, c.UID), c.Spec.LockName, c.Namespace))
	w.Client = c.Spec.Client
	return w
}

// ClaimAhead returns how much earlier than it came a LockClaim is served.
func ClaimAhead(c *v1alpha1.LockClaim) time.Duration {
	if IsPause(c) {
		return pausePriority
	}
	if c.Spec.AheadSeconds == nil {
		return 0
	}
	return time.Duration(*c.Spec.AheadSeconds) * time.Second
}

// ClaimTimeout returns how long a LockClaim waits before it gives up. It is zero for one that
// doesn't wait at all, and negative for one that waits as long as it takes.
func ClaimTimeout(c *v1alpha1.LockClaim) time.Duration {
	switch {
	case c.Spec.IfHeld == v1alpha1.SkipIfHeld:
		return 0
	case c.Spec.WaitTimeoutSeconds != nil:
		return time.Duration(*c.Spec.WaitTimeoutSeconds) * time.Second
	}
	return -1
}

// ClaimOwner returns the owner name of a LockClaim, in a hold and in the queue.
func ClaimOwner(claim types.UID) string { return "claim/" + string(claim) }

// ClaimRef returns a reference to a LockClaim.
func ClaimRef(name string, uid types.UID) *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: v1alpha1.GroupVersion.String(), Kind: "LockClaim", Name: name, UID: uid}
}
