package queue

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

var nightly = types.NamespacedName{Namespace: "reports", Name: "nightly"}

// indexWith returns an index that contains the given entries.
func indexWith(as ...Entry) *Index {
	s := NewIndex()
	for _, e := range as {
		s.Update(nightly, e)
	}
	return s
}

func waiter(uid types.UID, second, version int64) Entry {
	return Entry{Kind: protocol.KindJob, UID: uid, Since: time.Unix(second, 0), Version: version, Phase: Running}
}

func setEvidence(s *Index, uid types.UID, e protocol.PodEvidence) {
	s.UpdateJob(nightly, protocol.JobRef("job", uid), func(r protocol.JobRecord) protocol.JobRecord { return r.With(e) })
}

// jobIn returns the entry of a Job that the watch shows in a state.
func jobIn(uid types.UID, phase Phase, state protocol.JobState) Entry {
	e := waiter(uid, 1, 1)
	e.Phase, e.Job = phase, protocol.JobRecord{}.Observe(state)
	return e
}

var stopped = protocol.JobState{Pods: protocol.StoppedUntilResumed, Suspended: true, Stopped: true}

func uids(as []Entry) (out []types.UID) {
	for _, e := range as {
		out = append(out, e.UID)
	}
	return out
}

func expectQueue(t *testing.T, s *Index, want ...types.UID) {
	t.Helper()
	if got := uids(s.WaitingAfter(nightly, Entry{}, 100)); !slices.Equal(got, want) {
		t.Errorf("in line: %v, want %v", got, want)
	}
}

// Waiters are ordered by their creation second, then by their first version.
func TestQueue_OrderedBySecondThenVersion(t *testing.T) {
	s := indexWith(waiter("c", 2, 30), waiter("b", 1, 29), waiter("a", 1, 40))
	expectQueue(t, s, "b", "a", "c")

	s.Update(nightly, waiter("b", 1, 99)) // it has changed since it was created
	expectQueue(t, s, "b", "a", "c")

	s.Update(nightly, waiter("b", 3, 100)) // it was revoked and put back into the queue
	expectQueue(t, s, "a", "c", "b")
	if position, total := s.Position(nightly, "b"); position != 3 || total != 3 {
		t.Errorf("position %d of %d", position, total)
	}
}

// Iteration continues after an entry that has been removed.
func TestQueue_ContinuesAfterRemovedEntry(t *testing.T) {
	s := indexWith(waiter("a", 1, 1), waiter("b", 2, 2), waiter("c", 3, 3))
	e, _ := s.Find(nightly, "a")
	b, _ := s.Find(nightly, "b")
	s.Remove(nightly, "b")
	if got := uids(s.WaitingAfter(nightly, b, 5)); !slices.Equal(got, []types.UID{"c"}) {
		t.Errorf("behind b: %v", got)
	}
	if got := uids(s.WaitingAfter(nightly, e, 1)); !slices.Equal(got, []types.UID{"c"}) {
		t.Errorf("behind a: %v", got)
	}
}

// A request that is no longer waiting leaves the queue.
func TestQueue_FormerWaitersLeave(t *testing.T) {
	s := indexWith(waiter("a", 1, 1), waiter("b", 2, 2))
	s.Update(nightly, waiter("a", 9, 0)) // older than the version that is known
	expectQueue(t, s, "a", "b")
	finished := waiter("a", 1, 9)
	finished.Phase = Inactive
	s.Update(nightly, finished)
	expectQueue(t, s, "b")
	setEvidence(s, "b", protocol.PodsEnded)
	expectQueue(t, s)
	s.Update(nightly, waiter("b", 2, 10)) // the watch still shows it as waiting
	expectQueue(t, s)
}

