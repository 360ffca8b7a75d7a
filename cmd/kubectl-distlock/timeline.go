package main

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/timeline"
)

type timelineOptions struct {
	since  time.Duration
	output string
}

func (p *plugin) timelineCommand() *cobra.Command {
	o := &timelineOptions{}
	cmd := &cobra.Command{
		Use:        "timeline NAME [JOB]",
		SuggestFor: []string{"history", "log", "why"},
		Short:      "Show a lock's past waits and holds",
		Long: `Show a lock's past waits and holds in grant order. Given a Job or CronJob name, explain why it
waited.

The timeline combines the controller's history with existing Jobs, claims and events. Unrecorded
periods are marked.`,
		Example: examples(`
			# Explain why invoices started late
			kubectl distlock timeline ledger invoices --since 12h
			# Show all holds in the last 12 hours
			kubectl distlock timeline ledger --since 12h
			# Export a chart
			kubectl distlock timeline ledger --since 12h -o svg > ledger.svg
			# Print JSON
			kubectl distlock timeline ledger -o json`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE:              p.verb(o.run),
	}
	cmd.Flags().DurationVar(&o.since, "since", 24*time.Hour, "How far to look back, such as 90m or 12h.")
	restrict(cmd, "since", "must be a time with a unit, such as 90m or 12h", func() bool { return o.since > 0 })
	cmd.Flags().StringVarP(&o.output, "output", "o", "text", "Output format: text, json or svg.")
	restrict(cmd, "output", "must be text, json or svg", func() bool { return o.renderer(timeline.Timeline{}) != nil })
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"text", "json", "svg"}, noFiles))
	return cmd
}

// renderer returns what prints a timeline in the format that the user wants, or nil.
func (o *timelineOptions) renderer(t timeline.Timeline) func(io.Writer) error {
	return map[string]func(io.Writer) error{"text": t.Text, "json": t.JSON, "svg": t.SVG}[o.output]
}

func (o *timelineOptions) run(ctx context.Context, c *cluster, names []string) error {
	l, err := c.lock(ctx, names[0])
	if err != nil {
		return err
	}
	t, err := c.timeline(ctx, l, o.since)
	if err != nil {
		return err
	}
	if len(names) > 1 {
		part, found := t.Explain(names[1])
		if !found {
			return exitWith(exitFailed, "JOB: %q neither waited for DistLock %q nor held it in the last %s, as far as is known, and the last minute may be missing: leave JOB out to see who did, or look further back with --since", names[1], l.Name, o.since)
		}
		t = part
	}
	return o.renderer(t)(c.Out)
}

// timeline reads all that the cluster knows about the turns of a lock. It leaves out what the user
// may not read, and says so.
func (c *cluster) timeline(ctx context.Context, l *v1alpha1.DistLock, since time.Duration) (t timeline.Timeline, err error) {
	s := timeline.Sources{Lock: l}
	if s.History, err = c.historyOf(ctx, l); err != nil {
		return t, err
	}
	if s.Jobs, s.Claims, err = c.requests(ctx, client.InNamespace(l.Namespace)); err != nil {
		return t, err
	}
	s.Events, err = c.eventsOf(ctx, l)
	if err := c.leaveOut("events", err); err != nil {
		return t, err
	}
	now := time.Now()
	return timeline.Build(s, now.Add(-since), now), nil
}

// historyOf returns what the controller has recorded of a lock; nil: nothing.
func (c *cluster) historyOf(ctx context.Context, l *v1alpha1.DistLock) (*v1alpha1.LockHistory, error) {
	h := &v1alpha1.LockHistory{}
	err := c.Get(ctx, client.ObjectKeyFromObject(l), h)
	ofThis := func(o metav1.OwnerReference) bool { return o.UID == l.UID }
	switch {
	case err == nil && slices.ContainsFunc(h.OwnerReferences, ofThis):
		return h, nil
	case err == nil: // it is of an earlier lock of this name, and about to be deleted
		return nil, nil
	case meta.IsNoMatchError(err):
		c.say("nothing is recorded on this cluster: it has no LockHistories; apply the CRDs of this version. There is only what the cluster still has of Jobs, claims and events")
		return nil, nil
	case apierrors.IsNotFound(err):
		if l.Status.FencingToken > 0 {
			c.say("nothing is recorded of this lock yet. There is only what the cluster still has of Jobs, claims and events")
		}
		return nil, nil
	}
	return nil, c.leaveOut("LockHistory", err)
}
