package main

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/diagnosis"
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
		Long: `Show a lock's past waits and holds in grant order. Given a Job or CronJob, explain why it
waited. NAME is a lock, job/NAME or cronjob/NAME. For a deleted Job, name the lock and the Job.

The timeline combines the controller's history with existing Jobs, claims and events. Unrecorded
periods are marked.`,
		Example: cli.Examples(`
			# Explain why invoices started late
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
	if workloadArgument.MatchString(names[0]) {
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
			return cli.ExitWith(cli.ExitFailed, "JOB: no wait or hold of %q on DistLock %q is recorded in the last %s: omit JOB to see all, or increase --since", names[1], l.Name, o.since)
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
	workload, err := readWorkload(ctx, c, names[0])
	if err != nil {
		return err
	}
	locks := diagnosis.LocksNamedBy(workload)
	switch {
	case len(locks) == 0:
		return cli.ExitWith(cli.ExitFailed, "%s has no timeline, because it requests no lock", names[0])
	case len(locks) > 1 && o.output != "text":
		return cli.UsageError("-o: %s shows one lock, but %s requests %d. Name one: %s",
			o.output, names[0], len(locks), c.Suggest("timeline", locks[0].Name, names[0], "-o", o.output))
	}
	return cli.ForEach(c.Plugin, locks, func(key types.NamespacedName) error {
		l := &v1alpha1.DistLock{}
		err := c.Get(ctx, key, l)
		if apierrors.IsNotFound(err) {
			return cli.ExitWith(cli.ExitNoLock, "DistLock %s does not exist. For details: %s", key, c.Suggest("describe", names[0]))
		}
		if err != nil {
			return err
		}
		return o.explainWait(ctx, c, l, workload)
	})
}

func (o *timelineOptions) explainWait(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock, workload client.Object) error {
	t, err := o.read(ctx, c, l)
	if err != nil {
		return err
	}
	name := diagnosis.Usages{}.Of(l).ObjectName("Job", workload) // a CronJob matches its Jobs
	part, found := t.Explain(name)
	if !found {
		return cli.ExitWith(cli.ExitFailed, "no wait or hold of %q on DistLock %q is recorded in the last %s: increase --since", workload.GetName(), l.Name, o.since)
	}
	if o.output != "text" {
		return o.renderer(part)(c.Out)
	}
	p := &page{}
	p.field("Lock", strings.TrimPrefix(l.Namespace+"/"+l.Name, c.Namespace+"/"))
	p.field("Period", part.Period())
	p.field("Answer", strings.TrimSpace(part.Answer+" "+part.Incomplete))
	header, entries := part.Table()
	rows := make([]row, 0, len(entries))
	for _, cells := range entries {
		rows = append(rows, row{cells: cells})
	}
	p.table("Timeline", "", header, rows)
	_, err = p.WriteTo(c.Out)
	return err
}
