package lease

import (
	"slices"
	"testing"
)

// Each sequence of events starts the listed background work, at the listed events.
func TestReleaseState_Effects(t *testing.T) {
	type step struct {
		event releaseEvent
		want  releaseEffects
	}
	deletes, retries := releaseEffects{deleteClaim: true}, releaseEffects{retry: true}
	both := releaseEffects{deleteClaim: true, retry: true}
	states := []step{{event: statementBegun}, {event: statementStored}}
	for name, c := range map[string]struct {
		claim    claimState
		steps    []step
		hasClaim bool
	}{
		"no claim": {steps: []step{{event: sessionAvailable}, {event: callFailed, want: retries}, {event: callFinished}}},
		"healthy":  {claim: claimStored, steps: []step{{event: callFinished, want: deletes}, {event: deletionSucceeded}, {event: deletionEnded}}},
		"a failed deletion is not repeated": {
			claim: claimStored, hasClaim: true,
			steps: []step{{event: callFailed, want: both}, {event: deletionEnded}, {event: callFailed}, {event: callFinished}},
		},
		"a statement keeps the claim": {
			claim: claimStored, hasClaim: true,
			steps: slices.Concat(states, []step{{event: callFailed, want: retries}, {event: callFailed}, {event: callFinished, want: deletes}}),
		},
		"an unconfirmed statement does not": {
			claim: claimStored, hasClaim: true,
			steps: []step{{event: statementBegun}, {event: attemptSent}, {event: callFailed, want: both}},
		},
		"a statement after a failure": {
			claim: claimStored, hasClaim: true,
			steps: slices.Concat([]step{{event: callFailed, want: both}, {event: deletionEnded}}, states, []step{{event: callFailed}, {event: callFinished}}),
		},
		"one deletion at a time": {
			claim: claimStored, hasClaim: true,
			steps: []step{{event: sessionAvailable, want: deletes}, {event: sessionAvailable}, {event: deletionEnded}, {event: sessionAvailable, want: deletes}, {event: callFinished}},
		},
	} {
		state := releaseState{claim: c.claim}
		for i, s := range c.steps {
			var got releaseEffects
			if state, got = state.after(s.event); got != s.want {
				t.Errorf("%s: step %d starts %+v, want %+v", name, i, got, s.want)
			}
		}
		if state.hasClaim() != c.hasClaim {
			t.Errorf("%s: has its claim: %t", name, state.hasClaim())
		}
	}
}

// A hold that is gone counts as released while any attempt is unconfirmed.
func TestReleaseState_UnconfirmedAttempts(t *testing.T) {
	var state releaseState
	for i, step := range []struct {
		event releaseEvent
		want  bool
	}{
		{event: statementBegun},
		{event: attemptSent, want: true},
		{event: attemptSent, want: true},
		{event: attemptVoid, want: true},
		{event: callFailed, want: true},
		{event: attemptVoid},
	} {
		state, _ = state.after(step.event)
		if state.mayHaveRemovedHold() != step.want {
			t.Errorf("after step %d: got %t, want %t", i, state.mayHaveRemovedHold(), step.want)
		}
	}
}
