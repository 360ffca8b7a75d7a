package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The reasons of findings about held-back Jobs.
const (
	// JobHeldBack is a warning that names a held-back Job.
	JobHeldBack = "JobHeldBack"
	// RunsHeldBack names the runs that a CronJob's template has held back. It is a problem if IsHeldBackBacklog, and otherwise a warning.
	// It is also the problem of a run for which HasPauseStoppedCronJob.
	RunsHeldBack = "RunsHeldBack"
)

// namedHeldBackJobs is how many of a lock's held-back Jobs get a warning of their own.
const namedHeldBackJobs = 10

// HeldBackText says by whom and why a Job is held back, beginning with "held back by".
func HeldBackText(job metav1.Object) string {
	return printable.Line(fmt.Sprintf("%.1024s", job.GetAnnotations()[v1alpha1.RejectedAnnotation]))
}

// IsHeldBackBacklog reports whether this many runs, which a CronJob's template has held back, need an alert. With Forbid, the
// first one already keeps the CronJob from creating any other.
func IsHeldBackBacklog(cron *batchv1.CronJob, runs int) bool {
	return runs >= MinBacklog || cron.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent
}

// HasPauseStoppedCronJob reports whether a CronJob has missed a scheduled time, because a person has held back one of its runs
// since pausedAt.
func HasPauseStoppedCronJob(cron *batchv1.CronJob, pausedAt, now time.Time) bool {
	if cron.Spec.ConcurrencyPolicy != batchv1.ForbidConcurrent || ptr.Deref(cron.Spec.Suspend, false) {
		return false
	}
	due := nextRunBy(cron, pausedAt)
	return !due.IsZero() && !now.Before(due)
}

// stoppedCronJobs reports the paused runs that have made their CronJobs miss a scheduled time.
func (u *Usage) stoppedCronJobs(now time.Time) (found []Problem) {
	for _, j := range u.HeldBack {
		if u.hasStoppedItsCronJob(j, now) {
			message := fmt.Sprintf("CronJob %s creates no run, because its concurrencyPolicy is Forbid and %s is %s",
				workload.CronJobName(j, u.Key.Namespace), u.ObjectName("Job", j), HeldBackText(j))
			found = append(found, Problem{RunsHeldBack, message, remedy.ResumeJob.Text(j.Namespace, j.Name)})
		}
	}
	return found
}

func (u *Usage) hasStoppedItsCronJob(j *batchv1.Job, now time.Time) bool {
	return workload.IsPausedRun(j) && slices.ContainsFunc(u.CronJobs, func(cron *batchv1.CronJob) bool {
		return metav1.IsControlledBy(j, cron) && HasPauseStoppedCronJob(cron, workload.MarkedAt(j), now)
	})
}

// heldBackRuns reports the runs that templates have held back, either where they are a backlog or where they are not.
func (u *Usage) heldBackRuns(backlog bool) (found []Problem) {
	byCronJob := map[string][]*batchv1.Job{}
	for _, j := range u.HeldBack {
		if workload.IsHeldBackRun(j) {
			name := workload.CronJobName(j, u.Key.Namespace)
			byCronJob[name] = append(byCronJob[name], j)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byCronJob)) {
		runs := byCronJob[name]
		isBacklog := slices.ContainsFunc(u.CronJobs, func(cron *batchv1.CronJob) bool {
			return metav1.IsControlledBy(runs[0], cron) && IsHeldBackBacklog(cron, len(runs))
		})
		if isBacklog == backlog {
			message := fmt.Sprintf("Runs of CronJob %s do not start, because its Job template had suspend: true: %s", name, u.summarizeJobs(runs))
			found = append(found, Problem{RunsHeldBack, message, remedy.ClearHeldBackRuns.Text(runs[0].Namespace, runs[0].Name)})
		}
	}
	return found
}

// heldBackWarnings names the held-back Jobs of a lock, except for a template's runs that are among its problems.
func (u *Usage) heldBackWarnings() []Problem {
	found := u.heldBackRuns(false)
	jobs := slices.DeleteFunc(slices.Clone(u.HeldBack), workload.IsHeldBackRun)
	named := min(len(jobs), namedHeldBackJobs)
	for _, j := range jobs[:named] {
		message := fmt.Sprintf("%s does not request DistLock %s, because it is %s", u.ObjectName("Job", j), u.Key, HeldBackText(j))
		found = append(found, Problem{JobHeldBack, message, remedy.ResumeJob.Text(j.Namespace, j.Name)})
	}
	if rest := jobs[named:]; len(rest) > 0 {
		message := fmt.Sprintf("More Jobs of DistLock %s are held back: %s", u.Key, u.summarizeJobs(rest))
		found = append(found, Problem{JobHeldBack, message, remedy.DescribeJob.Text(rest[0].Namespace, rest[0].Name)})
	}
	return found
}

// HeldBackSummary names the first held-back Jobs of a lock, or returns "" if it has none.
func (u *Usage) HeldBackSummary() string {
	if len(u.HeldBack) == 0 {
		return ""
	}
	return u.summarizeJobs(u.HeldBack)
}

func (u *Usage) summarizeJobs(jobs []*batchv1.Job) string {
	names := make([]string, len(jobs))
	for i, j := range jobs {
		names[i] = u.ObjectName("Job", j)
	}
	return Summarize(names)
}
