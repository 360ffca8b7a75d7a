package timeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// pollRuns returns runs of the CronJob poll, which runs every five minutes.
func pollRuns(outcome v1alpha1.Outcome, first, last int) v1alpha1.PastRuns {
	return v1alpha1.PastRuns{CronJob: "poll", Outcome: outcome, Runs: int64((last-first)/5 + 1), First: at(first), Last: at(last)}
}

func pollRunName(minute int) string { return fmt.Sprint("poll-", at(minute).Unix()/60) }

func withRuns(runs ...v1alpha1.PastRuns) *v1alpha1.LockHistory {
	return &v1alpha1.LockHistory{RecordedSince: at(-9000), RunsRecordedSince: new(at(-9000)), RunsRecordedUntil: new(at(476)), Runs: runs}
}

func existingRun(minute, ended int) batchv1.Job {
	j := job(pollRunName(minute), int64(max(minute, 1)), minute, minute, ended)
	j.OwnerReferences = []metav1.OwnerReference{{Kind: "CronJob", Name: "poll", Controller: new(true)}}
	j.Annotations[batchv1.CronJobScheduledTimestampAnnotation] = at(minute).Format("2006-01-02T15:04:05Z")
	return j
}

func skippedBehind(holder string, minute int) v1alpha1.PastRuns {
	r := pollRuns(v1alpha1.OutcomeSkipped, minute, minute)
	r.Reason = string(diagnosis.CauseHeld)
	r.Detail = holder
	return r
}

func TestSummarize_CountsOnlyWhatIsKnown(t *testing.T) {
	skipped := pollRuns(v1alpha1.OutcomeSkipped, 180, 295)
	skipped.Reason = string(diagnosis.CauseHeld)
	skipped.Detail = "Job/backup-29381180"
	merged := pollRuns(v1alpha1.OutcomeSucceeded, -50, 45)
	merged.Merged = true
	earlierVersion := &v1alpha1.LockHistory{
		Turns:   []v1alpha1.PastTurn{pastHold("Job/"+pollRunName(10), v1alpha1.TurnReleased, 5, 10, 11)},
		Skipped: []v1alpha1.SkippedRuns{{CronJob: "poll", Runs: 3, First: at(15), Last: at(25)}},
	}
	upgraded := withRuns(pollRuns(v1alpha1.OutcomeSkipped, 30, 35))
	upgraded.RunsRecordedSince = new(at(28))
	upgraded.Skipped = []v1alpha1.SkippedRuns{{CronJob: "poll", Runs: 5, First: at(15), Last: at(35)}}
	for name, c := range map[string]struct {
		history *v1alpha1.LockHistory
		jobs    []batchv1.Job
		want    string
	}{
		"no runs": {history: withRuns(), want: "0 runs."},
		"a night with a long backup": {
			history: withRuns(pollRuns(v1alpha1.OutcomeSucceeded, -1000, 175), skipped, pollRuns(v1alpha1.OutcomeFailed, 300, 300), pollRuns(v1alpha1.OutcomeSucceeded, 305, 475)),
			want:    "96 runs. 71 succeeded, 1 failed, and 24 were skipped from 03:00 to 04:55 while Job/backup-29381180 held the lock.",
		},
		"existing Jobs count once": {
			history: withRuns(pollRuns(v1alpha1.OutcomeSucceeded, 460, 465)),
			jobs:    []batchv1.Job{existingRun(465, 466), existingRun(470, 477), existingRun(475, 0)},
			want:    "4 runs. 3 succeeded and 1 is running.",
		},
		"behind runs of a CronJob": {
			history: withRuns(skippedBehind("Job/"+pollRunName(5), 10), skippedBehind("Job/"+pollRunName(15), 20)),
			want:    "2 runs. 2 were skipped from 00:10 to 00:20 while CronJob/poll held the lock.",
		},
		"behind Jobs whose names end with a number": {
			history: withRuns(skippedBehind("Job/export-1", 10), skippedBehind("Job/export-20260101", 20)),
			want:    "2 runs. 2 were skipped from 00:10 to 00:20 while others held the lock.",
		},
		"an earlier run has not ended": {
			history: withRuns(),
			jobs:    []batchv1.Job{existingRun(-600, 0)},
			want:    "0 runs. Of the earlier runs, 1 is running.",
		},
		"unfinished runs across the start": {
			history: withRuns(),
			jobs:    []batchv1.Job{existingRun(-15, 0), existingRun(-5, 0), existingRun(5, 0)},
			want:    "1 run. 1 is running. Of the earlier runs, 2 are running.",
		},
		"merged across the start": {
			history: withRuns(merged, pollRuns(v1alpha1.OutcomeTimedOut, 50, 50)),
			want:    "1 run. 1 timed out at 00:50. These counts omit up to 20 runs until 00:45 that the history has merged with earlier ones.",
		},
		"a gap": {
			history: withRuns(v1alpha1.PastRuns{Outcome: v1alpha1.OutcomeGap, First: at(60), Last: at(62), Merged: true}),
			want:    "0 runs. The history is incomplete from 01:00 to 01:02, so runs may be missing.",
		},
		"written by an earlier version": {
			history: earlierVersion,
			want: "4 runs. 3 were skipped from 00:15 to 00:25 and 1 has an unknown outcome. " +
				"The history is incomplete from 00:00 to 08:00, so runs may be missing.",
		},
		"upgraded during a series of skips": {
			history: upgraded,
			want:    "5 runs. 5 were skipped from 00:15 to 00:35. The history is incomplete from 00:00 to 00:28, so runs may be missing.",
		},
	} {
		got := build(inputs{Lock: lock(0), History: c.history, Jobs: c.jobs}, start, at(480).Time).Summarize("poll")
		if want := "CronJob/poll since 00:00: " + c.want; got != want {
			t.Errorf("%s:\n got: %s\nwant: %s", name, got, want)
		}
	}
}

