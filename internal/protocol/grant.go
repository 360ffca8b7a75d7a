package protocol

// Every hold begins in this file, whether the controller or a client grants it. checkRoom decides whether a request
// fits beside the current holds (rule: exclusion), and nextToken issues its fencing token (rule: fencing). Both judge
// one version of the lock, so a grant counts only after it has been stored over exactly that version. Otherwise two
// writers could each grant the last permit.
//
// A direct request is one that a client grants to itself, without waiting in the queue.

import (
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Grant adds a hold with a new token, and is the only function that does. Callers must enforce the queue order (rule:
// order). An owner that already holds the lock keeps its hold and token (rule: lost replies). It can return ErrHeld,
// ErrCooldown, ErrMissing, ErrDeleted, ErrParent, ErrBehindParent, ErrAtHub, ErrTooManyPermits or ErrTokensExhausted.
func (s State) Grant(r v1alpha1.Waiter, now time.Time) (State, error) {
	if s.holdIndex(r.Owner) >= 0 {
		return s, nil
	}
	if err := s.checkRoom(r); err != nil {
		return s, err
	}
	token, err := s.nextToken()
	if err != nil {
		return s, err
	}
	next := s.clone()
	next.issuedToken = token
	next.Status.FencingToken = token
	next.Status.LastGranted = r.Owner
	next.Status.LastClient = r.Client
	next.Status.Holders = append(next.Status.Holders, newHold(r, token, now, len(next.Status.Holders)))
	return next.assignSlots(r).dequeue(r.Owner), nil
}

// Acquire grants a direct request after the stored queue, in the same write (rule: order). If no capacity remains for
// the request, it returns ErrQueued and grants nothing.
func (s State) Acquire(r v1alpha1.Waiter, now time.Time) (State, error) {
	if len(s.Status.Queue) == 0 || s.holdIndex(r.Owner) >= 0 {
		return s.Grant(r, now)
	}
	if err := s.checkRoom(r); err != nil {
		return s, err
	}
	next := s.HandOver(now)
	if len(next.Status.Queue) == 0 || next.holdIndex(r.Owner) >= 0 {
		if next, err := next.Grant(r, now); err == nil {
			return next, nil
		}
	}
	return s, ErrQueued
}

// IsContention reports whether Grant or Acquire denied a request only for the time being.
func IsContention(denied error) bool {
	return errors.Is(denied, ErrHeld) || errors.Is(denied, ErrCooldown) || errors.Is(denied, ErrQueued) || errors.Is(denied, ErrBehindParent)
}

// checkRoom returns why the lock has no room for a request now, or nil.
func (s State) checkRoom(r v1alpha1.Waiter) error {
	switch {
	case s.Spec.PerKey:
		return ErrParent
	case s.ExceedsCapacity(r):
		return ErrTooManyPermits
	case s.Missing:
		return ErrMissing
	case s.Deleted:
		return ErrDeleted
	case s.BehindParent:
		return ErrBehindParent
	case s.Spec.Hub != nil && s.hubToken == 0:
		return ErrAtHub
	case s.Status.ClosedSeconds > 0:
		return ErrCooldown
	case len(s.Status.Holders) >= s.Limits.WithDefaults().Holders:
		return ErrHeld
	case r.Mode == v1alpha1.Exclusive && len(s.Status.Holders) > 0:
		return ErrHeld
	case s.heldExclusively():
		return ErrHeld
	case r.Mode == v1alpha1.Exclusive:
		return nil
	case len(s.Spec.Slots) > 0 && len(s.freeSlots()) < int(r.Permits):
		return ErrHeld
	case s.Spec.Capacity != nil && s.permitsHeld()+int64(r.Permits) > int64(*s.Spec.Capacity):
		return ErrHeld
	}
	return nil
}

// HasRoom reports whether the smallest possible request could be granted now.
func (s State) HasRoom() bool {
	return s.checkRoom(v1alpha1.Waiter{Mode: v1alpha1.Shared, Permits: 1}) == nil
}

// FreePermits returns how many Shared requests for one permit could be granted now.
func (s State) FreePermits() int {
	if !s.HasRoom() {
		return 0
	}
	free := s.Limits.WithDefaults().Holders - len(s.Status.Holders)
	if all := s.Spec.Permits(); all != nil {
		return min(free, int(int64(*all)-s.permitsHeld()))
	}
	return free
}

// IsBlockedByHolderLimit reports whether the lock has the permits for a request, but no room for another holder.
func (s State) IsBlockedByHolderLimit(r v1alpha1.Waiter) bool {
	if r.Mode != v1alpha1.Shared || len(s.Status.Holders) < s.Limits.WithDefaults().Holders {
		return false
	}
	all := s.Spec.Permits()
	return all == nil || s.permitsHeld()+int64(r.Permits) <= int64(*all)
}

// ExceedsCapacity reports whether a request needs more permits than the lock has, and so can never be granted.
func (s State) ExceedsCapacity(r v1alpha1.Waiter) bool {
	all := s.Spec.Permits()
	return r.Mode == v1alpha1.Shared && all != nil && r.Permits > *all
}

func (s State) heldExclusively() bool {
	for _, h := range s.Status.Holders {
		if h.Mode == v1alpha1.Exclusive {
			return true
		}
	}
	return false
}

func (s State) permitsHeld() int64 {
	var sum int64
	for _, h := range s.Status.Holders {
		sum += int64(h.Permits)
	}
	return sum
}

// nextToken returns the fencing token of this write: max(last token + 1, Version). Version
// is the resourceVersion of the object that the write replaces. All holds that are granted
// in one write share the token.
//
// The token is greater than all earlier ones under this lock's name (rule: fencing). Tokens
// also keep rising when the lock is deleted and created again:
//
//  1. No token is greater than the resourceVersion of the write that stored it. Proof: this
//     write's resourceVersion is at least Version + 1. An earlier write stored the last token,
//     so by induction the last token is at most Version. So the new token is at most
//     Version + 1.
//  2. When a lock is created again, its Version is greater than every resourceVersion that the
//     old lock had. So, by 1, it is greater than every token of the old lock.
//
// This has two requirements. The write must conflict if the lock has changed since Version (rule: one way to write),
// and resourceVersions must be integers that increase across objects. Any magnitude up to MaxToken works, including
// the nanosecond timestamps of some clusters.
//
// After a restore or a move to another cluster, resourceVersions can be lower, so run kubectl distlock raise before
// any lock is acquired. Point 1 does not hold for a raised token, so a raised lock must be raised again if it is
// recreated. For per-key locks, minFencingToken and InheritToken do that.
func (s State) nextToken() (int64, error) {
	if s.issuedToken != 0 {
		return s.issuedToken, nil
	}
	if s.hubToken != 0 { // the hub's grants have greater tokens than all earlier ones
		return s.hubToken, nil
	}
	if s.Status.FencingToken >= v1alpha1.MaxToken || s.Version > v1alpha1.MaxToken {
		return 0, ErrTokensExhausted
	}
	return max(s.Status.FencingToken+1, s.Version, s.Spec.MinFencingToken, s.minToken), nil
}

// minLeasePerHolder is the minimum lease for each other holder of a shared lock. Every renewal rewrites all holds and
// conflicts with concurrent writes, so many holders with short leases would renew constantly.
const minLeasePerHolder = 1500 * time.Millisecond

// newHold returns the hold for a request, given the number of other holders.
func newHold(r v1alpha1.Waiter, token int64, now time.Time, others int) v1alpha1.Hold {
	h := v1alpha1.Hold{
		Owner:                r.Owner,
		Mode:                 r.Mode,
		Permits:              r.Permits,
		FencingToken:         token,
		AcquireTime:          metav1.NewMicroTime(now.Truncate(time.Microsecond)),
		LeaseDurationSeconds: r.LeaseDurationSeconds,
		Ref:                  r.Ref,
	}
	if minSeconds := int32(time.Duration(others) * minLeasePerHolder / time.Second); h.LeaseDurationSeconds != nil && *h.LeaseDurationSeconds < minSeconds { //nolint:gosec // at most MaxHolders
		h.LeaseDurationSeconds = &minSeconds
	}
	h.RenewTime = h.AcquireTime
	h.ExpiryTime = expiryOf(h)
	return h
}
