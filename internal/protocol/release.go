package protocol

// This file ends holds, and decides what follows: a handover or a cooldown. Clients call Release and Expire. Decide
// ends holds with the same parts, but then grants from all the requests that it knows.
//
// A handover grants the lock to the head of the stored queue in the write that ends a hold. Without it, each waiter
// would need another write by the controller, and none would advance during its outage (rule: progress). A cooldown is
// a time after a hold in which nothing is granted. status.closedSeconds stores only its length, and each observer times
// it on its own clock.

import (
	"errors"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Release ends a hold and grants the lock to the head of the stored queue in the same write (rule: progress). heldFor
// is a lower bound of the hold's duration, on the caller's monotonic clock. If it is less than minHoldSeconds, a
// cooldown starts instead. Release returns ErrNotHeld unless the owner holds this token, so a retry never ends the
// next hold (rule: lost replies).
func (s State) Release(owner string, token int64, heldFor time.Duration, now time.Time) (State, error) {
	next, err := s.removeHold(owner, token)
	if err != nil {
		return s, err
	}
	return next.startCooldown(s.minHoldRemaining(heldFor)).HandOver(now), nil
}

// Expire ends a hold that is no longer renewed. Call it only for a hold that you observed and that HoldIsStale
// reports. It starts a cooldown of lockDelaySeconds or the rest of minHoldSeconds, whichever is longer. It can return
// ErrNotHeld.
func (s State) Expire(owner string, token int64, heldFor time.Duration, now time.Time) (State, error) {
	next, err := s.removeHold(owner, token)
	if err != nil {
		return s, err
	}
	return next.startCooldown(max(s.minHoldRemaining(heldFor), s.Spec.LockDelaySeconds)).HandOver(now), nil
}

// HandOver grants the lock to the stored queue in order, while capacity remains (rules: order, progress). It drops a
// waiter that exceeds the capacity, which would otherwise block the queue until a controller runs.
func (s State) HandOver(now time.Time) State {
	for len(s.Status.Queue) > 0 {
		head := s.Status.Queue[0]
		if s.queuedModesAreStale() {
			head.Mode = v1alpha1.Exclusive
			head.Permits = 1
		}
		next, err := s.Grant(head, now)
		if err != nil && !errors.Is(err, ErrTooManyPermits) {
			return s
		}
		s = next.dequeue(head.Owner)
	}
	return s
}

// queuedModesAreStale reports whether the capacity was removed after the queue was stored. The stored modes may then be
// wrong, because the default mode has changed.
func (s State) queuedModesAreStale() bool {
	return s.Status.QueuedWithCapacity && s.Spec.Permits() == nil
}

// CooldownRemaining returns the remaining cooldown, given how long the caller has observed the current closedSeconds.
// It never exceeds the greater of minHoldSeconds and lockDelaySeconds, so lowering them shortens a cooldown.
func (s State) CooldownRemaining(seen time.Duration) time.Duration {
	return max(0, time.Duration(min(s.Status.ClosedSeconds, s.maxCooldown()))*time.Second-seen)
}

func (s State) maxCooldown() int32 { return max(s.Spec.MinHoldSeconds, s.Spec.LockDelaySeconds) }

// EndCooldown clears closedSeconds. Call it only if CooldownRemaining is zero.
func (s State) EndCooldown() State {
	next := s.clone()
	next.Status.ClosedSeconds = 0
	return next
}

func (s State) removeHold(owner string, token int64) (State, error) {
	i, err := s.findHold(owner, token)
	if err != nil {
		return s, err
	}
	next := s.clone()
	next.Status.Holders = slices.Delete(next.Status.Holders, i, i+1)
	next.Status.Failing = slices.DeleteFunc(next.Status.Failing, func(f v1alpha1.FailingJob) bool { return f.Owner == owner })
	next.Status.Attributions = slices.DeleteFunc(next.Status.Attributions, func(a v1alpha1.HoldAttribution) bool { return a.Owner == owner })
	next.Status.Slots = slices.DeleteFunc(next.Status.Slots, func(held v1alpha1.HeldSlot) bool { return held.Owner == owner })
	return next, nil
}

// startCooldown starts a cooldown of at least the given length. It consumes a token, because observers time a cooldown
// from when they first see its token. Two cooldowns are therefore never mistaken for one.
func (s State) startCooldown(seconds int32) State {
	if seconds <= 0 || s.Spec.Hub != nil { // the cooldown applies at the hub
		return s
	}
	next := s.clone()
	next.Status.ClosedSeconds = max(s.Status.ClosedSeconds, seconds)
	if token, err := s.nextToken(); err == nil { // without a token, no grant is possible anyway
		next.issuedToken = token
		next.Status.FencingToken = token
	}
	return next
}

func (s State) minHoldRemaining(heldFor time.Duration) int32 {
	left := time.Duration(s.Spec.MinHoldSeconds)*time.Second - max(heldFor, 0)
	if left <= 0 {
		return 0
	}
	return int32((left + time.Second - 1) / time.Second) //nolint:gosec // at most minHoldSeconds
}

// dequeue removes a waiter from the stored queue.
func (s State) dequeue(owner string) State {
	i := slices.IndexFunc(s.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == owner })
	if i < 0 {
		return s
	}
	next := s.clone()
	next.Status.Queue = slices.Delete(next.Status.Queue, i, i+1)
	next.Status.QueuedWithCapacity = next.Status.QueuedWithCapacity && len(next.Status.Queue) > 0
	next.Status.Waiting = max(next.Status.Waiting-1, 0)
	return next
}
