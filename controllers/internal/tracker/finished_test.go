package tracker

import (
	"testing"
)

// A success is kept until the end of its hold has recorded it, whatever happens to the Job. Otherwise the work
// would run again.
func TestSucceededWork_OutlastsJob(t *testing.T) {
	seen, clock := newTracker()
	seen.ObserveLock(ledger(nightlyHold(7)))
	seen.RecordSuccess("nightly", "schema-42")
	seen.RecordSuccess("nightly", "") // a later version of the Job lacks the annotation
	seen.Forget("nightly")
	clock.Step(keepFinishedWork)
	seen.Forget("another")
	if got := seen.SucceededWork("nightly"); got != "schema-42" {
		t.Errorf("got %q", got)
	}
}
