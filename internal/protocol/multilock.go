package protocol

// A multi-lock request names several locks, and works only while it holds all of them with one token (rule: all or
// none). The API server cannot write several objects atomically. The locks are therefore written one after another, and
// any write can conflict, or be the last before a crash.
//
// So GrantAll accepts locks that the request holds already, and returns the writes that complete the acquisition. If
// that is impossible, RollBack ends those holds, which would otherwise block other waiters or cause a deadlock.
// MultiLockFacts.plan chooses between the two for the controller. A request that has waited for long may keep some
// holds: see collection.go.

import (
	"fmt"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// MaxLocks is the maximum number of locks in one request.
const MaxLocks = request.MaxLocks

// CheckLocks validates the names of a multi-lock request.
func CheckLocks(names []string) error {
	if !request.IsLockSet(names) {
		return fmt.Errorf("%q: must name at most %d locks, each once", strings.Join(names, ","), MaxLocks)
	}
	return nil
}

// LockNames returns the locks that a Job or LockClaim names. They are separated by commas.
func LockNames(requested string) []string { return strings.Split(requested, ",") }

// IsMultiLock reports whether a Job or LockClaim names several locks. It gets all or none.
func IsMultiLock(requested string) bool { return request.IsMultiLock(requested) }

// GreatestToken returns the greatest token with which an owner holds any of the locks, or zero.
func GreatestToken(locks []State, owner string) (token int64) {
	for _, s := range locks {
		h, _ := s.Hold(owner)
		token = max(token, h.FencingToken)
	}
	return token
}

// GrantAll decides a multi-lock request. If the request holds or can acquire every lock, it returns states in which the
// request holds them all with one token, greater than all their earlier tokens. requestAt returns the request for a lock
// with the given spec.
//
// Store the states in order. After a conflict, read all locks and decide again. If a lock is unavailable, GrantAll
// returns the reason, and the request must RollBack its holds.
//
// Two controllers can run this concurrently for one request. A hold whose token is high enough for all locks is never
// regranted, so the slower controller can't change a token that is in use. A token that is high enough for the
// newest version of a lock is also high enough for the stale version that the slower controller has read.
//
// revoked is the request's revoked token. Holds up to that token are granted again, so that a delayed release
// conflicts.
func GrantAll(locks []State, requestAt func(v1alpha1.DistLockSpec) v1alpha1.Waiter, revoked int64, now time.Time) ([]State, error) {
	if revoked >= v1alpha1.MaxToken {
		return nil, ErrTokensExhausted
	}
	kept := GreatestToken(locks, requestAt(v1alpha1.DistLockSpec{}).Owner)
	lowestNew := max(kept, revoked+1)
	needsNewToken := kept <= revoked

	// Check that every lock has room, and whether the kept token is high enough for it.
	next := make([]State, len(locks))
	for i, s := range locks {
		w := requestAt(s.Spec)
		withRoom, err := s.roomFor(w)
		if err != nil {
			return nil, err
		}
		lowestHere, err := withRoom.nextToken()
		if err != nil {
			return nil, err
		}
		next[i] = withRoom
		lowestNew = max(lowestNew, lowestHere)
		if lowestHere > kept && !s.holdsWith(w, kept) {
			needsNewToken = true
		}
	}

	token := kept
	if needsNewToken {
		token = lowestNew
	}

	// Grant each lock that is not yet held with that token.
	for i, s := range locks {
		w := requestAt(s.Spec)
		if !needsNewToken && s.holdsWith(w, kept) {
			next[i] = s
			continue
		}
		next[i].minToken = token
		granted, err := next[i].Grant(w, now)
		if err != nil {
			return nil, err
		}
		next[i] = granted
	}
	return next, nil
}

// roomFor returns the state without the request's own hold, or an error if the request can't be granted.
func (s State) roomFor(w v1alpha1.Waiter) (State, error) {
	h, holds := s.Hold(w.Owner)
	switch {
	case holds && h.RevokeTime != nil:
		return s, ErrRevoked
	case s.HasUnrequestedSlots(h, w): // the lock's next decision revokes the hold
		return s, ErrRevoked
	case s.PodsWithoutHold: // even a partial hold is granted again, and could get the slot of such a pod
		return s, ErrQueued
	case holds:
		s, _ = s.removeHold(h.Owner, h.FencingToken)
	case s.UnstoredWaiter, len(s.Status.Queue) > 0 && s.Status.Queue[0].Owner != w.Owner:
		return s, ErrQueued
	}
	return s, s.checkRoom(w)
}

// holdsWith reports whether a request holds the lock with this token. For a leased request, a partial hold does not
// count, because it has no lease (see Queued).
func (s State) holdsWith(w v1alpha1.Waiter, token int64) bool {
	h, holds := s.Hold(w.Owner)
	return holds && h.FencingToken == token && (h.LeaseDurationSeconds == nil) == (w.LeaseDurationSeconds == nil)
}

// RollBack ends the hold of a multi-lock request that has not started. It starts no cooldown.
func (s State) RollBack(owner string, now time.Time) State {
	h, holds := s.Hold(owner)
	if !holds {
		return s
	}
	next, _ := s.removeHold(owner, h.FencingToken)
	return next.HandOver(now)
}

// PrecedesMultiLock reports whether a multi-lock request must wait for a single-lock waiter. That is so only if the
// lock's next decision will grant, queue or remove the waiter. namespace is the lock's namespace.
func (s State) PrecedesMultiLock(r Request, namespace string) bool {
	mayBeDeferred := r.sharesWork() || r.FromMember
	grantable := s.CheckEligible(r, namespace) == nil && !s.ExceedsCapacity(r.Waiter)
	return s.holdIndex(r.Owner) < 0 && grantable && !mayBeDeferred
}
