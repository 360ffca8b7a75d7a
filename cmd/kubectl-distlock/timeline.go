package main

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

type timelineOptions struct {
	since  time.Duration
	output string
}

func timelineCommand(p *cli.Plugin) *cobra.Command {
	o := &timelineOptions{}
	cmd := &cobra.Command{
		Use:        "timeline NAME [JOB]",
		SuggestFor: []string{"history", "log", "why"},
		Short:      "Show a lock's past waits and holds",
		Long: `Show a lock's past waits and holds in grant order. Given a Job, explain why it waited. Given a
CronJob, also say what became of its scheduled runs. NAME is a lock, job/NAME or cronjob/NAME.
For a deleted Job, name the lock and the Job.

The timeline combines the controller's history with existing Jobs, claims and events. Unrecorded
periods are marked.`,
		Example: cli.Examples(`
			# Explain why invoices did not run, or started late
			kubectl distlock timeline cronjob/invoices --since 12h
			# Show all holds in the last 12 hours
			kubectl distlock timeline ledger --since 12h
			# Export a chart
			kubectl distlock timeline ledger --since 12h -o svg > ledger.svg
			# Print JSON
			kubectl distlock timeline ledger -o json`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(1),
		RunE:              p.RunE(o.run),
	}
	cli.DurationFlag(cmd, &o.since, "since", 24*time.Hour, "How far to look back, such as 90m or 12h.")
	cli.Restrict(cmd, "since", "must be a duration, such as 90m or 12h", func() bool { return o.since > 0 })
	cmd.Flags().StringVarP(&o.output, "output", "o", "text", "Output format: text, json or svg.")
	cli.Restrict(cmd, "output", "must be text, json or svg", func() bool { return o.renderer(timeline.Timeline{}) != nil })
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"text", "json", "svg"}, cli.NoFiles))
	return cmd
}

// renderer returns the renderer for the requested format, or nil.
func (o *timelineOptions) renderer(t timeline.Timeline) func(io.Writer) error {
	return map[string]func(io.Writer) error{"text": t.Text, "json": t.JSON, "svg": t.SVG}[o.output]
}

func (o *timelineOptions) run(ctx context.Context, c *cli.Cluster, names []string) error {
	if inspect.WorkloadArgument.MatchString(names[0]) {
		return o.explainWorkload(ctx, c, names)
	}
	l, err := c.Lock(ctx, names[0])
	if err != nil {
		pointToWorkload(ctx, c, "timeline", names[:1], err)
		return err
	}
	t, err := o.read(ctx, c, l)
	if err != nil {
		return err
	}
	if len(names) > 1 {
		part, found := t.Explain(names[1])
		if !found {
			return cli.ExitWith(cli.ExitFailed, "JOB: no wait or hold of %s on DistLock %q is recorded in the last %s: omit JOB to see all, or increase --since",
				printable.Quote(names[1]), l.Name, o.since)
		}
		t = part
	}
	if o.output == "text" {
		return t.TextWithin(c.Out, supervisor.Columns(c.Stdout))
	}
	return o.renderer(t)(c.Out)
}

func (o *timelineOptions) read(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock) (timeline.Timeline, error) {
	u, err := c.Inspector().Usage(ctx, l)
	if err != nil {
		return timeline.Timeline{}, err
	}
	t, _, err := c.Inspector().Timeline(ctx, u, o.since)
	return t, err
}

// explainWorkload explains the wait of a Job or CronJob at each of its locks.
func (o *timelineOptions) explainWorkload(ctx context.Context, c *cli.Cluster, names []string) error {
	if len(names) > 1 {
		return cli.UsageError("JOB: %q cannot follow %s: omit it, or name a lock first", names[1], names[0])
	}
	object, err := readWorkload(ctx, c, names[0])
	if err != nil {
		return err
	}
	locks := workload.LocksNamedBy(object)
	job, isJob := object.(*batchv1.Job)
	switch {
	case len(locks) == 0:
		return cli.ExitWith(cli.ExitFailed, "%s has no timeline, because it requests no lock", names[0])
	case isJob && workload.IsHeldBack(job) && o.output == "text":
		p := &page{}
		p.field("Answer", inspect.JobStatus(job))
		_, err := p.WriteTo(c.Out)
		return err
	case len(locks) > 1 && o.output != "text":
		return cli.UsageError("-o: %s shows one lock, but %s requests %d. Name one: %s",
			o.output, names[0], len(locks), c.Suggest("timeline", locks[0].Name, names[0], "-o", o.output))
	}
	return cli.ForEach(c.Plugin, locks, func(key types.NamespacedName) error {
		l := &v1alpha1.DistLock{}
		err := c.Get(ctx, key, l)
		if apierrors.IsNotFound(err) {
			l, err = deletedKey(ctx, c, key, object), nil
		}
		if err != nil {
			return err
		}
		if l == nil {
			return cli.ExitWith(cli.ExitNoLock, "DistLock %s does not exist. For details: %s", key, c.Suggest("describe", names[0]))
		}
		return o.explainAtLock(ctx, c, l, object)
	})
}

