package timeline

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// pollCronJob returns the CronJob poll. Its manifest, which has the lock, was last applied at a given minute.
func pollCronJob(schedule string, applied, lastRun int) *batchv1.CronJob {
	c := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{
		Namespace: "billing", Name: "poll", UID: "poll", Annotations: map[string]string{v1alpha1.LockAnnotation: lock(0).Name},
		ManagedFields: []metav1.ManagedFieldsEntry{{Time: new(at(applied)), FieldsV1: metav1.NewFieldsV1(`{"f:metadata":{"f:annotations":{"f:distlock.dev/lock":{}}}}`)}},
	}}
	c.Spec.Schedule = schedule
	c.Status.LastScheduleTime = new(at(lastRun))
	return c
}

// explainPoll returns the timeline of poll at 08:00. runsWithoutLock are the minutes of its Jobs that name no lock.
func explainPoll(c *batchv1.CronJob, h *v1alpha1.LockHistory, runsWithoutLock ...int) Timeline {
	s := diagnosis.Snapshot{Locks: []*v1alpha1.DistLock{lock(0)}, CronJobs: []*batchv1.CronJob{c}}
	for _, minute := range runsWithoutLock {
		run := existingRun(minute, minute+1)
		run.OwnerReferences[0].UID = c.UID
		delete(run.Annotations, v1alpha1.LockAnnotation)
		run.Spec.Template.Annotations = nil
		s.Runs = append(s.Runs, &run)
	}
	return Build(Sources{Usage: s.Usages().Of(lock(0)), History: h}, start, at(480).Time).ExplainCronJob("poll")
}

func gapIn(first, last int) v1alpha1.PastRuns { return diagnosis.RunGap(at(first).Time, at(last).Time) }

// The runs from before a CronJob got its lock are neither counted nor missed.
func TestExplainCronJob_CountsFromAdoption(t *testing.T) {
	const often = "*/5 * * * *"
	since := pollRuns(v1alpha1.OutcomeSucceeded, 405, 475)
	for name, c := range map[string]struct {
		got  Timeline
		want string
	}{
		"no run since":                {explainPoll(pollCronJob(often, 477, 475), withRuns(), 475), "07:57, when it got this lock: 0 runs."},
		"the earlier Job is gone":     {explainPoll(pollCronJob(often, 477, 475), withRuns()), "07:57, when it got this lock: 0 runs."},
		"a gap before the lock":       {explainPoll(pollCronJob(often, 402, 475), withRuns(gapIn(100, 200), since), 400), "06:42, when it got this lock: 15 runs. 15 succeeded."},
		"a later deploy":              {explainPoll(pollCronJob(often, 470, 475), withRuns(since), 400), "06:45, when it got this lock: 15 runs. 15 succeeded."},
		"the last run has expired":    {explainPoll(pollCronJob("0 0 1 1 *", 477, -9500), withRuns()), "00:00: 0 runs."},
		"a deploy is not an adoption": {explainPoll(pollCronJob(often, 477, 475), withRuns(since)), "00:00: 15 runs. 15 succeeded."},
	} {
		if want := "CronJob/poll since " + c.want; c.got.Answer != want {
			t.Errorf("%s:\n got: %s\nwant: %s", name, c.got.Answer, want)
		}
	}
}

// The summary and the list of runs have a gap only if a run may have been due in it.
func TestExplainCronJob_GapNeedsDueRun(t *testing.T) {
	for name, c := range map[string]struct {
		schedule, zone string
		gap            v1alpha1.PastRuns
		want           bool
	}{
		"a restart after the nightly run": {schedule: "0 3 * * *", gap: gapIn(181, 400)},
		"the run in the gap is recorded":  {schedule: "0 3 * * *", gap: gapIn(100, 400)},
		"in another time zone":            {schedule: "0 12 * * *", zone: "Asia/Tokyo", gap: gapIn(181, 400)},
		"a run was due":                   {schedule: "0 3,5 * * *", gap: gapIn(181, 400), want: true},
		"the schedule has changed":        {schedule: "0 23 * * *", gap: gapIn(181, 400), want: true},
		"no fixed times":                  {schedule: "@every 24h", gap: gapIn(181, 400), want: true},
	} {
		cronJob := pollCronJob(c.schedule, -9000, 180)
		if c.zone != "" {
			cronJob.Spec.TimeZone = &c.zone
		}
		got := explainPoll(cronJob, withRuns(pollRuns(v1alpha1.OutcomeSucceeded, 180, 180), c.gap))
		if strings.Contains(got.Answer, "may be missing") != c.want || (len(got.Runs) == 2) != c.want {
			t.Errorf("%s: got %s with %+v", name, got.Answer, got.Runs)
		}
	}
}

// A run without the lock hides no earlier run.
func TestExplainCronJob_LostAnnotation(t *testing.T) {
	history := withRuns(pollRuns(v1alpha1.OutcomeFailed, 395, 395), gapIn(396, 401), pollRuns(v1alpha1.OutcomeSucceeded, 405, 475))
	got := explainPoll(pollCronJob("*/5 * * * *", 402, 475), history, 400)
	if !strings.HasPrefix(got.Answer, "CronJob/poll since 00:00: 16 runs.") || !strings.Contains(got.Answer, "1 failed") || len(got.Runs) != 2 {
		t.Errorf("got %s with %+v", got.Answer, got.Runs)
	}
}
