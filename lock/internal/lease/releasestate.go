package lease

// A release has to say whether the hold was still stored, although a response can be lost, several attempts can be in
// flight, and on a busy lock the controller writes the release instead. This file has what a lease remembers for that.
//
// An "attempt" is anything that can remove the hold: a write to the lock, or a "statement", which is an annotation on the
// claim that asks the controller for that write. An attempt is "unconfirmed" from when it is sent until it is known to have
// had no effect. A "call" is one call of Lease.Release, which makes as many attempts as its time allows.
//
// Invariant: releaseState.unconfirmed counts every attempt that has removed the hold, or still can. So if the hold is gone
// while that count is zero, something else has removed it, and the release reports ErrNotHeld (rule: lost replies).

// releaseState is the state of a release. Its zero value is that of a hold without a claim.
type releaseState struct {
	progress    progress
	statement   statement
	claim       claimState
	unconfirmed int
}

// progress is how the calls have ended so far.
//
//	firstCall ──fails after a statement──▶ retryingWithClaim
//	    │  └────fails──▶ retrying                  │
//	    │                   │                      │
//	    └───────────────────┴─────▶ finished ◀─────┘
//
// The first failure starts the retries in the background. The claim is deleted once, on the way to retrying or finished.
type progress int

const (
	// firstCall means that no call has returned.
	firstCall progress = iota
	// retryingWithClaim means that a call has failed. The claim stays, because the controller can still act on its statement.
	retryingWithClaim
	// retrying means that a call has failed. The claim is not needed, even if the hold is left to expire.
	retrying
	// finished means that the lock no longer has the hold.
	finished
)

// statement is how far the release through the claim has got. It is tried at most once.
//
//	untried ──▶ tried ──▶ stated
type statement int

const (
	untried statement = iota
	// tried means that the statement was begun. Every later attempt is a write to the lock.
	tried
	// stated means that the claim is known to name the hold as released.
	stated
)

// claimState is whether the request's claim exists. A hold that joins a session deletes it before the release.
//
//	claimStored ◀──▶ claimDeleting ──▶ noClaim
type claimState int

const (
	noClaim claimState = iota
	claimStored
	claimDeleting
)

// releaseEvent is something that a release does or learns.
type releaseEvent int

const (
	// attemptSent means that an attempt might be stored.
	attemptSent releaseEvent = iota
	// attemptVoid means that such an attempt was refused, or came after the hold had been removed.
	attemptVoid
	// statementBegun precedes the requests for a statement.
	statementBegun
	// statementStored means that the API server has confirmed the statement.
	statementStored
	// callFailed means that a call has returned while the hold might still be stored.
	callFailed
	// callFinished means that a call has removed the hold, or found it gone.
	callFinished
	// sessionAvailable means that the hold is about to join a session, for which its claim must go.
	sessionAvailable
	// deletionSucceeded means that the claim is gone.
	deletionSucceeded
	// deletionEnded means that the deletion is no longer retried, whatever its result.
	deletionEnded
)

// releaseEffects is the background work that a transition starts.
type releaseEffects struct {
	deleteClaim, retry bool
}

// after returns the state that follows an event, and what to start.
func (s releaseState) after(e releaseEvent) (releaseState, releaseEffects) {
	next := s
	switch e {
	case attemptSent:
		next.unconfirmed++
	case attemptVoid:
		next.unconfirmed--
	case statementBegun:
		next.statement = max(s.statement, tried)
	case statementStored:
		next.statement = stated
	case callFailed:
		if s.statement == stated {
			next.progress = max(s.progress, retryingWithClaim)
		} else {
			next.progress = max(s.progress, retrying)
		}
	case callFinished:
		next.progress = finished
	case sessionAvailable:
	case deletionSucceeded:
		next.claim = noClaim
	case deletionEnded:
		if s.claim == claimDeleting {
			next.claim = claimStored
		}
	}
	isDoneWithClaim := s.progress.needsClaim() && !next.progress.needsClaim()
	givesUpClaim := e == sessionAvailable || isDoneWithClaim
	effects := releaseEffects{
		deleteClaim: givesUpClaim && s.claim == claimStored,
		retry:       e == callFailed && s.progress == firstCall,
	}
	if effects.deleteClaim {
		next.claim = claimDeleting
	}
	return next, effects
}

func (p progress) needsClaim() bool { return p == firstCall || p == retryingWithClaim }

// hasClaim reports whether the claim might still exist.
func (s releaseState) hasClaim() bool { return s.claim != noClaim }

// maySendStatement reports whether the release can still be stated in the claim.
func (s releaseState) maySendStatement() bool { return s.hasClaim() && s.statement == untried }

// mayHaveRemovedHold reports whether a hold that is gone counts as released.
func (s releaseState) mayHaveRemovedHold() bool { return s.unconfirmed > 0 }