// deletedUID marks the result of deletedKey. It matches no history or event.
const deletedUID = "deleted"

// deletedKey returns a stand-in for a per-key lock that a workload may have used, and that no longer exists. It returns
// nil for any other missing lock.
func deletedKey(ctx context.Context, c *cli.Cluster, key types.NamespacedName, object client.Object) *v1alpha1.DistLock {
	job, isJob := object.(*batchv1.Job)
	ancestors := c.Inspector().Ancestors(ctx, key)
	awaitsLock := isJob && workload.IsActive(job)
	if awaitsLock || len(ancestors) == 0 {
		return nil
	}
	l := protocol.LockForKey(ancestors[0], key.Name)
	if l != nil {
		l.UID = deletedUID
	}
	return l
}

// keyWasDeleted explains the missing history of a per-key lock.
const keyWasDeleted = "DistLock deletes an idle per-key lock together with its history, by default after an hour. For the time until then, only the existing Jobs are known."

func (o *timelineOptions) explainAtLock(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock, object client.Object) error {
	created := l.CreationTimestamp.Time
	isNewer := created.Sub(object.GetCreationTimestamp().Time) > diagnosis.ResponseTime
	mayBeRecreated := protocol.ParentRef(l) != nil && isNewer && time.Since(created) < o.since
	mayHaveBeenDeleted := l.UID == deletedUID || mayBeRecreated
	if mayHaveBeenDeleted {
		l.CreationTimestamp = object.GetCreationTimestamp() // a timeline begins no earlier
	}
	t, err := o.read(ctx, c, l)
	if err != nil {
		return err
	}
	if mayHaveBeenDeleted {
		t.Incomplete = strings.TrimSpace(t.Incomplete + " " + keyWasDeleted)
	}
	name := diagnosis.Usages{}.Of(l).ObjectName("Job", object)
	part, found := t.Explain(name)
	_, isCronJob := object.(*batchv1.CronJob)
	if isCronJob {
		part, found = t.ExplainCronJob(strings.TrimPrefix(name, "Job/")), true
	}
	if !found {
		return cli.ExitWith(cli.ExitFailed, "no wait or hold of %q on DistLock %q is recorded in the last %s: increase --since", object.GetName(), l.Name, o.since)
	}
	if o.output != "text" {
		return o.renderer(part)(c.Out)
	}
	p, lock := &page{}, strings.TrimPrefix(l.Namespace+"/"+l.Name, c.Namespace+"/")
	if isCronJob {
		writeRuns(p, lock, part)
	} else {
		p.field("Lock", lock)
		p.field("Period", part.Period())
		writeWait(p, "Answer", strings.TrimSpace(part.Answer+" "+part.Incomplete), part)
	}
	_, err = p.WriteTo(c.Out)
	return err
}

// writeRuns writes the result of ExplainCronJob.
func writeRuns(p *page, lock string, t timeline.Timeline) {
	summary, wait, hasWaited := strings.Cut(t.Answer, "\n")
	p.wrap("", "", "", summary)
	p.WriteString("\n")
	p.field("Lock", lock)
	header, runs, causes := t.RunsTable(time.Now())
	rows := make([]row, 0, len(runs))
	for i, cells := range runs {
		rows = append(rows, row{cells, causes[i]})
	}
	p.table("Runs", "", header, rows)
	if hasWaited {
		writeWait(p, "Longest Wait", wait, t)
	}
	if t.Incomplete != "" {
		p.field("Note", t.Incomplete)
	}
}

// writeWait writes the explanation of a wait, and the holds during that wait.
func writeWait(p *page, label, explanation string, t timeline.Timeline) {
	p.field(label, explanation)
	header, entries := t.Table()
	rows := make([]row, 0, len(entries))
	for _, cells := range entries {
		rows = append(rows, row{cells: cells})
	}
	p.table("Timeline", "", header, rows)
}
