package inspect

// A CronJob's last run is the one for its last scheduled time. Manual runs and reruns do not count, because their success would
// hide its failure. In this file, runs are all the Jobs of the CronJob, oldest first.

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// lastRun says what became of a CronJob's last run, or returns "" if it has had none, or a scheduled run has not ended.
func lastRun(u *diagnosis.Usage, cron *batchv1.CronJob, runs []*batchv1.Job, histories Histories) string {
	if len(activeRuns(scheduledRuns(runs))) > 0 {
		return ""
	}
	if last := lastScheduledJob(cron, runs); last != nil {
		return "Its last run was Job/" + last.Name + ": " + JobStatus(last)
	}
	if cron.Status.LastScheduleTime == nil {
		return ""
	}
	history := histories(u.Lock)
	if history == nil && cron.Namespace != u.Key.Namespace { // the history is in the lock's namespace
		return "Its last run no longer exists, and its outcome is not visible from this namespace"
	}
	return cmp.Or(recordedLastRun(u, cron, history), "Its last run no longer exists, and its outcome is unknown")
}

// deletedLastRun says what became of a CronJob's last run if only the history shows that, and otherwise returns "".
func (c Client) deletedLastRun(ctx context.Context, usages diagnosis.Usages, cron *batchv1.CronJob, runs []*batchv1.Job) string {
	locks := workload.LocksNamedBy(cron)
	isDeleted := cron.Status.LastScheduleTime != nil && lastScheduledJob(cron, runs) == nil
	if !isDeleted || len(locks) == 0 || usages[locks[0]].Lock == nil {
		return ""
	}
	history, _ := c.quiet().History(ctx, usages[locks[0]].Lock) // SkippedRuns reports an error
	return recordedLastRun(usages[locks[0]], cron, history)
}

func scheduledRuns(runs []*batchv1.Job) []*batchv1.Job {
	return slices.DeleteFunc(slices.Clone(runs), func(j *batchv1.Job) bool { return !request.IsScheduledRun(j) })
}

// lastScheduledJob returns the Job of a CronJob's last run, or nil if it is gone.
func lastScheduledJob(cron *batchv1.CronJob, runs []*batchv1.Job) *batchv1.Job {
	runs = scheduledRuns(runs)
	if len(runs) == 0 || runs[len(runs)-1].CreationTimestamp.Before(cron.Status.LastScheduleTime) {
		return nil
	}
	return runs[len(runs)-1]
}

// recordedLastRun says what a history, which can be nil, has on a CronJob's last run, or returns "". Only the history knows of a
// run that was deleted, as a skipped one is. The CronJob must have a last scheduled time.
func recordedLastRun(u *diagnosis.Usage, cron *batchv1.CronJob, history *v1alpha1.LockHistory) string {
	if history == nil {
		return ""
	}
	name := strings.TrimPrefix(u.ObjectName("CronJob", cron), "CronJob/")
	for _, r := range history.Runs {
		if r.CronJob == name && r.Last.Time.Equal(cron.Status.LastScheduleTime.Truncate(time.Minute)) {
			return "Its last run " + timeline.OutcomeOfRun(r)
		}
	}
	return ""
}
