package diagnosis

import (
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The runs of a v1alpha1.PastRuns are evenly spaced unless it is merged. One entry therefore identifies each of any
// number of runs, so that a run is never counted twice, and any period can be counted exactly.

// RunInterval returns the time between the runs of an entry that is not merged. It is zero for a single run.
func RunInterval(r v1alpha1.PastRuns) time.Duration {
	if r.Runs < 2 {
		return 0
	}
	return r.Last.Sub(r.First.Time) / time.Duration(r.Runs-1)
}

// RunGap returns the entry for a period in which runs may have ended without a record.
func RunGap(from, to time.Time) v1alpha1.PastRuns {
	return v1alpha1.PastRuns{Outcome: v1alpha1.OutcomeGap, First: metav1.NewTime(from), Last: metav1.NewTime(to), Merged: true}
}

// HasRun reports whether some entries include a single run. A merged entry is taken to include any run in its period that
// had ended when the entries were written.
func HasRun(all []v1alpha1.PastRuns, run v1alpha1.PastRuns, endedBeforeWrite bool) bool {
	return slices.ContainsFunc(all, func(r v1alpha1.PastRuns) bool {
		switch {
		case r.CronJob != run.CronJob, run.First.Before(&r.First), r.Last.Before(&run.First):
			return false
		case r.Merged:
			return endedBeforeWrite
		}
		return RunInterval(r) == 0 || run.First.Sub(r.First.Time)%RunInterval(r) == 0
	})
}

// AddRuns inserts an entry in the order of scheduled times. It extends the CronJob's preceding entry instead, if that
// loses nothing.
func AddRuns(all []v1alpha1.PastRuns, runs v1alpha1.PastRuns) []v1alpha1.PastRuns {
	position := len(all)
	for position > 0 && runs.First.Before(&all[position-1].First) {
		position--
	}
	for i, earlier := range slices.Backward(all[:position]) {
		if earlier.CronJob != runs.CronJob {
			continue
		}
		if MergeIsLossless(earlier, runs) {
			all[i] = MergeRuns(earlier, runs)
			return all
		}
		break
	}
	return slices.Insert(all, position, runs)
}

// MergeIsLossless reports whether MergeRuns keeps everything that two entries say.
func MergeIsLossless(a, b v1alpha1.PastRuns) bool {
	sameFate := a.Outcome == b.Outcome && a.Reason == b.Reason && a.Detail == b.Detail
	return sameFate && !MergeRuns(a, b).Merged
}

// MergeRuns combines two entries with the same CronJob and outcome. It keeps the part of their causes that they share.
func MergeRuns(a, b v1alpha1.PastRuns) v1alpha1.PastRuns {
	step := b.First.Sub(a.Last.Time)
	continues := func(r v1alpha1.PastRuns) bool {
		evenlySpaced := r.Runs == 1 || RunInterval(r) == step
		return evenlySpaced && !r.Merged
	}
	both := a
	both.Runs += b.Runs
	both.Merged = step <= 0 || !continues(a) || !continues(b)
	if b.First.Before(&a.First) {
		both.First = b.First
	}
	if a.Last.Before(&b.Last) {
		both.Last = b.Last
	}
	switch first, second := cronJobOrHolder(a), cronJobOrHolder(b); {
	case a.Reason != b.Reason:
		both.Reason = ""
		both.Detail = ""
	case a.Detail == b.Detail:
	case first == second:
		both.Detail = first
	default:
		both.Detail = ""
	}
	return both
}

// cronJobOrHolder returns the display name of the CronJob whose run was in the way of some runs, or else their Detail.
func cronJobOrHolder(r v1alpha1.PastRuns) string {
	cronJob, scheduled := RunNamed(r.Detail)
	if cronJob != "" && r.First.Sub(scheduled).Abs() <= MaxRunDelay {
		return "CronJob/" + cronJob
	}
	return r.Detail
}

// MaxRunDelay is the longest time after which a hold is taken for that of a scheduled run. Any Job's name can end with a
// number.
const MaxRunDelay = 30 * 24 * time.Hour

// RunNamed returns the CronJob and the scheduled time that a display name would have as a run, or zero values. Kubernetes
// names a run after its CronJob and its scheduled time in minutes.
func RunNamed(holder string) (cronJob string, scheduled time.Time) {
	cronJob = CronJobOf(holder)
	minutes, err := strconv.ParseInt(strings.TrimPrefix(holder, "Job/"+cronJob+"-"), 10, 32)
	if cronJob == "" || err != nil {
		return "", time.Time{}
	}
	return cronJob, time.Unix(minutes*60, 0)
}

// FinishedLongBefore returns when a Job finished, if that was at least Grace before t, and otherwise nil.
func FinishedLongBefore(j *batchv1.Job, t time.Time) *metav1.Time {
	if c := workload.FinalCondition(j); c != nil && t.Sub(c.LastTransitionTime.Time) >= Grace {
		return &c.LastTransitionTime
	}
	return nil
}

// PastRunOf returns the record of a scheduled run, as far as its Job shows it.
func PastRunOf(j *batchv1.Job, lockNamespace string) v1alpha1.PastRuns {
	at := metav1.NewTime(request.ScheduledTime(j).Truncate(time.Minute)) // as in its name; an @every schedule has seconds
	run := v1alpha1.PastRuns{CronJob: workload.CronJobName(j, lockNamespace), Outcome: workload.OutcomeOf(j), Runs: 1, First: at, Last: at}
	if run.Outcome == v1alpha1.OutcomeFailed {
		run.Reason = workload.Decision(j).Reason
	}
	switch {
	case j.Namespace != lockNamespace: // the message can describe the pod spec
	case run.Outcome == v1alpha1.OutcomeOutdated:
		run.Detail = workload.Decision(j).Message
	case run.Outcome == v1alpha1.OutcomeTimedOut:
		run.Detail = workload.YieldCause(j)
	case run.Reason == v1alpha1.ReasonMaxHoldExceeded:
		run.Detail = workload.FailedAtYieldCause(j)
	}
	return run
}

// PastRerunOf returns the record of a rerun, as far as its Job shows it. It is not found for any other Job, or for a rerun
// that no CronJob owns.
func PastRerunOf(j *batchv1.Job, lockNamespace string) (rerun v1alpha1.PastRerun, found bool) {
	cronJob, scheduled := workload.CronJobName(j, lockNamespace), request.WorkTime(j)
	if !request.IsRerun(j) || cronJob == "" || scheduled.IsZero() {
		return rerun, false
	}
	ref := protocol.JobRef(j.Name, j.UID)
	if j.Namespace != lockNamespace {
		ref = protocol.MarkRef(ref, false, j.Namespace)
	}
	rerun = v1alpha1.PastRerun{
		CronJob: cronJob, Holder: attribution.HistoryNameOf("", ref), Outcome: workload.OutcomeOf(j),
		Scheduled: metav1.NewTime(scheduled.Truncate(time.Minute)), // as in PastRunOf
	}
	if decision := workload.Decision(j); decision != nil {
		rerun.Ended = new(decision.LastTransitionTime)
	}
	return rerun, true
}

// HasRerun reports whether some records include a rerun. Its outcome counts, because a Job can be recreated with its name.
func HasRerun(all []v1alpha1.PastRerun, rerun v1alpha1.PastRerun) bool {
	return slices.ContainsFunc(all, func(r v1alpha1.PastRerun) bool {
		return r.Holder == rerun.Holder && r.Scheduled.Equal(&rerun.Scheduled) && r.Outcome == rerun.Outcome
	})
}