// The counts begin with the first minute of the period, so a gap in that minute can hide a run.
func TestSummarize_GapInFirstMinute(t *testing.T) {
	gapEnd := metav1.NewTime(start.Add(2 * time.Second))
	history := withRuns(v1alpha1.PastRuns{Outcome: v1alpha1.OutcomeGap, First: at(-1), Last: gapEnd, Merged: true})
	got := build(inputs{Lock: lock(0), History: history}, start.Add(30*time.Second), at(480).Time).Summarize("poll")
	if want := "CronJob/poll since 00:00: 0 runs. The history is incomplete at 00:00, so runs may be missing."; got != want {
		t.Errorf("\n got: %s\nwant: %s", got, want)
	}
}

// A CronJob's last run is counted even if nothing else shows it.
func TestSummarize_UnrecordedLastRun(t *testing.T) {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "poll"}, Status: batchv1.CronJobStatus{LastScheduleTime: new(at(478))}}
	usage := diagnosis.Usages{}.Of(lock(0))
	usage.CronJobs = []*batchv1.CronJob{cron}
	got := Build(Sources{Usage: usage, History: withRuns()}, start, at(480).Time).Summarize("poll")
	if !strings.Contains(got, "1 has an unknown outcome. The history is incomplete from 07:56 to 08:00") {
		t.Error(got)
	}
	got = Build(Sources{Usage: usage, History: withRuns()}, start, at(479).Time).Summarize("poll")
	if !strings.Contains(got, "1 is not recorded yet.") {
		t.Error(got)
	}
}

// A run that timed out is explained by the history once its Job is gone, even if an event shows it as waiting.
func TestExplain_DeletedRunThatTimedOut(t *testing.T) {
	timedOut := pollRuns(v1alpha1.OutcomeTimedOut, 20, 40)
	timedOut.Reason = string(diagnosis.CausePaused)
	waited := corev1.Event{Reason: diagnosis.EventWaiting, LastTimestamp: at(30), InvolvedObject: corev1.ObjectReference{Kind: "Job", Name: pollRunName(30), UID: "x"}}
	all := build(inputs{Lock: lock(0), History: withRuns(timedOut), Events: []corev1.Event{waited}}, start, at(480).Time)
	if part, _ := all.Explain(pollRunName(30)); part.Answer != "Job/"+pollRunName(30)+" timed out while the lock was paused." {
		t.Error(part.Answer)
	}
	if part, found := all.Explain(pollRunName(31)); found {
		t.Error(part.Answer)
	}
}

