package queue

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// waitingRun returns a waiting Job that was created in the given second. cronJob is empty unless it is a scheduled run.
func waitingRun(uid types.UID, cronJob string, second int64) Entry {
	e := jobIn(uid, Waiting, stopped)
	e.CronJob = cronJob
	e.Created = second
	e.Since = time.Unix(second, 0)
	return e
}

// yielded returns a run that has gone to the end of the queue in the given second.
func yielded(run Entry, second int64) Entry {
	run.Since = time.Unix(second, 0)
	run.YieldedAt = second
	return run
}

// A yield moves only the runs of its own CronJob, and only as far as that CronJob has yielded.
func TestMove_OnlyOwnCronJob(t *testing.T) {
	s := indexWith(
		yielded(waitingRun("report-1", "report", 1), 30),
		waitingRun("backup-2", "backup", 3),
		waitingClaim("claim", 20),
		yielded(waitingRun("backup-1", "backup", 2), 10),
	)
	expectQueue(t, s, "backup-1", "backup-2", "claim", "report-1")
}

// A new replica does not see a deleted Job, so its yield ends with it. Otherwise the replicas would keep rewriting each
// other's queue.
func TestMove_EndsWithDeletedRun(t *testing.T) {
	s := indexWith(yielded(waitingRun("backup-1", "backup", 1), 10), waitingRun("backup-2", "backup", 2), waitingClaim("claim", 5))
	expectQueue(t, s, "claim", "backup-1", "backup-2")
	s.MarkDeleted(nightly, "backup-1", time.Now())
	expectQueue(t, s, "backup-2", "claim")
}

// A Job that is sent to the end of the queue does not overtake the runs that a yield has moved there.
func TestLatestSince_MovedRun(t *testing.T) {
	s := indexWith(yielded(waitingRun("backup-1", "backup", 1), 10), waitingRun("backup-2", "backup", 2))
	s.Update(nightly, waitingRun("revoked", "", s.LatestSince(nightly).Unix()+1))
	expectQueue(t, s, "backup-1", "backup-2", "revoked")
}

// A yield is stored in the run that leaves the queue last. Any other Job would lose its position for a fault that is not
// its own, or would take the move with it while runs are still waiting.
func TestNewestRun_OfCronJob(t *testing.T) {
	urgent := waitingRun("backup-2", "backup", 3)
	urgent.Since = time.Unix(1, 0)
	resumed := waitingRun("backup-3", "backup", 4)
	resumed.Phase = Running
	s := indexWith(waitingRun("backup-1", "backup", 2), urgent, resumed, waitingRun("report-1", "report", 5), waitingRun("plain", "", 6))
	for cronJob, want := range map[string]types.UID{"backup": "backup-2", "": ""} {
		if got, _ := s.NewestRun(nightly, cronJob); got.UID != want {
			t.Errorf("for the CronJob %q: got %q, want %q", cronJob, got.UID, want)
		}
	}
}

// Only the runs with an outdated holder's fault fail with it. The others would lose their work, or leave pods behind.
func TestWaitingRuns_OnlyOutdatedOnes(t *testing.T) {
	corrected := waitingRun("corrected", "backup", 2)
	corrected.PodSpec = "corrected"
	s := indexWith(waitingRun("outdated", "backup", 1), corrected, waitingRun("report", "report", 3), waitingRun("draining", "backup", 4))
	setEvidence(s, "draining", protocol.PodsLeft)
	if got := uids(s.WaitingRuns(nightly, "backup", "")); !slices.Equal(got, []types.UID{"outdated"}) {
		t.Errorf("these runs fail: %v", got)
	}
}

// No event reports the correction of a CronJob. A run that can't be granted would wait indefinitely without its checks.
func TestUngrantableRuns_EachIsChecked(t *testing.T) {
	s := indexWith(waitingRun("a", "backup", 1), waitingRun("b", "backup", 2), waitingRun("c", "backup", 3))
	for run, nextCheck := range map[types.UID]int64{"a": 5, "b": 3600, "c": 20} {
		s.SetUngrantable(nightly, run, Ungrantable{NextCheck: time.Unix(nextCheck, 0)})
	}
	due, next := s.UngrantableRuns(nightly, time.Unix(10, 0))
	if got := uids(due); !slices.Equal(got, []types.UID{"a"}) || next.Unix() != 20 {
		t.Errorf("%v are checked now, and the next one at %d", got, next.Unix())
	}
}
