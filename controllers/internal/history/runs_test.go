package history

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

func atMinute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

func runAt(minute int, cronJob string, outcome v1alpha1.Outcome, detail string) endedRun {
	at := metav1.NewTime(atMinute(minute))
	return endedRun{v1alpha1.PastRuns{CronJob: cronJob, Outcome: outcome, Detail: detail, Runs: 1, First: at, Last: at}, at.Time}
}

func startedHistory() *v1alpha1.LockHistory {
	return &v1alpha1.LockHistory{RunsRecordedSince: &metav1.Time{Time: start}}
}

func countRuns(h *v1alpha1.LockHistory) (n int64) {
	for _, r := range h.Runs {
		n += r.Runs
	}
	return n
}

// A week of runs on a regular schedule takes one entry, and a repeated write adds nothing.
func TestRuns_RegularScheduleTakesOneEntry(t *testing.T) {
	h := startedHistory()
	for minute := 0; minute < 7*24*60; minute += 5 {
		b := &batch{runs: []endedRun{runAt(minute, "poll", v1alpha1.OutcomeSucceeded, "")}}
		if !b.addRunsTo(h, atMinute(minute)) || b.addRunsTo(h, atMinute(minute+1)) {
			t.Fatalf("the run at minute %d is not added exactly once: %+v", minute, h.Runs)
		}
	}
	if len(h.Runs) != 1 || h.Runs[0].Merged || countRuns(h) != 7*24*12 {
		t.Errorf("got %+v", h.Runs)
	}
}

// Runs with ever-changing causes are merged and still counted. Only entries that can't be merged are dropped.
func TestRuns_BoundedBySizeAndAge(t *testing.T) {
	const minutes = 600
	for _, cronJobs := range []int{5, 2 * maxStoredRuns} {
		h := startedHistory()
		for minute := range minutes {
			run := runAt(minute, fmt.Sprint("invoices-", minute%cronJobs), v1alpha1.OutcomeSkipped, fmt.Sprint("Job/backup-", 29381180+minute))
			run.Reason = "Held"
			(&batch{runs: []endedRun{run}}).addRunsTo(h, run.at)
		}
		text, err := json.Marshal(h.Runs)
		if err != nil || len(h.Runs) != maxStoredRuns || len(text) > 12<<10 {
			t.Errorf("%d CronJobs: %d entries in %d bytes, error %v", cronJobs, len(h.Runs), len(text), err)
		}
		t.Logf("%d entries in %d bytes", len(h.Runs), len(text))
		if isComplete := h.RunsRecordedSince.Time.Equal(start); isComplete != (countRuns(h) == minutes) || isComplete != (cronJobs == 5) {
			t.Errorf("%d CronJobs: %d runs are recorded since %s", cronJobs, countRuns(h), h.RunsRecordedSince)
		}
		(&batch{}).addRunsTo(h, atMinute(minutes).Add(maxAge))
		if len(h.Runs) > 0 || !h.RunsRecordedSince.After(atMinute(minutes-1)) {
			t.Errorf("after a week, %d entries are recorded since %s", len(h.Runs), h.RunsRecordedSince)
		}
	}
}

// The runs that don't fit a batch become a gap.
func TestRuns_FullBatchBecomesGap(t *testing.T) {
	h, b := startedHistory(), &batch{}
	for minute := range 2 * maxPendingRuns {
		b.putRun(runAt(minute, "poll", v1alpha1.OutcomeSucceeded, ""))
	}
	b.addRunsTo(h, atMinute(2*maxPendingRuns))
	if want := diagnosis.RunGap(atMinute(maxPendingRuns-1), atMinute(2*maxPendingRuns-1)); len(h.Runs) != 2 || h.Runs[1] != want {
		t.Errorf("got %+v", h.Runs)
	}
}

// If a stored history has no record of runs, the record is complete only from the next write.
func TestRuns_HistoryWithoutRecord(t *testing.T) {
	h := &v1alpha1.LockHistory{RecordedSince: metav1.NewTime(start)}
	startRunRecord(h, newLock(t).lock, false, start, atMinute(60))
	if !h.RunsRecordedSince.Time.Equal(atMinute(60)) {
		t.Errorf("the runs are recorded since %s", h.RunsRecordedSince)
	}
}

// A namespace can't add runs to the history of a lock that does not allow it, or that does not exist.
func TestRuns_OnlyForLocksThatAllowThem(t *testing.T) {
	scheme := runtime.NewScheme()
	fixture.Must(t, v1alpha1.AddToScheme(scheme))
	lock := newLock(t).lock
	lock.Spec.AllowedNamespaces = []string{"reports"}
	stored := fake.NewClientBuilder().WithScheme(scheme).WithObjects(lock).Build()
	for _, c := range []struct {
		namespace, lock string
		want            int
	}{
		{namespace: "reports", lock: "billing/ledger", want: 1},
		{namespace: "other", lock: "billing/ledger"},
		{namespace: "billing", lock: "missing"},
	} {
		r := New(stored, stored, clock.RealClock{}, func() bool { return true })
		run := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
			Namespace: c.namespace, Name: "poll-1", OwnerReferences: []metav1.OwnerReference{{Kind: "CronJob", Name: "poll", Controller: new(true)}},
			Annotations: map[string]string{v1alpha1.LockAnnotation: c.lock, batchv1.CronJobScheduledTimestampAnnotation: start.Format(time.RFC3339)},
		}}
		r.OnJobs().Delete(t.Context(), event.DeleteEvent{Object: run}, nil)
		r.queue.ShutDown()
		if len(r.batches) != c.want {
			t.Errorf("%+v: %d batches", c, len(r.batches))
		}
	}
}

// A cause that is too long shows that it was cut. That of another namespace's run is omitted, because it can describe a pod.
func TestRuns_CauseFromMessage(t *testing.T) {
	r := New(nil, nil, clock.RealClock{}, func() bool { return true })
	defer r.queue.ShutDown()
	for _, c := range []struct{ namespace, reason, message, want string }{
		{namespace: "billing", reason: v1alpha1.ReasonOutdated, message: strings.Repeat("é", 129), want: strings.Repeat("é", 127) + "…"},
		{namespace: "billing", reason: v1alpha1.ReasonMaxHoldExceeded, message: "It was revoked, because of a secret", want: "of a secret"},
		{namespace: "reports", reason: v1alpha1.ReasonMaxHoldExceeded, message: "It was revoked, because of a secret"},
		{namespace: "reports", reason: v1alpha1.ReasonOutdated, message: "a secret"},
	} {
		run := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace}}
		run.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: c.reason, Message: c.message}}
		if got := r.describeRun(newLock(t).lock, run, workload.OutcomeOf(run)).Detail; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
