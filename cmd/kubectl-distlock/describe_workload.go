package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// workloadArgument matches a Job or CronJob in kubectl's notation. The first group is empty for a Job.
var workloadArgument = regexp.MustCompile(`^(?i:jobs?|(cronjobs?|cj))(?i:(?:\.v1)?\.batch)?/(.*)$`)

// readWorkload reads the Job or CronJob that an argument names. The argument must match workloadArgument.
func readWorkload(ctx context.Context, c *cli.Cluster, argument string) (client.Object, error) {
	parts := workloadArgument.FindStringSubmatch(argument)
	kind, name, object := "Job", parts[2], client.Object(&batchv1.Job{})
	if parts[1] != "" {
		kind, object = "CronJob", &batchv1.CronJob{}
	}
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return nil, cli.UsageError("NAME: %q is not the name of a %s; use -n to select a namespace", argument, kind)
	}
	err := c.Get(ctx, c.Key(name), object)
	if apierrors.IsNotFound(err) {
		return nil, cli.ExitWith(cli.ExitFailed, "%s %q does not exist in namespace %q. If it was deleted, the history of its lock may have it: %s",
			kind, name, c.Namespace, c.Suggest("timeline", "LOCK", name))
	}
	return object, err
}

// pointToWorkload follows the failure to read some locks with a hint on Jobs and CronJobs: their notation after an invalid
// name, or the right command if one has the name of a missing lock.
func pointToWorkload(ctx context.Context, c *cli.Cluster, subcommand string, names []string, failed error) {
	if cli.ExitCode(failed) == cli.ExitUsage {
		c.Infof("%s also accepts job/NAME and cronjob/NAME", subcommand)
	}
	if cli.ExitCode(failed) != cli.ExitNoLock {
		return
	}
	for _, name := range names {
		for _, kind := range []string{"cronjob/", "job/"} {
			if _, err := readWorkload(ctx, c, kind+name); err == nil {
				c.Infof("for the workload of that name, run: %s", c.Suggest(subcommand, kind+name))
			}
		}
	}
}

// Limits of a workload's description.
const (
	shownRuns    = 10
	shownHolders = 5
)

// describeWorkload answers why a Job or CronJob is not running.
func describeWorkload(ctx context.Context, c *cli.Cluster, argument string) error {
	object, err := readWorkload(ctx, c, argument)
	if err != nil {
		return err
	}
	p := &page{}
	var e inspect.Explanation
	switch w := object.(type) {
	case *batchv1.Job:
		p.field("Job", w.Name)
		e, err = c.Inspector().ExplainJob(ctx, w)
	case *batchv1.CronJob:
		p.field("CronJob", w.Name)
		p.field("Schedule", w.Spec.Schedule)
		e, err = c.Inspector().ExplainCronJob(ctx, w)
	}
	if err != nil {
		return err
	}
	p.field("Namespace", c.Namespace)
	cron, isCronJob := object.(*batchv1.CronJob)
	if isCronJob {
		p.field("Last Success", lastSuccess(cron))
	}
	p.field("Status", e.Status)
	for _, l := range e.Locks {
		describeWait(p, c, l)
	}
	describeProblems(p, c, e.Problems)
	if isCronJob {
		describeRuns(ctx, p, c, e.Runs)
	}
	_, err = p.WriteTo(c.Out)
	return err
}

// lastSuccess says when a scheduled or manual run of a CronJob last completed.
func lastSuccess(cron *batchv1.CronJob) string {
	at := cron.Status.LastSuccessfulTime
	if at == nil {
		return cli.None
	}
	return inspect.Age(at.Time) + " ago, at " + attribution.Clock(at.Time, time.Now())
}

func describeWait(p *page, c *cli.Cluster, l inspect.LockExplanation) {
	u := l.Usage
	name := strings.TrimPrefix(u.Key.String(), c.Namespace+"/")
	if l.Cause == diagnosis.CauseHubRejected { // a warning has the hub's response
		l.Text = "its hub rejects the request"
	}
	p.field("Lock", name+": "+l.Text)
	if l.Position > 0 {
		p.field("  Position", fmt.Sprintf("%d of %d", l.Position, l.Waiters))
	}
	if u.Lock == nil {
		return
	}
	holds := u.Lock.Status.Holders
	for _, h := range holds[:min(len(holds), shownHolders)] {
		holder := fmt.Sprintf("%s, acquired %s ago", inspect.Identify(u, h), inspect.Age(h.AcquireTime.Time))
		p.field("  Held By", strings.TrimSuffix(holder+": "+l.Outlook[h.Owner], ": "))
	}
	if more := len(holds) - shownHolders; more > 0 {
		p.field("  Held By", fmt.Sprintf("%d more", more))
	}
	if limit := u.Lock.Spec.MaxHoldSeconds; limit != nil {
		p.field("  Max Hold", fmt.Sprintf("%ds, after which a hold is revoked", *limit))
	}
	if l.Cause == diagnosis.CausePaused {
		p.advice(c.Qualify(remedy.Resume.Text(u.Key.Namespace, u.Key.Name)))
	}
}

// describeRuns lists a CronJob's latest runs.
func describeRuns(ctx context.Context, p *page, c *cli.Cluster, runs []*batchv1.Job) {
	latest := runs[max(len(runs)-shownRuns, 0):]
	rows := make([]row, 0, len(latest))
	for _, j := range latest {
		state := "Running"
		switch outcome := workload.Decision(j); {
		case outcome != nil && (outcome.Type == batchv1.JobFailed || outcome.Type == batchv1.JobFailureTarget):
			state = "Failed: " + outcome.Reason
		case outcome != nil:
			state = "Complete: " + outcome.Reason
		case j.DeletionTimestamp != nil:
			state = "Terminating"
		case workload.IsWaiting(j):
			state = "Waiting"
		case c.Inspector().IsPending(ctx, j):
			state = "Pending"
		}
		rows = append(rows, row{cells: []string{"Job/" + j.Name, inspect.Age(j.CreationTimestamp.Time), strings.TrimSuffix(state, ": ")}})
	}
	summary := ""
	if len(latest) < len(runs) {
		summary = fmt.Sprintf("the latest %d of %d", len(latest), len(runs))
	}
	p.table("Runs", summary, []string{"Name", "Age", "State"}, rows)
}
