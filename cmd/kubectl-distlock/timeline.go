package main

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/timeline"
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
		Long: `Show a lock's past waits and holds in grant order. Given a Job or CronJob name, explain why it
waited.

The timeline combines the controller's history with existing Jobs, claims and events. Unrecorded
periods are marked.`,
		Example: cli.Examples(`
			# Explain why invoices started late
			kubectl distlock timeline ledger invoices --since 12h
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
	l, err := c.Lock(ctx, names[0])
	if err != nil {
		return err
	}
	u, err := c.Inspector().Usage(ctx, l)
	if err != nil {
		return err
	}
	t, _, err := c.Inspector().Timeline(ctx, u, o.since)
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
	return o.renderer(t)(c.Out)
}
