package queue

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

var nightly = types.NamespacedName{Namespace: "reports", Name: "nightly"}

// lineOf returns a queue with these contenders.
func lineOf(as ...Contender) *Contenders {
	s := New()
	for _, a := range as {
		s.Update(nightly, a)
	}
	return s
}

func waiter(uid types.UID, second, version int64) Contender {
	return Contender{Kind: Job, UID: uid, Since: time.Unix(second, 0), Version: version, Phase: Running}
}

func uids(as []Contender) (out []types.UID) {
	for _, a := range as {
		out = append(out, a.UID)
	}
	return out
}

func wantLine(t *testing.T, s *Contenders, want ...types.UID) {
	t.Helper()
	if got := uids(s.WaitingAfter(nightly, Contender{}, 100)); !slices.Equal(got, want) {
		t.Errorf("in line: %v, want %v", got, want)
	}
}

func TestContendersWaitInTheOrderOfTheirSecondThenOfTheirFirstVersion(t *testing.T) {
	s := lineOf(waiter("c", 2, 30), waiter("b", 1, 29), waiter("a", 1, 40))
	wantLine(t, s, "b", "a", "c")

	s.Update(nightly, waiter("b", 1, 99)) // it has changed since it was created
	wantLine(t, s, "b", "a", "c")

	s.Update(nightly, waiter("b", 3, 100)) // it was revoked and put back into the queue
	wantLine(t, s, "a", "c", "b")
	if place, of := s.Position(nightly, "b"); place != 3 || of != 3 {
		t.Errorf("position %d of %d", place, of)
	}
}

func TestTheQueueGoesOnBehindAPlaceThatIsGone(t *testing.T) {
	s := lineOf(waiter("a", 1, 1), waiter("b", 2, 2), waiter("c", 3, 3))
	a, _ := s.Find(nightly, "a")
	b, _ := s.Find(nightly, "b")
	s.Remove(nightly, "b")
	if got := uids(s.WaitingAfter(nightly, b, 5)); !slices.Equal(got, []types.UID{"c"}) {
		t.Errorf("behind b: %v", got)
	}
	if got := uids(s.WaitingAfter(nightly, a, 1)); !slices.Equal(got, []types.UID{"c"}) {
		t.Errorf("behind a: %v", got)
	}
}

func TestWhoeverStopsWaitingLeavesTheQueue(t *testing.T) {
	s := lineOf(waiter("a", 1, 1), waiter("b", 2, 2))
	s.Update(nightly, waiter("a", 9, 0)) // older than the version that is known
	wantLine(t, s, "a", "b")
	finished := waiter("a", 1, 9)
	finished.Phase = Over
	s.Update(nightly, finished)
	wantLine(t, s, "b")
	s.Note(nightly, "b", Done)
	wantLine(t, s)
	s.Update(nightly, waiter("b", 2, 10)) // the watch still shows it as waiting
	wantLine(t, s)
}

func TestThoseThatNeedACheckAreFoundWhateverTheirPlace(t *testing.T) {
	leased := waiter("leased", 1, 1)
	leased.Kind, leased.Phase, leased.Leased = Claim, Waiting, true
	running := waiter("running", 3, 3)
	queued := waiter("new", 2, 2)
	queued.Phase = Waiting
	s := lineOf(leased, queued, running)
	for _, uid := range []types.UID{"new", "running"} {
		s.NoteTold(nightly, uid, true)
	}
	if got := uids(s.NeedingCheck(nightly)); !slices.Equal(got, []types.UID{"running"}) {
		t.Errorf("multiLock: %v, want the one that runs", got)
	}
	s.Note(nightly, "new", PodsWithoutLock)
	newest := waiter("newest", 4, 4)
	newest.Phase = Waiting
	s.Update(nightly, newest)
	got := uids(s.NeedingCheck(nightly))
	slices.Sort(got)
	if !slices.Equal(got, []types.UID{"new", "newest", "running"}) {
		t.Errorf("multiLock: %v", got)
	}
}

func TestALockThatNobodyNamesLeavesNothingBehind(t *testing.T) {
	s := lineOf(waiter("a", 1, 1))
	s.Remove(nightly, "a")
	s.Remove(nightly, "a")
	s.Note(nightly, "a", PodsWithoutLock)
	if len(s.locks) != 0 {
		t.Errorf("left: %v", s.locks)
	}
}

func TestAJobThatHadEndedAndIsSuspendedAfterThatWaitsAgain(t *testing.T) {
	s := lineOf(waiter("a", 1, 1), waiter("b", 2, 2))
	s.Note(nightly, "a", Done)
	wantLine(t, s, "b")
	s.Update(nightly, waiter("a", 1, 3)) // the watch lags
	wantLine(t, s, "b")
	again := waiter("a", 5, 4)
	again.Phase = Waiting
	s.Update(nightly, again)
	wantLine(t, s, "b", "a")
}

// The finding comes from an older version of the Job.
func TestAJobThatWasSeenSuspendedBeforeItIsNotedToHaveEndedWaitsAgain(t *testing.T) {
	again := waiter("a", 1, 1)
	again.Phase = Waiting
	s := lineOf(again)
	s.Note(nightly, "a", Done)
	wantLine(t, s, "a")
}

// Another replica has made sure that its pods have ended (rule: pods before the next). A
// standby sees only that the hold has ended.
func TestAJobWhoseHoldWasSeenToEndWhileItWasDeletedIsForgottenWhenItIsGone(t *testing.T) {
	a := Contender{Kind: Job, UID: "a", Version: 1, Phase: Deleting}
	s := lineOf(a)
	s.HoldEnded(nightly, "a")
	if s.ObjectDeleted(nightly, "a") || len(s.locks) != 0 {
		t.Errorf("left: %v", s.locks)
	}
}

func TestOnlyThoseWithoutPodsGiveUp(t *testing.T) {
	impatient := func(uid types.UID, phase Phase, second int64) Contender {
		c := waiter(uid, 1, 1)
		c.Phase, c.GivesUpAt = phase, time.Unix(second, 0)
		return c
	}
	s := lineOf(impatient("holds", Running, 5), impatient("stops", Stopping, 5), impatient("due", Waiting, 5), impatient("later", Waiting, 20), waiter("patient", 1, 1))
	due, next := s.GivingUp(nightly, time.Unix(10, 0))
	if got := uids(due); !slices.Equal(got, []types.UID{"due"}) || next.Unix() != 20 {
		t.Errorf("%v give up, the next one at %d", got, next.Unix())
	}
}
