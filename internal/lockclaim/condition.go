// Package lockclaim has the facts about one LockClaim: its condition, its hold time, its released token, and what its
// other annotations record. Package request has what the claim requests. It does no I/O.
package lockclaim

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// Condition returns a claim's Granted condition. It returns nil if the controller has not responded, or if the claim is nil.
func Condition(c *v1alpha1.LockClaim) *metav1.Condition {
	if c == nil {
		return nil
	}
	return meta.FindStatusCondition(c.Status.Conditions, v1alpha1.GrantedCondition)
}

// SetCondition sets a claim's Granted condition, and reports whether that has changed it.
func SetCondition(c *v1alpha1.LockClaim, status metav1.ConditionStatus, reason, message string) (changed bool) {
	return meta.SetStatusCondition(&c.Status.Conditions, metav1.Condition{
		Type: v1alpha1.GrantedCondition, Status: status, Reason: reason, Message: message, ObservedGeneration: c.Generation,
	})
}

// RemoveCondition removes a claim's Granted condition.
func RemoveCondition(c *v1alpha1.LockClaim) {
	meta.RemoveStatusCondition(&c.Status.Conditions, v1alpha1.GrantedCondition)
}

// Reason returns the reason of Condition, or "" if there is none.
func Reason(c *v1alpha1.LockClaim) string {
	if granted := Condition(c); granted != nil {
		return granted.Reason
	}
	return ""
}

// IsGranted reports whether Condition is true. A leased claim for a single lock never shows its grant, because its
// client watches the lock.
func IsGranted(c *v1alpha1.LockClaim) bool {
	granted := Condition(c)
	return granted != nil && granted.Status == metav1.ConditionTrue
}

// IsRevoked reports whether the controller has marked a claim's hold as revoked. The claim still blocks other requests.
func IsRevoked(c *v1alpha1.LockClaim) bool { return Reason(c) == v1alpha1.ReasonRevoked }

// IsLost reports whether the controller has marked a claim's hold as gone.
func IsLost(c *v1alpha1.LockClaim) bool { return Reason(c) == v1alpha1.ReasonLost }

// IsHolding reports whether a claim was granted a token, and is not known to have lost its hold. The hold may be revoked.
func IsHolding(c *v1alpha1.LockClaim) bool { return c.Status.FencingToken != 0 && !IsLost(c) }

// HasGivenUp reports whether a claim has left the queue without the lock, for one of request.GiveUpReasons.
func HasGivenUp(c *v1alpha1.LockClaim) bool { return slices.Contains(request.GiveUpReasons, Reason(c)) }

// IsDone reports whether a claim's holder has marked its work as successful.
func IsDone(c *v1alpha1.LockClaim) bool { return c.Annotations[v1alpha1.DoneAnnotation] == "true" }

// IsWaiting reports whether a claim can still be waiting: it is not being deleted, has not held the lock, and has not
// given up or finished.
func IsWaiting(c *v1alpha1.LockClaim) bool {
	ended := c.DeletionTimestamp != nil || HasGivenUp(c) || IsDone(c)
	return c.Status.FencingToken == 0 && !ended
}
