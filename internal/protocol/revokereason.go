package protocol

// The write that revokes a hold also stores why, so that every replica stops the holder and reports the revocation in the same way.

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// reasonToRevoke returns why the controller revokes a hold now, or "" if it does not.
func reasonToRevoke(spec v1alpha1.DistLockSpec, f HoldFacts) v1alpha1.RevokeReason {
	atLimit := ExceedsMaxHold(spec, f)
	switch {
	case f.Yield != NoYield && atLimit:
		return v1alpha1.RevokedForYieldAtMaxHold
	case f.Yield != NoYield:
		return v1alpha1.RevokedForYield
	case atLimit:
		return v1alpha1.RevokedAtMaxHold
	case f.RevokedAtHub.Reason == v1alpha1.ReasonMaxHoldExceeded:
		return v1alpha1.RevokedAtHubMaxHold
	}
	return f.MustStop
}

// RevokeReason returns why a hold of this lock was revoked, or "" if it was not. If the hold does not store that, the result
// is an estimate, which must not be stored.
func (s State) RevokeReason(h v1alpha1.Hold) v1alpha1.RevokeReason {
	switch {
	case h.RevokeTime == nil:
		return ""
	case h.RevokeReason != "":
		return h.RevokeReason
	}
	return s.estimateRevokeReason(h)
}

// estimateRevokeReason is for a hold that was revoked with a manual patch, or last written by a release without the field.
func (s State) estimateRevokeReason(h v1alpha1.Hold) v1alpha1.RevokeReason {
	failure := s.FailReason(h)
	switch {
	case WasGrantedAsRevoked(h), failure == v1alpha1.ReasonSupersededWhileRunning:
		return v1alpha1.RevokedForJob
	case seemsRevokedAtMaxHold(s.Spec, h):
		return v1alpha1.RevokedAtMaxHold
	case failure == v1alpha1.ReasonMaxHoldExceeded && s.Spec.Hub != nil:
		return v1alpha1.RevokedAtHubMaxHold
	case failure == v1alpha1.ReasonMaxHoldExceeded: // only a yield has this failure before the limit
		return v1alpha1.RevokedForYield
	}
	return v1alpha1.RevokedByAdministrator
}

// seemsRevokedAtMaxHold subtracts two times that can come from different clocks.
func seemsRevokedAtMaxHold(spec v1alpha1.DistLockSpec, h v1alpha1.Hold) bool {
	if spec.MaxHoldSeconds == nil || IsPauseHold(h) {
		return false
	}
	limit := time.Duration(*spec.MaxHoldSeconds) * time.Second
	tolerance := min(2*time.Second, limit/2)
	return h.RevokeTime.Sub(h.AcquireTime.Time) >= limit-tolerance
}

// WasRevokedAtMaxHold reports whether a hold was revoked at this lock's spec.maxHoldSeconds, whether or not its Job has
// yielded. The lock may no longer have that limit.
func (s State) WasRevokedAtMaxHold(h v1alpha1.Hold) bool {
	reason := s.RevokeReason(h)
	return reason == v1alpha1.RevokedAtMaxHold || reason == v1alpha1.RevokedForYieldAtMaxHold
}
