package tracker

import (
	"testing"
)

// A reconcile can still be judging a Job's earlier hold. The two must not share notes, or a holder that has worked could
// be revoked as one that has never started.
func TestNotes_BelongToOneHold(t *testing.T) {
	seen, _ := newTracker()
	earlier, current := nightlyHold(7), nightlyHold(8)
	seen.ObserveLock(ledger(current))
	seen.SetNotes("ledger", current, HolderNotes{MayHaveWorked: true})
	seen.SetNotes("ledger", earlier, HolderNotes{PodsWithheld: true})
	if got := seen.Notes("ledger", current); got != (HolderNotes{MayHaveWorked: true}) {
		t.Errorf("the current hold has %+v", got)
	}
	if got := seen.Notes("ledger", earlier); got != (HolderNotes{}) {
		t.Errorf("the earlier hold has %+v", got)
	}
}
