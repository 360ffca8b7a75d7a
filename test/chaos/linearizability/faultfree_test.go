package linearizability

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// The checker finds violations of the properties that hold without faults.
func TestChecker_FindsViolationsWithoutFaults(t *testing.T) {
	const s = int64(time.Second)
	first, second := newTurn("a", 0, 1, 2*s, 11*s, 14*s), newTurn("b", 0, 2, 13*s, 15*s, 16*s)
	first.Until, second.Until = 100*s, 100*s
	hasty, checkRecoveryTimes := *second, *second
	hasty.Token, hasty.Granted, hasty.ReleaseStarted = 0, 13*s, 13*s
	checkRecoveryTimes.Granted, checkRecoveryTimes.ReleaseStarted = 25*s, 26*s
	aside, both := *first, *second
	aside.AllLocks, both.Lock = "x,y", "x,y"
	both.Granted, both.ReleaseStarted = 25*s, 26*s
	onOther := newTurn("c", 0, 3, 13*s, 14*s, 20*s)
	onOther.Lock, onOther.Until = "y", 100*s
	never := history.Turn{Process: "c", Lock: second.Lock, Requested: 13 * s, Refused: 43 * s}
	for _, c := range []struct {
		name   string
		broken []string
		want   int
	}{
		{"in order", checkOrder([]*history.Turn{first, second}, s), 0},
		{"the second comes first", checkOrder([]*history.Turn{first, &hasty}, s), 1},
		{"it did while something failed", checkOrder([]*history.Turn{first, &hasty}, 12*s), 0},
		{"the second comes first, because the first wants another lock, too", checkOrder([]*history.Turn{&aside, &hasty}, s), 0},
		{"woken when both locks are free", checkProgress([]*history.Turn{first, onOther, &both}, s), 0},
		{"woken late when both locks are free", checkProgress([]*history.Turn{first, &both}, s), 1},
		{"woken immediately", checkProgress([]*history.Turn{first, second}, s), 0},
		{"woken late", checkProgress([]*history.Turn{first, &checkRecoveryTimes}, s), 1},
		{"never woken", checkProgress([]*history.Turn{first, &never}, s), 1},
		{"woken late while something failed", checkProgress([]*history.Turn{first, &checkRecoveryTimes}, 14*s), 0},
	} {
		if len(c.broken) != c.want {
			t.Errorf("%s: found %q, want %d", c.name, c.broken, c.want)
		}
	}
}

// Requests arrive without faults for faultFreeTime minus settling. The checks are vacuous unless that exceeds their bounds.
func TestFaultFreePhase_ExceedsCheckedBounds(t *testing.T) {
	if window := faultFreeTime - settling; window < 3*orderTolerance || window < 3*maxIdleTime {
		t.Errorf("the fault-free phase checks requests for %s, which is too short for the bounds %s and %s", window, orderTolerance, maxIdleTime)
	}
}