// Requests that need a check are found regardless of their position.
func TestIndex_NeedingCheckIgnoresPosition(t *testing.T) {
	leased := waiter("leased", 1, 1)
	leased.Kind, leased.Phase, leased.Leased = protocol.KindClaim, Waiting, true
	running := waiter("running", 3, 3)
	queued := waiter("new", 2, 2)
	queued.Phase = Waiting
	s := indexWith(leased, queued, running)
	for _, uid := range []types.UID{"new", "running"} {
		s.SetReported(nightly, uid, true)
	}
	if got := uids(s.NeedingCheck(nightly)); !slices.Equal(got, []types.UID{"running"}) {
		t.Errorf("multiLock: %v, want the running request", got)
	}
	setEvidence(s, "new", protocol.PodsLeft)
	newest := waiter("newest", 4, 4)
	newest.Phase = Waiting
	s.Update(nightly, newest)
	got := uids(s.NeedingCheck(nightly))
	slices.Sort(got)
	if !slices.Equal(got, []types.UID{"new", "newest", "running"}) {
		t.Errorf("multiLock: %v", got)
	}
}

// A lock that no request names leaves no state behind.
func TestQueue_UnreferencedLockIsForgotten(t *testing.T) {
	s := indexWith(waiter("a", 1, 1))
	s.Remove(nightly, "a")
	s.Remove(nightly, "a")
	s.MarkReleased(nightly, "a")
	setEvidence(s, "a", protocol.NoEvidence)
	if len(s.locks) != 0 {
		t.Errorf("left: %v", s.locks)
	}
}

// A Job whose hold had ended waits again if it is suspended afterwards.
func TestIndex_RequeuesJobSuspendedAfterRelease(t *testing.T) {
	s := indexWith(waiter("a", 1, 1), waiter("b", 2, 2))
	setEvidence(s, "a", protocol.PodsEnded)
	expectQueue(t, s, "b")
	s.Update(nightly, waiter("a", 1, 3)) // the watch lags
	expectQueue(t, s, "b")
	again := waiter("a", 5, 4)
	again.Phase, again.Job = Waiting, protocol.JobRecord{}.Observe(stopped)
	s.Update(nightly, again)
	expectQueue(t, s, "b", "a")
}

// The evidence is based on an older version of the Job.
func TestIndex_RequeuesJobSuspendedBeforeRelease(t *testing.T) {
	again := waiter("a", 1, 1)
	again.Phase, again.Job = Waiting, protocol.JobRecord{}.Observe(stopped)
	s := indexWith(again)
	setEvidence(s, "a", protocol.PodsEnded)
	expectQueue(t, s, "a")
}

// Another replica has verified that the Job's pods have ended (rule: pods before the next). A follower sees only that
// the hold has ended.
func TestQueue_DeletedJobIsForgotten(t *testing.T) {
	for name, endsFirst := range map[string]bool{"hold ends first": true, "Job is gone first": false} {
		s := indexWith(jobIn("a", Inactive, protocol.DeletedJob()))
		if endsFirst {
			s.MarkHoldEnded(nightly, "a")
		}
		s.MarkDeleted(nightly, "a", time.Now())
		if !endsFirst {
			s.MarkHoldEnded(nightly, "a")
		}
		if len(s.locks) != 0 {
			t.Errorf("%s: left: %v", name, s.locks)
		}
	}
}

// A deleted waiter is remembered for a while, because it can still be granted the lock from the stored queue. A Job
// that may have pods stays, and its grace period counts from the first report of its deletion.
func TestQueue_DeletedJobIsRemembered(t *testing.T) {
	s := indexWith(jobIn("waiting", Waiting, stopped), jobIn("running", Running, protocol.JobState{Started: true}))
	deleted := time.Now()
	s.MarkDeleted(nightly, "waiting", deleted)
	s.MarkDeleted(nightly, "running", deleted)
	expectQueue(t, s)
	if _, known := s.Find(nightly, "waiting"); !known {
		t.Error("the waiter was forgotten at once")
	}
	s.MarkDeleted(nightly, "running", deleted.Add(protocol.PodCreationGrace))
	if _, known := s.Find(nightly, "waiting"); known {
		t.Error("the waiter is still remembered")
	}
	if left := s.NeedingCheck(nightly); len(left) != 1 || !left[0].Job.EndedAt.Equal(deleted) {
		t.Errorf("need a check: %+v, want the running Job, deleted at %v", left, deleted)
	}
}

