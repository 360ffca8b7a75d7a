package protocol

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A program may hold many locks. Then it binds its holds to a session, and renews only that. The
// session is a hold of a lock that nobody else wants: a DistLock for a key. A hold that is bound
// to it names this DistLock in ref, and ends with the hold of the session.

// BoundLease is the lease of a hold that is bound to a session. It is only for those that don't
// know sessions, such as an earlier version of DistLock: they see such a hold end late, and never
// too early.
const BoundLease = time.Hour

// BindToSession binds a leased hold to a session, and renews it. It fails with ErrNotHeld,
// ErrRevoked or ErrNotLeased.
func (s State) BindToSession(owner string, token int64, session v1alpha1.ObjectRef, now time.Time) (State, error) {
	next, err := s.Renew(owner, token, now)
	if err != nil {
		return s, err
	}
	h := &next.Status.Holders[next.holdIndex(owner)]
	h.Ref, h.LeaseDurationSeconds = &session, new(int32(BoundLease/time.Second))
	h.ExpiryTime = expiryOf(*h)
	return next, nil
}

// SessionRef returns the reference to the session that a lock stands for.
func SessionRef(l *v1alpha1.DistLock) v1alpha1.ObjectRef {
	return v1alpha1.ObjectRef{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Name: l.Name, UID: l.UID}
}

// InSession reports whether a hold is bound to a session.
func InSession(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.Kind == "DistLock" }

// sessionHasEnded reports whether a hold ends because of its session. A holder sees a revocation
// before its next heartbeat counts. So it has stopped when the lease of the session has passed, and
// then the hold ends. left is how long until then; zero: the hold is in no session, or not revoked.
func sessionHasEnded(h v1alpha1.Hold, f HoldFacts) (over bool, left time.Duration) {
	if h.RevokeTime == nil || f.SessionLease == 0 {
		return f.SessionEnded, 0
	}
	left = f.SessionLease + Margin(f.SessionLease) - f.Revoked
	return f.SessionEnded || left <= 0, left
}
