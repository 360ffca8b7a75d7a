package admin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/evidence"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	// maxReruns is the most Jobs that one command creates. It is also the most records that a lock can keep.
	maxReruns = 100
	// maxTimes is the most scheduled times of one CronJob that one command judges. It allows a month of every minute.
	maxTimes = 50_000
)

// period includes its ends.
type period struct{ since, until time.Time }

// stretch is a series of consecutive times of one CronJob that are not done, and have the same finding.
type stretch struct {
	evidence.Finding
	cronJob *batchv1.CronJob
	times   []time.Time
}

// rerunPeriod reruns the missing times of a period. It creates no Job unless it can judge every CronJob, and create every rerun.
func (r *rerunner) rerunPeriod(ctx context.Context, args []string) error {
	c := r.cluster
	cronJobs, err := r.selectCronJobs(ctx, args)
	if err != nil {
		return err
	}
	p, err := r.periodAt(c.Clock.Now())
	if err != nil {
		return err
	}
	if err := r.sources.prepare(ctx, cronJobs); err != nil {
		return err
	}
	var open []stretch
	err = cli.ForEach(c.Plugin, cronJobs, func(cronJob *batchv1.CronJob) error {
		found, err := r.judgePeriod(ctx, cronJob, p)
		open = append(open, found...)
		return err
	})
	if err != nil {
		return err
	}
	if err := r.printStretches(open); err != nil {
		return err
	}
	if err := r.rerunStretches(ctx, open); err != nil {
		return err
	}
	if !r.force && slices.ContainsFunc(open, func(s stretch) bool { return s.State == evidence.Unknown }) {
		return cli.ExitWith(cli.ExitFailed, "the Unknown times were left out, because their work may have succeeded. If you know that it has not, name their CronJob and add --force")
	}
	return nil
}

// selectCronJobs returns the CronJobs that the arguments or the selector name, by name.
func (r *rerunner) selectCronJobs(ctx context.Context, args []string) ([]*batchv1.CronJob, error) {
	selector, err := labels.Parse(r.selector)
	switch {
	case err != nil:
		return nil, cli.UsageError("--selector: %q must be a label selector such as team=billing: %w", r.selector, err)
	case (len(args) == 0) == selector.Empty():
		return nil, cli.UsageError("--since: needs either cronjob/NAME, or a selector such as -l team=billing")
	case r.force && len(args) != 1:
		return nil, cli.UsageError("--force: can repeat work, so it takes only one CronJob: name it as cronjob/NAME")
	case len(args) > 0:
		return r.readCronJobs(ctx, args)
	}
	c := r.cluster
	found, err := inspect.List[*batchv1.CronJob](ctx, c, &batchv1.CronJobList{}, nil, c.NamespaceOption(false), client.MatchingLabelsSelector{Selector: selector})
	if err == nil && len(found) == 0 {
		return nil, cli.ExitWith(cli.ExitFailed, "--selector: no CronJob in namespace %q matches %q: correct it, or select another namespace with -n", c.Namespace, r.selector)
	}
	return found, err
}

func (r *rerunner) readCronJobs(ctx context.Context, args []string) ([]*batchv1.CronJob, error) {
	byName := map[string]*batchv1.CronJob{}
	for _, argument := range args {
		if parts := inspect.WorkloadArgument.FindStringSubmatch(argument); len(parts) < 2 || parts[1] == "" {
			return nil, cli.UsageError("NAME: %q must be cronjob/NAME with --since", argument)
		}
		object, err := r.cluster.Workload(ctx, argument)
		if err != nil {
			return nil, err
		}
		byName[object.GetName()] = object.(*batchv1.CronJob)
	}
	found := slices.SortedFunc(maps.Values(byName), func(a, b *batchv1.CronJob) int { return cmp.Compare(a.Name, b.Name) })
	if len(found) > 1 { // the zone applies to those that have none
		return found, nil
	}
	return found, r.checkZoneAgrees(found[0])
}

// periodAt returns the period of the flags, which have checked their values. It ends no later than now.
func (r *rerunner) periodAt(now time.Time) (period, error) {
	since, _ := parseMoment(r.since, now)
	until, hasEnd := parseMoment(r.until, now)
	if !hasEnd || until.After(now) {
		until = now
	}
	if since.After(until) {
		return period{}, cli.UsageError("--since: %q is after the end of the period, %s: give an earlier time", r.since, inUTC(until))
	}
	return period{since: since, until: until}, nil
}

// judgePeriod returns the times of a CronJob in a period that are not done.
func (r *rerunner) judgePeriod(ctx context.Context, cronJob *batchv1.CronJob, p period) (open []stretch, err error) {
	if !inspect.NamesLock(cronJob) {
		return nil, cli.ExitWith(cli.ExitFailed, "CronJob %q requests no lock, so its reruns would overlap, and would not get their times: give it a lock, or leave it out", cronJob.Name)
	}
	since := inUTC(p.since)
	if created := cronJob.CreationTimestamp.Time; !p.since.After(created) {
		since = "its creation at " + inUTC(created)
		p.since = created.Add(time.Second)
	}
	schedule, times, err := r.timesOf(cronJob, p)
	if err != nil {
		return nil, err
	}
	runs, err := r.sources.collect(ctx, cronJob)
	if err != nil {
		return nil, err
	}
	if off := runs.LastOff(schedule, p.since, p.until); !off.IsZero() {
		return nil, r.explainOtherSchedule(cronJob, off, p)
	}
	done := 0
	var previous evidence.Finding
	for _, at := range times {
		found := runs.JudgeInPeriod(at, schedule)
		switch {
		case found.State == evidence.Done:
			done++
		case found == previous:
			open[len(open)-1].times = append(open[len(open)-1].times, at)
		default:
			open = append(open, stretch{Finding: found, cronJob: cronJob, times: []time.Time{at}})
		}
		previous = found
	}
	r.cluster.Infof("CronJob %q has done %d of %d scheduled times since %s", cronJob.Name, done, len(times), since)
	return open, nil
}

