package protocol_test

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The controller pauses only for Shared holders that write to the lock, and longer while one of them is late.
func TestGapAfterWrite_Table(t *testing.T) {
	const write = 30 * time.Millisecond
	reader := v1alpha1.Hold{Owner: "a", Mode: v1alpha1.Shared, LeaseDurationSeconds: new(int32(15))}
	for name, c := range map[string]struct {
		hold            v1alpha1.Hold
		unchanged, want time.Duration
	}{
		"mutex":           {hold: v1alpha1.Hold{Owner: "a", Mode: v1alpha1.Exclusive, LeaseDurationSeconds: new(int32(15))}, unchanged: 6 * time.Second},
		"Job":             {hold: v1alpha1.Hold{Owner: "a", Mode: v1alpha1.Shared}, unchanged: time.Hour},
		"renewed":         {hold: reader, unchanged: 4 * time.Second, want: write},
		"slightly late":   {hold: reader, unchanged: 5100 * time.Millisecond, want: write + 100*time.Millisecond},
		"very late":       {hold: reader, unchanged: 10 * time.Second, want: protocol.MaxGap},
		"lease has ended": {hold: reader, unchanged: 15 * time.Second, want: write},
	} {
		facts := map[string]protocol.HoldFacts{"a": {Unchanged: c.unchanged}}
		if got := protocol.GapAfterWrite([]v1alpha1.Hold{c.hold}, facts, write); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// After a conflict, only the leader retries a Shared lock at once.
func TestGapAfterConflict_Table(t *testing.T) {
	const write = 200 * time.Millisecond
	for name, c := range map[string]struct {
		mode            v1alpha1.Mode
		leads           bool
		unchanged, want time.Duration
	}{
		"leader":              {mode: v1alpha1.Shared, leads: true},
		"leader, late holder": {mode: v1alpha1.Shared, leads: true, unchanged: 10 * time.Second},
		"follower":            {mode: v1alpha1.Shared, want: 4 * write},
		"follower, mutex":     {mode: v1alpha1.Exclusive},
	} {
		holds := []v1alpha1.Hold{{Owner: "a", Mode: c.mode, LeaseDurationSeconds: new(int32(15))}}
		facts := map[string]protocol.HoldFacts{"a": {Unchanged: c.unchanged}}
		if got := protocol.GapAfterConflict(holds, facts, write, c.leads); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
