package protocol

import "github.com/distlock-dev/distlock/api/v1alpha1"

// RevokedJob describes the Job of a revoked hold that has no State.FailReason.
type RevokedJob struct {
	// Policy is spec.maxHoldPolicy of the lock in the Job's cluster.
	Policy v1alpha1.MaxHoldPolicy
	// AtHub is why the lock's hub has revoked the hold. It is the zero value if no hub has.
	AtHub v1alpha1.Revocation
	// HasNoRetries reports whether the Job's backoffLimit or backoffLimitPerIndex is 0.
	HasNoRetries bool
	// Postponed is as in HoldFacts. Yields reports whether the hold ends because the Job has not started.
	Postponed, Yields bool
}

// RevocationFailure says when a revoked Job fails instead of being requeued. The zero value means never.
type RevocationFailure struct {
	// Reason is one of FailReasons.
	Reason string
	// OnlyIfItHasRun means that the Job is still requeued unless HoldFacts.MayHaveRun is true for it.
	OnlyIfItHasRun bool
}

// Failure returns when the Job fails. A hub's spec.maxHoldSeconds acts like a local one, with the policies of both locks.
func (j RevokedJob) Failure() RevocationFailure {
	eitherIs := func(policy v1alpha1.MaxHoldPolicy) bool { return j.Policy == policy || j.AtHub.MaxHoldPolicy == policy }
	atHubLimit := j.AtHub.Reason == v1alpha1.ReasonMaxHoldExceeded
	switch {
	case j.Postponed, eitherIs(v1alpha1.MaxHoldRequeue):
		return RevocationFailure{}
	case atHubLimit && eitherIs(v1alpha1.MaxHoldFail):
		return RevocationFailure{Reason: v1alpha1.ReasonMaxHoldExceeded}
	case j.Yields:
		return RevocationFailure{}
	case atHubLimit:
		return RevocationFailure{Reason: v1alpha1.ReasonMaxHoldExceeded, OnlyIfItHasRun: true}
	case j.HasNoRetries:
		return RevocationFailure{Reason: v1alpha1.ReasonRevoked, OnlyIfItHasRun: true}
	}
	return RevocationFailure{}
}

// RevocationOf returns what a hub reports to a member about a revoked hold.
func RevocationOf(spec v1alpha1.DistLockSpec, h v1alpha1.Hold) v1alpha1.Revocation {
	reason := v1alpha1.ReasonRevoked
	if WasRevokedAtMaxHold(spec, h) {
		reason = v1alpha1.ReasonMaxHoldExceeded
	}
	return v1alpha1.Revocation{Reason: reason, MaxHoldPolicy: spec.MaxHoldPolicy}
}