// timesOf returns a CronJob's schedule, and its times in a period.
func (r *rerunner) timesOf(cronJob *batchv1.CronJob, p period) (schedule *cron.SpecSchedule, times []time.Time, err error) {
	if presumed := evidence.FixedSchedule(cronJob, r.timeZone); presumed != nil { // first, because checking the zone takes longer
		for at := range evidence.TimesOn(presumed, p.since, p.until) {
			if len(times) == maxTimes {
				return nil, nil, cli.UsageError("--since: CronJob %q has more than %d scheduled times in the period: shorten it", cronJob.Name, maxTimes)
			}
			times = append(times, at)
		}
	}
	schedule, err = r.scheduleOf(cronJob, p.since, p.until)
	return schedule, times, err
}

func (r *rerunner) explainOtherSchedule(cronJob *batchv1.CronJob, off time.Time, p period) error {
	const message = "CronJob %q had another schedule or time zone at its run for %s, so the period cannot include that run. Name earlier times with --scheduled"
	since := off.Add(time.Second)
	if since.After(p.until) {
		return cli.ExitWith(cli.ExitFailed, message, cronJob.Name, inUTC(off))
	}
	args := []string{"--since=" + inUTC(since)}
	if r.until != "" {
		args = append(args, "--until="+inUTC(p.until))
	}
	return cli.ExitWith(cli.ExitFailed, message+". For the later times: %s", cronJob.Name, inUTC(off), r.suggestRerun(cronJob, args...))
}

// printStretches prints the table. It goes to standard error if the output is objects.
func (r *rerunner) printStretches(open []stretch) error {
	if len(open) == 0 {
		return nil
	}
	rows := [][]string{{"CRONJOB", "FIRST", "LAST", "TIMES", "STATE", "REASON"}}
	for _, s := range open {
		rows = append(rows, []string{s.cronJob.Name, inUTC(s.times[0]), inUTC(s.times[len(s.times)-1]), fmt.Sprint(len(s.times)), string(s.State), s.Why})
	}
	var out io.Writer = r.cluster.Messages
	if !r.printsObjects() {
		out = r.cluster.Out
	}
	for _, line := range columns.Align(rows) {
		if _, err := fmt.Fprintln(out, line); err != nil {
			return err
		}
	}
	return nil
}

// plannedRerun is a Job to create for a scheduled time.
type plannedRerun struct {
	job *batchv1.Job
	at  time.Time
}

// rerunStretches creates the reruns of the times that need one, or none if there are too many.
func (r *rerunner) rerunStretches(ctx context.Context, open []stretch) error {
	wanted := slices.DeleteFunc(slices.Clone(open), func(s stretch) bool {
		return s.State == evidence.InProgress || (s.State == evidence.Unknown && !r.force)
	})
	count := 0
	for _, s := range wanted {
		count += len(s.times)
	}
	if count > maxReruns {
		return cli.ExitWith(cli.ExitFailed, "no Job was created, because %d reruns exceed the limit of %d: shorten the period with --until, or select fewer CronJobs", count, maxReruns)
	}
	var cronJobs []*batchv1.CronJob
	var jobs []*batchv1.Job
	var plan []plannedRerun
	for _, s := range wanted {
		cronJobs = append(cronJobs, s.cronJob)
		for _, at := range s.times {
			job := workload.NewRerun(s.cronJob, at)
			jobs = append(jobs, job)
			plan = append(plan, plannedRerun{job: job, at: at})
		}
	}
	if err := r.checkLocks(ctx, slices.Compact(cronJobs), jobs); err != nil {
		return err
	}
	for _, s := range open {
		if err := r.printExisting(s.Job); err != nil { // only a time in progress has one
			return err
		}
	}
	return r.createInOrder(ctx, plan)
}

// createInOrder creates reruns from the earliest time. Those for different times on one lock are a second apart, because creation
// times have whole seconds, and a restart of the controller can reorder the Jobs of one second.
func (r *rerunner) createInOrder(ctx context.Context, plan []plannedRerun) error {
	slices.SortStableFunc(plan, func(a, b plannedRerun) int { return a.at.Compare(b.at) })
	type creation struct{ scheduled, finished time.Time }
	last := map[types.NamespacedName]creation{}
	for i, rerun := range plan {
		lock := workload.LocksNamedBy(rerun.job)[0]
		if before := last[lock]; !r.cluster.IsDryRun() && before.scheduled.Before(rerun.at) {
			select {
			case <-time.After(time.Until(before.finished.Add(time.Second))):
			case <-ctx.Done(): // the creation fails
			}
		}
		if err := r.create(ctx, rerun.job); err != nil {
			return fmt.Errorf("stopped at the rerun of %s, after %d of %d: %w", inUTC(rerun.at), i, len(plan), err)
		}
		last[lock] = creation{scheduled: rerun.at, finished: time.Now()}
	}
	return nil
}
