package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Explanation says why a Job or CronJob is or is not running.
type Explanation struct {
	// Status is the answer in one sentence.
	Status string
	// Locks describes each lock for the Job, or for the CronJob's oldest unfinished run, or else its next one. It is empty
	// for a Job that has ended.
	Locks []LockExplanation
	// Runs are the existing runs of a CronJob, oldest first.
	Runs []*batchv1.Job
	// Problems includes the warnings.
	Problems []diagnosis.Problem
}

// LockExplanation is the situation of a Job at one of its locks.
type LockExplanation struct {
	Usage *diagnosis.Usage
	diagnosis.Place
	// Outlook is as in Report.
	Outlook map[string]string
}

// ExplainJob explains the state of a Job.
func (c Client) ExplainJob(ctx context.Context, job *batchv1.Job) (Explanation, error) {
	e := Explanation{Status: JobStatus(job)}
	if !NamesLock(job) || !workload.IsActive(job) {
		return e, nil
	}
	s, err := c.snapshotFor(ctx, job)
	if err != nil {
		return e, err
	}
	if !slices.ContainsFunc(s.Jobs, func(j *batchv1.Job) bool { return j.UID == job.UID }) {
		s.Jobs = append(s.Jobs, job)
	}
	c.explainLocks(ctx, &e, s.Usages(), job, job)
	return e, nil
}

// ExplainCronJob explains the state of a CronJob and its runs.
func (c Client) ExplainCronJob(ctx context.Context, cron *batchv1.CronJob) (e Explanation, err error) {
	s, err := c.snapshotFor(ctx, cron)
	if err != nil {
		return e, err
	}
	if !slices.ContainsFunc(s.CronJobs, func(other *batchv1.CronJob) bool { return other.UID == cron.UID }) {
		s.CronJobs = append(s.CronJobs, cron)
	}
	e.Runs = workload.RunsOf(cron, s.Runs)
	active := slices.DeleteFunc(slices.Clone(e.Runs), func(j *batchv1.Job) bool { return !workload.IsActive(j) })
	e.Status = cronJobStatus(cron, active)
	e.Problems, err = c.RunsNotCreated(ctx, cron.Namespace, []*batchv1.CronJob{cron})
	if err := c.tolerate("events", err); err != nil {
		return e, err
	}
	run := &batchv1.Job{ObjectMeta: *workload.RequestOfRuns(cron)}
	if len(active) > 0 && NamesLock(active[0]) {
		run = active[0]
	}
	usages := s.Usages()
	c.explainLocks(ctx, &e, usages, cron, run)
	for _, key := range workload.LocksNamedBy(cron) {
		u := usages[key].For(cron)
		skipped, err := c.SkippedRuns(ctx, u)
		if err != nil {
			return e, err
		}
		// The run may request other locks than the CronJob does by now.
		e.Problems = diagnosis.Distinct(slices.Concat(e.Problems, u.Problems(c.Clock.Now()), skipped.Problems, skipped.Warnings))
	}
	return e, nil
}

// snapshotFor reads the namespace of a workload and that of its lock.
func (c Client) snapshotFor(ctx context.Context, object metav1.Object) (*diagnosis.Snapshot, error) {
	locks := workload.LocksNamedBy(object)
	if len(locks) == 0 || locks[0].Namespace == object.GetNamespace() {
		return c.Snapshot(ctx, object.GetNamespace())
	}
	quiet := Client{Client: c.Client, Warn: func(string, ...any) {}} // the explanation says if the lock can't be read
	s, err := quiet.Snapshot(ctx, locks[0].Namespace)
	if err != nil {
		return nil, err
	}
	removeUsers(s, func(from, _ string) bool { return from == object.GetNamespace() }) // it may have some of them as guests
	return s, c.addNamespace(ctx, s, object.GetNamespace())
}

func (c Client) explainLocks(ctx context.Context, e *Explanation, usages diagnosis.Usages, object metav1.Object, job *batchv1.Job) {
	for _, key := range workload.LocksNamedBy(job) {
		u := usages[key]
		report := c.Diagnose(ctx, u.For(object))
		wait := u.PlaceOf(job)
		wait.Text = attribution.Localize(wait.Text, time.Now(), time.Now())
		e.Locks = append(e.Locks, LockExplanation{u, wait, report.Outlook})
		e.Problems = diagnosis.Distinct(slices.Concat(e.Problems, report.Problems, report.Warnings))
	}
}

// JobStatus says in one sentence what a Job is doing.
func JobStatus(job *batchv1.Job) string {
	locks := "DistLock " + workload.LockNamedBy(job)
	if protocol.IsMultiLock(workload.LockNamedBy(job)) {
		locks = "DistLocks " + workload.LockNamedBy(job)
	}
	switch decision := workload.Decision(job); {
	case decision != nil:
		return outcomeText(decision)
	case job.DeletionTimestamp != nil:
		return "Being deleted"
	case !NamesLock(job):
		return "Requests no lock, so DistLock does not delay it"
	case workload.IsUnguarded(job):
		return "Admitted without the gate, so it does not wait for " + locks
	case workload.IsWaiting(job):
		return waitText(request.FromJob(job), locks)
	}
	return "Started under " + locks
}

func waitText(r request.Request, locks string) string {
	text := fmt.Sprintf("Waiting for %s, queued %s ago", locks, Age(r.Since))
	if r.Timeout > 0 {
		text += ", timeout " + Relative(r.WaitStart().Add(r.Timeout))
	}
	return text
}

func outcomeText(c *batchv1.JobCondition) string {
	text := "Failed "
	if c.Type == batchv1.JobComplete || c.Type == batchv1.JobSuccessCriteriaMet {
		text = "Completed "
	}
	text += Age(c.LastTransitionTime.Time) + " ago"
	if c.Reason != "" {
		text += " (" + c.Reason + ")"
	}
	message := attribution.Localize(c.Message, c.LastTransitionTime.Time, time.Now())
	return strings.TrimSuffix(text+": "+message, ": ")
}

func cronJobStatus(cron *batchv1.CronJob, active []*batchv1.Job) string {
	var parts []string
	if !NamesLock(cron) {
		parts = append(parts, "Requests no lock, so DistLock does not delay its new runs")
	}
	if ptr.Deref(cron.Spec.Suspend, false) {
		parts = append(parts, "Suspended, so no run is scheduled")
	}
	if len(active) == 0 {
		return strings.Join(append(parts, "No run is waiting or running"), ". ")
	}
	parts = append(parts, "Job/"+active[0].Name+": "+JobStatus(active[0]))
	if len(active) > 1 {
		parts = append(parts, fmt.Sprintf("Later unfinished runs: %d", len(active)-1))
	}
	if cron.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent && len(cron.Status.Active) > 0 {
		parts = append(parts, "With concurrencyPolicy Forbid, no other run is created until it ends")
	}
	return strings.Join(parts, ". ")
}
