package queue

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

// Postponed reports return a few at a time, in their order and once each. One that is postponed again goes to the end, so that
// failing writes cannot hold up the others.
func TestResumeReports_InTurns(t *testing.T) {
	s := NewIndex()
	s.PostponeReport(nightly, "of an unknown lock")
	if s.ResumeReports(nightly, 2) {
		t.Error("an unknown lock has a postponed report")
	}
	for i, uid := range []types.UID{"a", "b", "c"} {
		e := waiter(uid, int64(i), 1)
		e.Phase = Waiting
		s.Update(nightly, e)
		s.SetReported(nightly, uid, true)
		s.PostponeReport(nightly, uid)
		s.PostponeReport(nightly, uid)
	}
	resume := func(want string) {
		t.Helper()
		hasResumed := s.ResumeReports(nightly, 2)
		var got []types.UID
		for _, e := range s.NeedingCheck(nightly) {
			got = append(got, e.UID)
			s.SetReported(nightly, e.UID, true)
		}
		if fmt.Sprint(got) != want || hasResumed != (len(got) > 0) {
			t.Errorf("got %v and %t, want %s", got, hasResumed, want)
		}
	}
	resume("[a b]")
	s.PostponeReport(nightly, "a")
	s.PostponeReport(nightly, "b")
	resume("[a c]")
	resume("[b]")
	resume("[]")
}
