package protocol

import (
	"errors"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Release ends a hold and grants the lock to the first in the stored queue, in the same
// write (rule: progress). heldFor is how long the caller knows that the hold has lasted, on
// its monotonic clock. The hold may have lasted longer. If heldFor is less than
// minHoldSeconds, the lock closes for the rest of that time instead. Release fails with
// ErrNotHeld if the owner has no hold with this token. So it never ends the next holder's
// hold (rule: lost replies).
func (s State) Release(owner string, token int64, heldFor time.Duration, now time.Time) (State, error) {
	next, err := s.removeHold(owner, token)
	if err != nil {
		return s, err
	}
	return next.startCooldown(s.minHoldRemaining(heldFor)).HandOver(now), nil
}

// Expire ends a hold that its holder no longer renews. Call it only if HoldIsStale said so,
// and only for the hold that you observed yourself. The lock closes for lockDelaySeconds,
// or for what is left of minHoldSeconds if that is longer. It fails with ErrNotHeld.
func (s State) Expire(owner string, token int64, heldFor time.Duration, now time.Time) (State, error) {
	next, err := s.removeHold(owner, token)
	if err != nil {
		return s, err
	}
	return next.startCooldown(max(s.minHoldRemaining(heldFor), s.Spec.LockDelaySeconds)).HandOver(now), nil
}

// HandOver grants the lock to the first in the stored queue, and to those behind it, while
// there is room (rules: order, progress). A waiter for more permits than the lock has is
// taken off the queue. Otherwise it would hold up everybody behind it until a controller is
// there.
func (s State) HandOver(now time.Time) State {
	for len(s.Status.Queue) > 0 {
		head := s.Status.Queue[0]
		if s.queuedModesAreStale() {
			head.Mode, head.Permits = v1alpha1.Exclusive, 1
		}
		next, err := s.Grant(head, now)
		if err != nil && !errors.Is(err, ErrTooManyPermits) {
			return s
		}
		s = next.dequeue(head.Owner)
	}
	return s
}

// queuedModesAreStale reports whether the capacity was removed after the queue was stored. A waiter
// that is Shared only by default is then Exclusive, and the queue doesn't show which waiters those are.
func (s State) queuedModesAreStale() bool {
	return s.Status.QueuedWithCapacity && s.Spec.Permits() == nil
}

// CooldownRemaining returns how much longer the lock stays closed. The caller says for how long it
// has seen the present closedSeconds. If minHoldSeconds or lockDelaySeconds is lowered, the
// lock opens sooner: it never stays closed for longer than the greater of the two.
func (s State) CooldownRemaining(seen time.Duration) time.Duration {
	return max(0, time.Duration(min(s.Status.ClosedSeconds, s.longestClosing()))*time.Second-seen)
}

func (s State) longestClosing() int32 { return max(s.Spec.MinHoldSeconds, s.Spec.LockDelaySeconds) }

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
	next.Status.Slots = slices.DeleteFunc(next.Status.Slots, func(held v1alpha1.HeldSlot) bool { return held.Owner == owner })
	return next, nil
}

// startCooldown closes the lock for at least so many seconds from now. It uses up a token that
// nobody gets: observers count from when they first saw this token with these
// closedSeconds. So each closing must look different from all earlier ones, even to an
// observer that missed the end of one.
func (s State) startCooldown(seconds int32) State {
	if seconds <= 0 || s.Spec.Hub != nil { // the lock at the hub closes
		return s
	}
	next := s.clone()
	next.Status.ClosedSeconds = max(s.Status.ClosedSeconds, seconds)
	if token, err := s.nextToken(); err == nil { // if none is left, nothing is granted any more anyway
		next.issuedToken, next.Status.FencingToken = token, token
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

// dequeue takes a waiter off the stored queue.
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
