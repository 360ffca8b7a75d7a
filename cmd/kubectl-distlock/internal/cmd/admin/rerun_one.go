package admin

import (
	"context"
	"errors"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/evidence"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// judgedTime is a scheduled time of a CronJob, with what is known about its work.
type judgedTime struct {
	evidence.Finding
	runs *evidence.Runs
	at   time.Time
}

// rerunOne reruns the time of a Job, or the time in --scheduled.
func (r *rerunner) rerunOne(ctx context.Context, argument string) error {
	parts := inspect.WorkloadArgument.FindStringSubmatch(argument)
	if parts == nil {
		return cli.UsageError("NAME: %q must be job/NAME or cronjob/NAME", argument)
	}
	isJob := parts[1] == ""
	switch {
	case isJob && (r.scheduled != "" || r.timeZone != ""):
		return cli.UsageError("--scheduled and --time-zone: cannot be combined with a Job, which has its own time: remove them, or name the CronJob")
	case !isJob && r.scheduled == "":
		return cli.UsageError("--scheduled: is required for a CronJob, unless you give a period, as in --since=3d")
	}
	object, err := r.cluster.Workload(ctx, argument)
	switch {
	case err != nil && isJob:
		return r.explainMissingRun(ctx, parts[2], err)
	case err != nil:
		return err
	case isJob:
		return r.rerunJob(ctx, object.(*batchv1.Job))
	}
	at, _ := time.Parse(time.RFC3339, r.scheduled) // the flag has checked it
	judged, err := r.judgeScheduled(ctx, object.(*batchv1.CronJob), at)
	if err != nil {
		return err
	}
	return r.rerunTime(ctx, judged)
}

// rerunJob reruns the time of a finished Job. Unlike a time, a Job whose success has no record can be repeated with --force.
func (r *rerunner) rerunJob(ctx context.Context, job *batchv1.Job) error {
	c := r.cluster
	owner := request.CronJobOf(job)
	at := request.WorkTime(job)
	switch {
	case at.IsZero():
		return cli.ExitWith(cli.ExitFailed, "Job %q has no scheduled time: name a scheduled run, or its CronJob with --scheduled", job.Name)
	case r.waitsWithoutPause(job):
		return r.explainWaitWithoutPause(job)
	case workload.FinalCondition(job) == nil:
		return cli.ExitWith(cli.ExitFailed, "Job %q has not finished: wait until it has failed. To see its state: %s", job.Name, c.Suggest("describe", "job/"+job.Name))
	case owner == nil:
		return cli.ExitWith(cli.ExitFailed, "Job %q belongs to no CronJob: name the CronJob instead, with --scheduled=%s", job.Name, inUTC(at))
	}
	object, err := c.Workload(ctx, "cronjob/"+owner.Name)
	if err != nil {
		return err
	}
	cronJob := object.(*batchv1.CronJob)
	runs, err := r.sources.readOne(ctx, cronJob, job)
	if err != nil {
		return err
	}
	found := runs.Judge(at, evidence.ScheduleThrough(cronJob, "", at))
	if found.State == evidence.Done && found.Record == "" && workload.HasCondition(job, batchv1.JobComplete) {
		found = evidence.Finding{State: evidence.Unknown, Why: found.Why + ", but the lock has no record of it"}
	}
	return r.rerunTime(ctx, judgedTime{Finding: found, runs: runs, at: at})
}

// explainMissingRun replaces the error for a deleted Job if its name shows its CronJob and its time. It suggests only a command
// that accepts that time.
func (r *rerunner) explainMissingRun(ctx context.Context, name string, cause error) error {
	c := r.cluster
	cronJob := &batchv1.CronJob{}
	cronJobName, at := diagnosis.RunNamed("Job/" + name)
	if cronJobName == "" || !apierrors.IsNotFound(c.Get(ctx, c.Key(name), &batchv1.Job{})) || c.Get(ctx, c.Key(cronJobName), cronJob) != nil {
		return cause
	}
	const missing = "Job %q does not exist in namespace %q. "
	judged, err := r.judgeScheduled(ctx, cronJob, at)
	if _, isRejected := errors.AsType[cli.ExitError](err); isRejected {
		return cli.ExitWith(cli.ExitFailed, missing+"Its name has the time %s, but naming CronJob %q with that time fails too: %v", name, c.Namespace, inUTC(at), cronJobName, err)
	}
	if err != nil {
		return err
	}
	args := []string{"--scheduled=" + inUTC(at)}
	if judged.needsForce() && !r.force {
		return cli.ExitWith(cli.ExitFailed, missing+"The work of the time in its name may have succeeded: %s. To rerun it anyway: %s",
			name, c.Namespace, judged.Why, r.suggestRerun(cronJob, append(args, "--force")...))
	}
	return cli.ExitWith(cli.ExitFailed, missing+"To rerun the time in its name: %s", name, c.Namespace, r.suggestRerun(cronJob, args...))
}

// suggestRerun returns a rerun command for one CronJob with other times, and the remaining flags of this one that apply to it.
func (r *rerunner) suggestRerun(cronJob *batchv1.CronJob, args ...string) string {
	command := append([]string{"rerun", "cronjob/" + cronJob.Name}, args...)
	if r.timeZone != "" && cronJob.Spec.TimeZone == nil {
		command = append(command, "--time-zone="+r.timeZone)
	}
	if r.duringPause != "" {
		command = append(command, "--during-pause="+r.duringPause)
	}
	if r.force {
		command = append(command, "--force")
	}
	if r.cluster.IsDryRun() {
		command = append(command, "--dry-run="+r.cluster.DryRun)
	}
	return r.cluster.Suggest(command...)
}

func (t judgedTime) isRunOnce() bool { return evidence.OnceNameOf(t.runs.CronJob) != "" }

// needsForce applies to a time that the user has named. Without a run-once name, that is a request to repeat its work.
func (t judgedTime) needsForce() bool { return t.State == evidence.Unknown && t.isRunOnce() }

func (t judgedTime) hasHub() bool { return t.runs.Lock != nil && t.runs.Lock.Spec.Hub != nil }

// rerunTime creates the rerun of a time that the user has named, unless its state forbids that.
func (r *rerunner) rerunTime(ctx context.Context, t judgedTime) error {
	c, cronJob := r.cluster, t.runs.CronJob
	switch {
	case r.duringPause != "" && t.hasHub(): // see protocol.ErrPausedAtHub
		return cli.UsageError("--during-pause: DistLock %q has a hub, so no Job of this cluster can pass the pause %q: remove the flag", t.runs.Lock.Name, r.duringPause)
	case t.State == evidence.InProgress && r.waitsWithoutPause(t.Job):
		return r.explainWaitWithoutPause(t.Job)
	case t.State == evidence.InProgress:
		c.Infof("the work of %s is in progress, so no Job was created: %s", inUTC(t.at), t.Why)
		if workload.IsWaiting(t.Job) {
			r.warnOfPauses(ctx, []*batchv1.Job{t.Job})
		}
		return r.printExisting(t.Job)
	case t.Record != "":
		lock := t.runs.Lock
		c.Infof("DistLock %q records that %s has succeeded, so no Job was created. %s",
			lock.Name, t.Record, c.Qualify(remedy.ForgetAndRerun.Text(lock.Namespace, lock.Name, t.Record)))
		return r.printExisting(t.Job)
	case t.State == evidence.Done && t.isRunOnce():
		c.Infof("the work of %s is done, so no Job was created: %s", inUTC(t.at), t.Why)
		return r.printExisting(t.Job)
	case t.needsForce() && !r.force:
		return cli.ExitWith(cli.ExitFailed, "a rerun of %s could repeat its work: %s. To create it anyway, add --force", inUTC(t.at), t.Why)
	}
	job := workload.NewRerun(cronJob, t.at)
	if r.duringPause != "" {
		workload.SetDuringPause(job, r.duringPause)
	}
	if err := r.checkLocks(ctx, []*batchv1.CronJob{cronJob}, []*batchv1.Job{job}); err != nil {
		return err
	}
	if !inspect.NamesLock(cronJob) {
		c.Infof("CronJob %q requests no lock, so unless a policy adds one, the rerun gets no %s", cronJob.Name, v1alpha1.ScheduledTimeEnv)
	}
	if !t.isRunOnce() {
		c.Infof("CronJob %q has no %s, so a second rerun repeats the work", cronJob.Name, v1alpha1.OnceAnnotation)
	}
	return r.create(ctx, job)
}

// waitsWithoutPause reports whether a Job is waiting, and does not name the pause in --during-pause.
func (r *rerunner) waitsWithoutPause(job *batchv1.Job) bool {
	return r.duringPause != "" && workload.IsWaiting(job) && request.FromJob(job).DuringPause != r.duringPause
}

func (r *rerunner) explainWaitWithoutPause(job *batchv1.Job) error {
	return cli.ExitWith(cli.ExitFailed, "Job %q is waiting to do the work of that time, and lacks %s: %s. Delete it, and then rerun its CronJob with --scheduled=%s. To delete it: %s",
		job.Name, v1alpha1.DuringPauseAnnotation, r.duringPause, inUTC(request.WorkTime(job)), r.cluster.SuggestKubectl("delete", "job", job.Name))
}
