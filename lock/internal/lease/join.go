package lease

import (
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// This file moves an Exclusive hold into the client's session, where one heartbeat stands in for the frequent renewals of
// many holds. Every hold starts with its own lease, so one that ends before its first renewal never joins. A "binding" is a
// renewal that also makes the stored hold refer to the session. membership.go has the states.

// prepareToJoin deletes the claim of a hold that can join a session, because the claim would rejoin the
// queue once the hold no longer refers to it. The deletion runs ahead of a renewal, which never waits for it.
func (l *Lease) prepareToJoin() {
	if l.hasClaim() && l.currentMembership() == eligible && l.sessions.For(l.Duration) != nil {
		l.advanceRelease(sessionAvailable)
	}
}

// joinSession returns the session that the next renewal binds the hold to, or nil. From now on the
// hold ends with that session, because the outcome of the renewal might never be known.
func (l *Lease) joinSession() Session {
	l.mu.Lock()
	state, joined := l.membership, l.session
	l.mu.Unlock()
	switch state {
	case individual, leaving:
		return nil
	case joining, bound:
		return joined
	case eligible:
	}
	s := l.sessions.For(l.Duration)
	if s == nil || l.hasClaim() {
		return nil
	}
	s.Add(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session = s
	l.advanceMembershipLocked(bindingSent)
	return s
}

func (l *Lease) hasClaim() bool { return l.currentRelease().hasClaim() }

// stopJoining makes an unbound lease renew individually, because a policy can forbid sessions.
func (l *Lease) stopJoining() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advanceMembershipLocked(renewalRejected)
}

// advanceMembershipLocked applies an event to the hold's membership, and leaves a session that the hold no longer ends with.
func (l *Lease) advanceMembershipLocked(e membershipEvent) {
	before := l.membership
	l.membership = before.after(e)
	if before.endsWithSession() && !l.membership.endsWithSession() {
		l.session.Remove(l)
		l.session = nil
	}
}

func (l *Lease) currentMembership() membership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.membership
}

// storedLease returns the lease that the lock is known to have for the hold. The caller must hold l.mu.
func (l *Lease) storedLease() time.Duration {
	if l.membership == bound {
		return protocol.BoundLease
	}
	return l.Duration
}
