package protocol

import (
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// Ending is how a request ended. The history, the timeline, the metrics and the verdict on a Job all use it.
type Ending string

// The values of Ending.
const (
	Released    Ending = v1alpha1.TurnReleased
	Expired     Ending = v1alpha1.TurnExpired
	Revoked     Ending = v1alpha1.TurnRevoked
	GaveUp      Ending = "GaveUp" // it timed out, was a try-lock, or was a run that must not start
	AlreadyDone Ending = v1alpha1.ReasonAlreadyDone
	Superseded  Ending = v1alpha1.ReasonSuperseded
)

// EndingOf returns the ending for the reason of a Job's or claim's condition. A reason that DistLock doesn't set
// means that the work ended by itself.
func EndingOf(reason string) Ending {
	switch {
	case reason == v1alpha1.ReasonLockHeld, reason == v1alpha1.ReasonWaitTimeout, reason == v1alpha1.ReasonOutdated, reason == v1alpha1.ReasonOnceNameShared:
		return GaveUp
	case slices.Contains(request.GiveUpReasons, reason):
		return Ending(reason)
	case slices.Contains(FailReasons, reason):
		return Revoked
	}
	return Released
}

// EndingOfHold returns the ending of a hold that has left the lock's status.
func EndingOfHold(revoked, expired bool) Ending {
	switch {
	case revoked:
		return Revoked
	case expired:
		return Expired
	}
	return Released
}

// IsWithoutGrant reports whether the request left the queue without the lock.
func (e Ending) IsWithoutGrant() bool { return e == GaveUp || e == AlreadyDone || e == Superseded }
