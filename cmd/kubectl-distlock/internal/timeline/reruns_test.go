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
// and only for a counted run that has not. The summary names the times that remain undone.
func TestSummarize_Reruns(t *testing.T) {
	const counts = "3 runs. 1 succeeded and 2 failed."
	const oneMadeUp = " A rerun has made up for the run at 05:00. No success is known for 05:05."
	succeeded := func(scheduled int) v1alpha1.PastRerun { return pastRerun(v1alpha1.OutcomeSucceeded, scheduled, 430) }
	failed := func(scheduled int) v1alpha1.PastRerun { return pastRerun(v1alpha1.OutcomeFailed, scheduled, 425) }
	for name, c := range map[string]struct {
		reruns []v1alpha1.PastRerun
		jobs   []batchv1.Job
		want   string
	}{
		"recorded":        {reruns: []v1alpha1.PastRerun{succeeded(300)}, want: oneMadeUp},
		"only its Job":    {jobs: []batchv1.Job{existingRerun(300, 430)}, want: oneMadeUp},
		"after a failure": {reruns: []v1alpha1.PastRerun{failed(300), succeeded(300)}, want: oneMadeUp},
		"two times": {
			reruns: []v1alpha1.PastRerun{succeeded(305), succeeded(300)},
			jobs:   []batchv1.Job{existingRerun(300, 430)},
			want:   " Reruns have made up for 2 runs from 05:00 to 05:05.",
		},
		"a time without a run": {
			reruns: []v1alpha1.PastRerun{succeeded(295), succeeded(300), failed(305)},
			want:   " A rerun has made up for the run at 05:00. A rerun has done the work of another time, at 04:55. No success is known for 05:05.",
		},
		"failed for a time without a run": {reruns: []v1alpha1.PastRerun{failed(295)}, want: " No success is known for 04:55, 05:00, and 05:05."},
		"running":                         {jobs: []batchv1.Job{existingRerun(300, 0)}, want: " No success is known for 05:05."},
		"failed, and already done": {
			reruns: []v1alpha1.PastRerun{failed(300), pastRerun(v1alpha1.OutcomeAlreadyDone, 305, 430)},
			want:   " No success is known for 05:00.",
		},
		"of a run that succeeded":    {reruns: []v1alpha1.PastRerun{succeeded(310), failed(310)}, want: " No success is known for 05:00 and 05:05."},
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
