package protocol

import "github.com/distlock-dev/distlock/api/v1alpha1"

// Unstarted describes a Job or LockClaim that has a hold but has not started under it.
type Unstarted struct {
	// Work is its run-once work, if any.
	Work string
	// MultiLock reports whether it requests other locks too.
	MultiLock bool
	// Allowed reports whether the lock allows its namespace.
	Allowed bool
	// Withdrawn reports whether the object records that it must not start under this hold.
	Withdrawn bool
}

// JudgeUnstarted decides whether a holder may still start. A handover follows the stored queue,
// without checking for finished work or a removed namespace.
//
// Work is recorded no later than the handover, so no replica starts it, and its hold ends at once.
// In the other cases a replica may be about to start the holder, so the hold is revoked first, and
// ends when it has been withdrawn.
func (s State) JudgeUnstarted(h v1alpha1.Hold, u Unstarted) HoldFacts {
	ended := s.HasDone(u.Work) || h.RevokeTime != nil && u.Withdrawn
	return HoldFacts{Ended: ended, MustStop: !u.Allowed || u.Withdrawn && !u.MultiLock, Idle: ended || u.MultiLock || !u.Allowed}
}

// JudgeClaim returns the facts about the hold of a LockClaim, which is nil if it is gone. A bound
// hold ends with its claim (rule: no orphans). namespace is the lock's.
func (s State) JudgeClaim(h v1alpha1.Hold, c *v1alpha1.LockClaim, namespace string) HoldFacts {
	bound := h.LeaseDurationSeconds == nil
	switch {
	case c == nil:
		return HoldFacts{Ended: bound}
	case bound && ClaimIsDone(c) && (c.Status.FencingToken != 0 || Allows(s.Spec, namespace, c.Namespace)):
		return HoldFacts{Ended: true, Done: c.Spec.Once}
	case c.Status.FencingToken != 0:
		return HoldFacts{}
	}
	allowed := Allows(s.Spec, namespace, c.Namespace)
	facts := s.JudgeUnstarted(h, Unstarted{
		Work: c.Spec.Once, MultiLock: WantsSeveral(c.Spec.LockName), Allowed: allowed,
		Withdrawn: c.Status.RevokedToken >= h.FencingToken || !allowed && hasReason(c, v1alpha1.ReasonRevoked),
	})
	facts.Ended = facts.Ended || bound && ClaimGaveUp(c)
	facts.Claimed = !facts.Ended && ClaimWaits(c)
	return facts
}
