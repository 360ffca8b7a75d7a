package protocol

import "github.com/distlock-dev/distlock/api/v1alpha1"

// GiveUpReasons are the reasons for which a request leaves the queue without the lock.
var GiveUpReasons = []string{v1alpha1.ReasonLockHeld, v1alpha1.ReasonWaitTimeout, v1alpha1.ReasonAlreadyDone, v1alpha1.ReasonSuperseded}

// MayGiveUp reports whether a request whose timeout has passed leaves without the lock. A request
// that skips a held lock still waits for a missing or too small lock, which needs fixing.
func (s State) MayGiveUp(r Request) bool {
	return !r.Skips || !r.Barred && !s.Missing && !s.NeverFits(r.Waiter)
}

// GiveUpReason returns the condition reason for a request in Effects.GaveUp. s is the decided state.
func (s State) GiveUpReason(r Request) string {
	switch {
	case !r.Barred && (r.AtHub.Done || s.HasDone(r.Once)):
		return v1alpha1.ReasonAlreadyDone
	case r.Skips:
		return v1alpha1.ReasonLockHeld
	}
	return v1alpha1.ReasonWaitTimeout
}

// GivesUpAtHub returns GivesUp for a hub lock. A try-lock waits for the hub's response to its claim,
// which may be nil, unless the hub is unavailable.
func (r Request) GivesUpAtHub(c *v1alpha1.LockClaim, hubUnavailable bool) bool {
	responded := !r.AtHub.Proven.IsZero() || c != nil && hasReason(c, v1alpha1.ReasonLockHeld)
	return r.GivesUp && (!r.Skips || responded || hubUnavailable)
}
