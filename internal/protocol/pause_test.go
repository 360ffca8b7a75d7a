package protocol_test

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A pending pause has no position, and does not count as a waiter.
func TestDisplayedPosition_PendingPause(t *testing.T) {
	s := v1alpha1.DistLockStatus{Waiting: 20, Queue: []v1alpha1.Waiter{
		{Owner: "pause", Ref: protocol.ClaimRef(protocol.PausePrefix+"x", "x")},
		{Owner: "next", Ref: protocol.JobRef("next", "y")},
	}}
	for owner, want := range map[string]int{"pause": 0, "next": 1} {
		if place, waiting := protocol.DisplayedPosition(s, owner); place != want || waiting != 19 {
			t.Errorf("%s is at position %d of %d, want %d of 19", owner, place, waiting, want)
		}
	}
}
