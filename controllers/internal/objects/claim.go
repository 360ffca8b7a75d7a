package objects

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ClaimIsGranted reports whether the claim's status says that it holds the lock with this
// token.
func ClaimIsGranted(c *v1alpha1.LockClaim, token int64) bool {
	return c.Status.FencingToken == token && meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.GrantedCondition)
}

// ClaimIsLost reports whether a claim was granted a token whose hold is no longer in the lock. The lock must be at
// least as recent as the grant.
func ClaimIsLost(c *v1alpha1.LockClaim, lock *v1alpha1.DistLock) bool {
	token := c.Status.FencingToken
	if token == 0 || lock.Status.FencingToken < token {
		return false
	}
	h, holds := protocol.State{Status: lock.Status}.Hold(protocol.ClaimOwner(c.UID))
	return !holds || h.FencingToken != token
}

// ClaimReason returns the reason of the claim's Granted condition, or "" if it has none
// yet.
func ClaimReason(c *v1alpha1.LockClaim) string {
	if granted := meta.FindStatusCondition(c.Status.Conditions, v1alpha1.GrantedCondition); granted != nil {
		return granted.Reason
	}
	return ""
}

// PodOfClaim returns the pod that owns a claim, or nil. This pod does the work under the
// lock.
func PodOfClaim(c *v1alpha1.LockClaim) *v1alpha1.ObjectRef {
	for _, o := range c.OwnerReferences {
		if isPod(o) {
			return &v1alpha1.ObjectRef{APIVersion: o.APIVersion, Kind: o.Kind, Name: o.Name, UID: o.UID}
		}
	}
	return nil
}

func isPod(o metav1.OwnerReference) bool { return o.Kind == "Pod" && o.APIVersion == "v1" }