// A Job's outcome replaces Released in the table, and is unknown if the history lacks it.
func TestTable_OutcomeOfHolds(t *testing.T) {
	h := &v1alpha1.LockHistory{Turns: []v1alpha1.PastTurn{
		pastHold("Job/a", v1alpha1.TurnReleased, 1, 10, 11), pastHold("Job/b", v1alpha1.TurnRevoked, 2, 20, 21),
		pastHold("Job/c", v1alpha1.TurnReleased, 3, 30, 31), pastHold("anna", v1alpha1.TurnReleased, 4, 40, 41),
	}}
	h.Turns[0].Outcome = v1alpha1.OutcomeFailed
	h.Turns[1].Outcome = v1alpha1.OutcomeYielded
	all := build(inputs{Lock: lock(0), History: h}, start, at(100).Time)
	_, rows := all.Table()
	for i, want := range []string{"Failed", "Revoked: Yielded", "Released: Unknown", "Released"} {
		if got := rows[i][len(rows[i])-1]; got != want || all.Entries[i].State != State(h.Turns[i].State) {
			t.Errorf("%+v is shown as %s, want %s", all.Entries[i], got, want)
		}
	}
}

// An application's claim is shown as its pod or user.
func TestTable_NamesApplications(t *testing.T) {
	const uid = "00000000-0000-4000-8000-000000000001"
	for claim, want := range map[string]string{
		"ledger--by-worker-0-0123456789ab-" + uid: "Pod/worker-0",
		"ledger--by-anna--at-laptop-" + uid:       "anna@laptop",
		"maintenance":                             "LockClaim/maintenance",
	} {
		all := Timeline{From: start, To: at(100).Time, Entries: []Entry{{Holder: "LockClaim/" + claim, State: Waiting, WaitingSince: at(10).Time}}}
		_, rows := all.Table()
		if _, found := all.Explain(want); rows[0][0] != want || !found {
			t.Errorf("%s is shown as %s; found by that name: %t", claim, rows[0][0], found)
		}
	}
}

// The history does not keep a monthly CronJob's last run, which says nothing about a later period.
func TestSummarize_LastRunBeforePeriod(t *testing.T) {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "poll"}, Status: batchv1.CronJobStatus{LastScheduleTime: new(at(-9500))}}
	usage := diagnosis.Usages{}.Of(lock(0))
	usage.CronJobs = []*batchv1.CronJob{cron}
	if got := Build(Sources{Usage: usage, History: withRuns()}, start, at(480).Time).Summarize("poll"); got != "CronJob/poll since 00:00: 0 runs." {
		t.Error(got)
	}
}

// A run that has timed out is either in the entry of its Job or in that of its CronJob.
func TestBuild_RunIsInOneEntry(t *testing.T) {
	for existing, want := range map[int]string{0: "[3 runs]", 1: "[2 runs Job]", 3: "[Job Job Job]"} {
		var jobs []batchv1.Job
		for i := range existing {
			j := existingRun(30-5*i, 31-5*i)
			j.Status.Conditions[0].Type = batchv1.JobFailed
			j.Status.Conditions[0].Reason = v1alpha1.ReasonWaitTimeout
			jobs = append(jobs, j)
		}
		var got []string
		for _, e := range build(inputs{Lock: lock(0), History: withRuns(pollRuns(v1alpha1.OutcomeTimedOut, 20, 30)), Jobs: jobs}, start, at(480).Time).Entries {
			switch {
			case e.isSeries():
				got = append(got, countRuns(e.Turns))
			case e.State == GaveUp:
				got = append(got, "Job")
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with %d Jobs, the entries are %v, want %s", existing, got, want)
		}
	}
}

// A name without a namespace means the CronJob in the lock's namespace, if there is one.
func TestExplain_CronJobsWithOneName(t *testing.T) {
	guest := pollRuns(v1alpha1.OutcomeFailed, 10, 10)
	guest.CronJob = "reports/poll"
	h := withRuns(guest, pollRuns(v1alpha1.OutcomeSucceeded, 20, 20))
	h.Turns = []v1alpha1.PastTurn{pastHold("Job/reports/"+pollRunName(10), v1alpha1.TurnReleased, 1, 15, 16)}
	h.Turns[0].WaitingSince = new(at(10))
	all := build(inputs{Lock: lock(0), History: h}, start, at(480).Time)
	if part, _ := all.Explain("cronjob/poll"); part.Answer != "CronJob/poll since 00:00: 1 run. 1 succeeded." || len(part.Entries) > 0 {
		t.Errorf("%s %+v", part.Answer, part.Entries)
	}
	if part, _ := all.Explain("cronjob/reports/poll"); !strings.Contains(part.Answer, "1 failed.\nJob/reports/poll-") {
		t.Error(part.Answer)
	}
}
