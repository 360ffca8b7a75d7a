package protocol

// A Job can name one pause in v1alpha1.DuringPauseAnnotation. While that pause holds the lock, the Job "passes" it: it is
// granted the lock as if neither the pause nor the waiters that the pause blocks were there. This is the only exception to
// the rule of exclusion. pauseorder.go moves the Job ahead of those waiters.
//
// The pause keeps its Exclusive hold, so every writer still keeps the other waiters out, even one that does not know this
// rule. That hold is always the last, and has a lower token than those of the Jobs. Only the controller grants such a Job,
// because the stored queue does not show which pause a waiter names.

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// NamedPause returns the name of the claim of the pause that a request names, or "". No pause has that name if the
// request is for several locks, or from another namespace.
func NamedPause(r request.Request) string {
	if r.DuringPause == "" {
		return ""
	}
	return PauseName(r.Lock, r.DuringPause)
}

// pauseHold returns the hold of the pause that holds the lock.
func (s State) pauseHold() (h v1alpha1.Hold, found bool) {
	if len(s.Status.Holders) == 0 {
		return h, false
	}
	last := s.Status.Holders[len(s.Status.Holders)-1]
	if last.Mode != v1alpha1.Exclusive || !IsPauseHold(last) {
		return h, false
	}
	return last, true
}

// HoldingPause returns the name of the claim of the pause that holds the lock, or "".
func (s State) HoldingPause() string {
	pause, found := s.pauseHold()
	if !found {
		return ""
	}
	return pause.Ref.Name
}

// PassesPause reports whether a request names the pause that holds the lock. Another pause can still block it.
func (s State) PassesPause(r Request) bool {
	return r.DuringPause != "" && r.DuringPause == s.HoldingPause()
}

// WithoutPause returns the state as it would be without the hold of a pause. Never store the result.
func (s State) WithoutPause() State {
	pause, found := s.pauseHold()
	if !found {
		return s
	}
	next, _ := s.removeHold(pause.Owner, pause.FencingToken) // it was just found
	return next
}

// SeenBy returns the state without the hold of the pause that a request passes. Never store the result.
func (s State) SeenBy(r Request) State {
	if s.PassesPause(r) {
		return s.WithoutPause()
	}
	return s
}

// DisplayedHolds returns the holds for a summary, in which a pause counts as a holder only while no Job is running during it.
// The result shares its array with the status.
func DisplayedHolds(status v1alpha1.DistLockStatus) []v1alpha1.Hold {
	holds := status.Holders
	_, isPaused := State{Status: status}.pauseHold()
	if isPaused && len(holds) > 1 {
		return holds[:len(holds)-1]
	}
	return holds
}

// grantDuringPause is Grant for a request that passes the pause. The pause loses its slots, and does not get them back.
func (s State) grantDuringPause(r v1alpha1.Waiter, now time.Time) (State, error) {
	pause, _ := s.pauseHold()
	if pause.FencingToken == s.issuedToken {
		return s, errNeedsOwnToken
	}
	if len(s.Status.Holders) >= s.Limits.WithDefaults().Holders {
		return s, ErrHeld
	}
	next, err := s.WithoutPause().Grant(r, now)
	if err != nil {
		return s, err
	}
	next.Status.Holders = append(next.Status.Holders, pause)
	next.Status.Attributions = slices.Clone(s.Status.Attributions)
	return next, nil
}

// mayBeBeside reports whether a hold can be stored together with that of a pause: it belongs to a Job that was granted the
// lock after the pause.
func mayBeBeside(h, pause v1alpha1.Hold) bool {
	isJob := DecodeRef(h.Ref) == Referent{Kind: KindJob}
	return isJob && h.LeaseDurationSeconds == nil && h.FencingToken > pause.FencingToken
}