// A hand-written hold with a real UID and a wrong name makes the Job appear deleted. That must not affect other locks.
func TestIndex_ForgedHoldOnAnotherLock(t *testing.T) {
	s := indexWith(jobIn("job", Running, protocol.JobState{Started: true}))
	forged := types.NamespacedName{Namespace: "careless", Name: nightly.Name}
	s.UpdateJob(forged, protocol.JobRef("wrong", "job"), func(r protocol.JobRecord) protocol.JobRecord { return r.StartGrace(time.Now()) })
	s.MarkDeleted(forged, "job", time.Now())
	s.MarkHoldEnded(forged, "job")
	if e, _ := s.Find(nightly, "job"); e.Job.Gone || !e.Job.EndedAt.IsZero() || len(s.locks) != 1 {
		t.Errorf("the Job's record is %+v, in one of %d locks", e.Job, len(s.locks))
	}
}

// Only requests without pods time out.
func TestTimeout_OnlyWithoutPods(t *testing.T) {
	impatient := func(uid types.UID, phase Phase, second int64) Entry {
		c := waiter(uid, 1, 1)
		c.Phase, c.Deadline = phase, time.Unix(second, 0)
		return c
	}
	s := indexWith(impatient("holds", Running, 5), impatient("stops", Running, 5), impatient("due", Waiting, 5), impatient("later", Waiting, 20), waiter("patient", 1, 1))
	due, next := s.TimedOut(nightly, time.Unix(10, 0))
	if got := uids(due); !slices.Equal(got, []types.UID{"due"}) || next.Unix() != 20 {
		t.Errorf("%v give up, the next one at %d", got, next.Unix())
	}
}

// The lock is reconciled at the earliest deadline, even if that waiter is not the first. It would otherwise wait too long.
func TestTimeout_EarliestDeadline(t *testing.T) {
	first, second := waitingClaim("first", 1), waitingClaim("second", 2)
	first.Deadline = time.Unix(3600, 0)
	second.Deadline = time.Unix(20, 0)
	if _, next := indexWith(first, second).TimedOut(nightly, time.Unix(10, 0)); !next.Equal(second.Deadline) {
		t.Errorf("the next timeout is at %d, want 20", next.Unix())
	}
}

func waitingClaim(uid types.UID, second int64) Entry {
	return Entry{Kind: protocol.KindClaim, UID: uid, Since: time.Unix(second, 0), Version: 1, Phase: Waiting}
}

// A client's claim looks like a waiter after its hold, and must be deleted instead of being granted the lock again. Any
// other claim that still waits has lost a hold that it never used, and must keep its turn.
func TestMarkHoldEnded_WaitingClaim(t *testing.T) {
	for name, c := range map[string]struct {
		leased     bool
		locks      string
		isFinished bool
	}{
		"leased":             {leased: true, isFinished: true},
		"bound":              {},
		"leased, multi-lock": {leased: true, locks: "nightly,hourly"},
	} {
		claim := waitingClaim("claim", 1)
		claim.Leased = c.leased
		claim.Locks = c.locks
		s := indexWith(claim)
		s.SetReported(nightly, claim.UID, true)
		s.MarkHoldEnded(nightly, claim.UID)
		waiters := slices.Concat(s.WaitingAfter(nightly, Entry{}, 1), s.MultiLockWaiters(nightly, 1))
		if waits := len(waiters) > 0; waits == c.isFinished {
			t.Errorf("%s: waits is %t", name, waits)
		}
		isClaim := func(e Entry) bool { return protocol.DecodeRef(e.Ref()).Kind == protocol.KindClaim }
		if c.isFinished && !slices.ContainsFunc(s.NeedingCheck(nightly), isClaim) {
			t.Errorf("%s: no reconcile reads the claim, so it is never deleted", name)
		}
	}
}

