package protocol

// A multi-lock request needs all its locks with one token (see multilock.go), but Decide changes only one lock. So at
// the end of each decision, this file plans the writes to all locks of such a request, and the reconciler stores them
// one after another. A plan either completes the acquisition, or rolls it back: it ends the holds that the request may
// not keep, which would otherwise block other waiters (rule: all or none).

import (
	"errors"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// MultiLockFacts describes a multi-lock request that has not started.
type MultiLockFacts struct {
	// Request returns its request for a lock with the given spec. The Job or claim was read before Locks.
	Request func(v1alpha1.DistLockSpec) Request
	// Locks are its locks, in the order in which it names them.
	Locks []State
	// Collects reports whether it may queue for its locks, and keep some while it waits for the others.
	Collects bool
}

// MultiLockPlan is the next step of a multi-lock acquisition. Without Next, the request keeps waiting.
type MultiLockPlan struct {
	// Ref is the Job or claim.
	Ref *v1alpha1.ObjectRef
	// Withdraw is a token to record in the Job or claim before any lock is written, or zero.
	// It keeps another replica from starting the request with a hold that this plan ends.
	Withdraw int64
	// Next has the state to store for each lock, in order.
	Next []State
	// Start reports whether the request holds every lock once Next is stored.
	Start bool
}

// MultiLockCandidates returns the multi-lock requests that a decision about this lock may advance:
// its holders, and its waiters in order.
func (s State) MultiLockCandidates(requests []Request) (holders, waiters []*v1alpha1.ObjectRef) {
	for _, h := range s.Status.Holders {
		if DecodeRef(h.Ref).MultiLock && h.RevokeTime == nil {
			holders = append(holders, h.Ref)
		}
	}
	var free []Request
	for _, r := range requests {
		if !r.MultiLock {
			continue
		}
		skipped := r.Ineligible || r.Deferred != "" || r.Outdated != ""
		waits := !r.Running && s.holdIndex(r.Owner) < 0
		if waits && !skipped && s.checkRoom(r.Waiter) == nil {
			free = append(free, r)
		}
	}
	for _, r := range InOrder(s.Status.Queue, free) {
		waiters = append(waiters, r.Ref)
	}
	return holders, waiters
}

// CanAdvance reports whether the request can acquire all its locks, or has to roll back.
func (m MultiLockFacts) CanAdvance() bool { return len(m.plan(time.Time{}).Next) > 0 }

// CanAcquire reports whether the request can acquire all its locks.
func (m MultiLockFacts) CanAcquire() bool { return m.plan(time.Time{}).Start }

// planMultiLocks plans for the requests that hold the decided lock, or for which it is free. If the
// lock has changed, a new acquisition would conflict, so it is left to the next decision.
func planMultiLocks(before, decided State, observed []MultiLockFacts, free []Request, now time.Time) (plans []MultiLockPlan) {
	for _, m := range observed {
		owner := m.Request(decided.Spec).Owner
		h, holds := decided.Hold(owner)
		collected := holds && h.RevokeTime == nil
		ready := slices.ContainsFunc(free, func(r Request) bool { return r.Owner == owner }) && !decided.Differs(before)
		if collected || ready {
			plans = append(plans, m.plan(now))
		}
	}
	return plans
}

// plan acquires all locks. If that is impossible, it rolls back the holds that the request may not keep.
func (m MultiLockFacts) plan(now time.Time) MultiLockPlan {
	r := m.Request(v1alpha1.DistLockSpec{})
	next, err := GrantAll(m.Locks, func(spec v1alpha1.DistLockSpec) v1alpha1.Waiter { return m.Request(spec).Waiter }, r.RevokedToken, now)
	if err == nil {
		return MultiLockPlan{Ref: r.Ref, Next: next, Start: true}
	}
	plan := MultiLockPlan{Ref: r.Ref}
	if errors.Is(err, ErrRevoked) { // evaluateHolds ends a revoked hold
		return plan
	}
	next = slices.Clone(m.Locks)
	for _, i := range m.mustGiveUp() {
		if h, holds := m.Locks[i].Hold(r.Owner); holds {
			next[i] = m.Locks[i].RollBack(r.Owner, now)
			plan.Withdraw = max(plan.Withdraw, h.FencingToken)
			plan.Next = next
		}
	}
	return plan
}
