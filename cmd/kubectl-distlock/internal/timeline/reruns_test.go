package timeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

func rerunName(minute int) string { return fmt.Sprint("poll-rerun-abcde-", at(minute).Unix()/60) }

func pastRerun(outcome v1alpha1.Outcome, scheduled, ended int) v1alpha1.PastRerun {
	return v1alpha1.PastRerun{CronJob: "poll", Holder: "Job/" + rerunName(scheduled), Scheduled: at(scheduled), Outcome: outcome, Ended: new(at(ended))}
}

// existingRerun returns a rerun that has started at 07:00. ended is as in job.
func existingRerun(scheduled, ended int) batchv1.Job {
	j := job(rerunName(scheduled), 420, 420, 420, ended)
	j.OwnerReferences = existingRun(scheduled, 0).OwnerReferences
	request.MarkRerun(&j.ObjectMeta, at(scheduled).Time)
	return j
}

// A summary counts each scheduled time once, and says which a rerun has made up for. Only a rerun that has succeeded does so,
// and only for a time whose own run has not.
func TestSummarize_Reruns(t *testing.T) {
	const counts = "3 runs. 1 succeeded and 2 failed."
	for name, c := range map[string]struct {
		reruns []v1alpha1.PastRerun
		jobs   []batchv1.Job
		want   string
	}{
		"recorded":     {reruns: []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeSucceeded, 300, 430)}, want: " A rerun has made up for the run at 05:00."},
		"only its Job": {jobs: []batchv1.Job{existingRerun(300, 430)}, want: " A rerun has made up for the run at 05:00."},
		"two times": {
			reruns: []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeSucceeded, 305, 425), pastRerun(v1alpha1.OutcomeSucceeded, 300, 430)},
			jobs:   []batchv1.Job{existingRerun(300, 430)},
			want:   " Reruns have made up for 2 runs from 05:00 to 05:05.",
		},
		"running":                    {jobs: []batchv1.Job{existingRerun(300, 0)}},
		"failed, and already done":   {reruns: []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeFailed, 300, 430), pastRerun(v1alpha1.OutcomeAlreadyDone, 305, 430)}},
		"of a run that succeeded":    {reruns: []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeSucceeded, 310, 430)}},
		"finished before the period": {reruns: []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeSucceeded, -300, -200)}},
	} {
		h := withRuns(pollRuns(v1alpha1.OutcomeFailed, 300, 305), pollRuns(v1alpha1.OutcomeSucceeded, 310, 310))
		h.Reruns = c.reruns
		got := build(inputs{Lock: lock(0), History: h, Jobs: c.jobs}, start, at(480).Time).Summarize("poll")
		if !strings.HasSuffix(got, counts+c.want) {
			t.Errorf("%s: %q does not end with %q", name, got, counts+c.want)
		}
	}
}

// The timeline of a CronJob has the hold of a deleted rerun, which is not taken for the run of another CronJob.
func TestExplainCronJob_HoldOfRerun(t *testing.T) {
	h := withRuns(pollRuns(v1alpha1.OutcomeFailed, 300, 300))
	h.Reruns = []v1alpha1.PastRerun{pastRerun(v1alpha1.OutcomeSucceeded, 300, 430)}
	h.Turns = []v1alpha1.PastTurn{pastHold(h.Reruns[0].Holder, v1alpha1.TurnReleased, 5, 420, 430)}
	whole := build(inputs{Lock: lock(0), History: h}, start, at(480).Time)
	if len(whole.Runs) != 1 {
		t.Errorf("the runs are %+v", whole.Runs)
	}
	if entries := whole.ExplainCronJob("poll").Entries; !slices.ContainsFunc(entries, func(e Entry) bool { return e.Token == 5 }) {
		t.Errorf("the entries are %+v", entries)
	}
}
