package protocol

// A request gives up when it leaves the queue without the lock, for example after its timeout. A try-lock is a request
// that does not wait for a held lock. Before a decision, the reconciler asks here whether a request whose time is up
// counts as timed out. Otherwise a try-lock would be skipped although its lock's name is misspelled, or before its hub
// has responded. Decide then lists the requests that give up, and GiveUpReason says why each one did.

import (
	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// MayTimeOut reports whether a request may give up after its timeout. A try-lock keeps waiting if it is ineligible,
// or if the lock is missing or too small, so that the mistake is noticed.
func (s State) MayTimeOut(r Request) bool {
	grantable := !r.Ineligible && !s.Missing && !s.ExceedsCapacity(r.Waiter)
	return !r.TryLock || grantable
}

// GiveUpReason returns the condition reason for a request in Effects.GaveUp. s is the decided state.
func (s State) GiveUpReason(r Request) string {
	switch {
	case r.Outdated != "":
		return v1alpha1.ReasonOutdated
	case !r.Ineligible && (r.AtHub.Done || s.HasDone(r.Once)):
		return v1alpha1.ReasonAlreadyDone
	case r.TryLock:
		return v1alpha1.ReasonLockHeld
	}
	return v1alpha1.ReasonWaitTimeout
}

// TimedOutAtHub returns TimedOut for a hub lock. A try-lock waits for the hub's response to its claim,
// which may be nil, unless the hub is unavailable.
func (r Request) TimedOutAtHub(c *v1alpha1.LockClaim, hubUnavailable bool) bool {
	heldAtHub := lockclaim.Reason(c) == v1alpha1.ReasonLockHeld
	responded := !r.AtHub.ConfirmedAt.IsZero() || heldAtHub
	awaitsResponse := r.TryLock && !responded && !hubUnavailable
	return r.TimedOut && !awaitsResponse
}