// A Job that was taken for deleted keeps its place once the watch has shown it again.
func TestQueue_JobReturnsAfterDeletion(t *testing.T) {
	job := jobIn("job", Waiting, stopped)
	s := indexWith(job)
	deleted := time.Now()
	s.MarkDeleted(nightly, job.UID, deleted)
	s.Update(nightly, job)
	s.MarkDeleted(nightly, "another", deleted.Add(protocol.PodCreationGrace))
	expectQueue(t, s, job.UID)
}

// The holder of a deleted lock must be told of its loss, so the lock counts as requested. A finished Job does not count,
// or its key would never become idle, and would use up the limit on keys.
func TestIsRequested_WithoutWaiters(t *testing.T) {
	holder := waitingClaim("holder", 1)
	holder.Phase = Granted
	finished := jobIn("finished", Inactive, protocol.JobState{Decided: true, Finished: true})
	for e, want := range map[Entry]bool{holder: true, finished: false} {
		if got := indexWith(e).IsRequested(nightly); got != want {
			t.Errorf("%s: got %t, want %t", e.UID, got, want)
		}
	}
}

// The reconciles of a missing lock count against the namespace that causes them, so that it can't delay another tenant.
func TestRequestingNamespace_Guests(t *testing.T) {
	guest := waitingClaim("guest", 1)
	guest.Namespace = "billing"
	if got := indexWith(guest).RequestingNamespace(nightly); got != guest.Namespace {
		t.Errorf("with only a guest: got %s", got)
	}
	if got := indexWith(guest, waitingClaim("own", 2)).RequestingNamespace(nightly); got != nightly.Namespace {
		t.Errorf("with a waiter of the lock's namespace: got %s", got)
	}
}

// A watch can remove a lock's last waiter in the middle of a reconcile, which must not crash the controller.
func TestIndex_NoWaiterLeft(t *testing.T) {
	for name, s := range map[string]*Index{
		"no entry":       indexWith(),
		"a finished Job": indexWith(jobIn("finished", Inactive, protocol.JobState{Finished: true})),
	} {
		s.ResetReported(nightly)
		position, total := s.Position(nightly, "gone")
		last, namespace := s.LatestSince(nightly), s.RequestingNamespace(nightly)
		if position != 0 || total != 0 || !last.IsZero() || namespace != nightly.Namespace {
			t.Errorf("%s: position %d of %d, the last waiter is from %v, and the namespace is %s", name, position, total, last, namespace)
		}
	}
}

// A watch can remove a waiter just before its position is reported, which must not crash the controller.
func TestPosition_RemovedWaiter(t *testing.T) {
	if position, total := indexWith(waitingClaim("other", 1)).Position(nightly, "gone"); position != 0 || total != 1 {
		t.Errorf("got position %d of %d, want 0 of 1", position, total)
	}
}

// A granted claim has no queue position.
func TestQueue_GrantedClaimHasNoPosition(t *testing.T) {
	s, lock := NewIndex(), types.NamespacedName{Name: "a"}
	s.Update(lock, Entry{Kind: protocol.KindClaim, UID: "urgent", Phase: Waiting, Since: time.Unix(1, 0)})
	s.Update(lock, Entry{Kind: protocol.KindClaim, UID: "holder", Phase: Granted, Since: time.Unix(2, 0)})
	if position, total := s.Position(lock, "holder"); position != 0 || total != 1 {
		t.Errorf("got position %d of %d, want 0 of 1", position, total)
	}
}

// Only the waiters that name a pause are returned for it, or a paused lock would read its whole queue in each reconcile.
func TestWaitingDuring_OnlyNamingWaiters(t *testing.T) {
	if got := NewIndex().WaitingDuring(nightly, "fix"); got != nil {
		t.Errorf("an unknown lock has %v", got)
	}
	hotfix := waiter("hotfix", 2, 2)
	hotfix.DuringPause = "fix"
	if got := indexWith(waiter("plain", 1, 1), hotfix).WaitingDuring(nightly, "fix"); len(got) != 1 || got[0].UID != hotfix.UID {
		t.Errorf("got %v", got)
	}
}
