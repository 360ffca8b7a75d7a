package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/acquisition"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/timeline"
)

type describeOptions struct {
	*genericclioptions.PrintFlags
	showEvents bool
}

func describeCommand(p *cli.Plugin) *cobra.Command {
	o := &describeOptions{PrintFlags: genericclioptions.NewPrintFlags("")}
	cmd := &cobra.Command{
		Use:        "describe NAME...",
		SuggestFor: []string{"show", "info", "inspect", "explain"},
		Short:      "Show a lock's holders, queue, CronJobs and problems",
		Long: fmt.Sprintf(`Show a lock's holders, queue, CronJobs and problems.

The lock stores the first %d waiters. Later positions are computed from creation times and priorities.`, v1alpha1.MaxQueue),
		Example: cli.Examples(`
			kubectl distlock describe ledger
			kubectl distlock describe ledger --show-events=false
			# Print the lock with all waiters in status.queue
			kubectl distlock describe ledger -o json`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(-1),
		RunE:              p.RunE(o.run),
	}
	o.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.showEvents, "show-events", true, "Show recent events for the lock and its Jobs.")
	return cmd
}

func (o *describeOptions) run(ctx context.Context, c *cli.Cluster, names []string) error {
	var printer printers.ResourcePrinter
	if *o.OutputFormat != "" {
		var err error
		if printer, err = cli.ObjectPrinter(o.PrintFlags); err != nil {
			return err
		}
	}
	locks, failed := c.Locks(ctx, names)
	if len(locks.Items) == 0 {
		return failed
	}
	snapshot := &diagnosis.Snapshot{Locks: diagnosis.Pointers(locks.Items), Namespace: c.Namespace}
	if err := c.Inspector().AddUsers(ctx, snapshot); err != nil {
		return err
	}
	c.Inspector().AddKeptLocks(ctx, snapshot)
	usages := snapshot.Usages()
	if printer != nil {
		for _, l := range diagnosis.Pointers(locks.Items) {
			queue, _ := usages.Of(l).Queue()
			for _, w := range queue[len(l.Status.Queue):] {
				l.Status.Queue = append(l.Status.Queue, w.Waiter)
			}
		}
		return cmp.Or(printer.PrintObj(cli.OneOrAll(names, locks), c.Out), failed)
	}
	for i := range locks.Items {
		if i > 0 {
			_ = c.Printf("")
		}
		if err := o.describe(ctx, c, usages.Of(&locks.Items[i])); err != nil {
			return err
		}
	}
	return failed
}

func (o *describeOptions) describe(ctx context.Context, c *cli.Cluster, u *diagnosis.Usage) error {
	w, report := printers.GetNewTabWriter(c.Out), c.Inspector().Diagnose(ctx, u)
	for _, s := range inspect.Settings(u.Lock) {
		field(w, s.Name, s.Value)
	}
	if u.Pause() != nil {
		field(w, "State", inspect.State(u))
	}
	for _, h := range u.Lock.Status.Holders {
		if u.Attribution(h.Owner, h.Ref) != (v1alpha1.Attribution{}) {
			field(w, "Held By", inspect.Summary(u, h.Owner, h.Ref))
		}
	}
	for _, p := range report.Problems {
		p.Remedy = c.Qualify(p.Remedy)
		field(w, "Warning", p.String())
	}
	describeHolders(w, u)
	for _, h := range u.Lock.Status.Holders {
		if text := attribution.Text(u.Attribution(h.Owner, h.Ref)); text != "" {
			field(w, "Acquired By", u.Name(h.Owner, h.Ref)+": "+text)
		}
	}
	describeOutlook(w, u, report)
	describeQueue(w, u)
	rows := make([][]string, 0, len(u.CronJobs))
	for _, cron := range inspect.CronJobs(u) {
		rows = append(rows, []string{cron.Name, cron.Value})
	}
	section(w, "CronJobs", "", []string{"Name", "Schedule"}, rows)
	if o.showEvents {
		describeEvents(ctx, c, w, u.Lock)
	}
	return w.Flush()
}

func describeHolders(w io.Writer, u *diagnosis.Usage) {
	l := u.Lock
	rows := make([][]string, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		rows = append(rows, []string{
			u.Name(h.Owner, h.Ref), inspect.HoldMode(l, h), acquisition.TokenText(h), inspect.Age(h.AcquireTime.Time), inspect.Expiry(h, u.Attribution(h.Owner, h.Ref)), acquisition.Revoked(h), h.Owner,
		})
	}
	section(w, "Holders", "", []string{"Holder", "Mode", "Token", "Age", "Expires", "Revoked", "Owner"}, rows)
}

// describeOutlook says what has to happen for each hold to end.
func describeOutlook(w io.Writer, u *diagnosis.Usage, report inspect.Report) {
	queue, others := u.Queue()
	for _, h := range u.Lock.Status.Holders {
		switch {
		case report.Outlook[h.Owner] == "":
		case len(queue)+len(others) > 0:
			field(w, "Waiting For", report.WaitingFor[h.Owner])
		default:
			field(w, "Status", u.Name(h.Owner, h.Ref)+": "+report.Outlook[h.Owner])
		}
	}
}

func describeQueue(w io.Writer, u *diagnosis.Usage) {
	queue, others := u.Queue()
	rows := make([][]string, 0, len(queue)+len(others))
	add := func(place string, x diagnosis.Waiter) {
		a, note := u.Attribution(x.Owner, x.Ref), x.Note
		if attribution.Person(a) != "" {
			note += " " + u.Name(x.Owner, x.Ref)
		}
		note = strings.TrimSpace(note + attribution.Details(a))
		rows = append(rows, []string{place, inspect.Summary(u, x.Owner, x.Ref), inspect.Mode(x.Mode, x.Permits), inspect.Age(x.Since), note})
	}
	for i, x := range queue {
		add(fmt.Sprint(i+1), x)
	}
	for _, x := range others {
		add("-", x)
	}
	section(w, "Queue", fmt.Sprintf("%d waiting", len(queue)+len(others)), []string{"Position", "Waiter", "Mode", "Waiting", ""}, rows)
}

func describeEvents(ctx context.Context, c *cli.Cluster, w io.Writer, l *v1alpha1.DistLock) {
	events, err := c.Inspector().Events(ctx, l)
	if err != nil {
		field(w, "Events", fmt.Sprintf("cannot be read: %v", err))
		return
	}
	events = events[max(len(events)-inspect.ShownEvents, 0):]
	rows := make([][]string, 0, len(events))
	for _, e := range events {
		rows = append(rows, []string{e.Type, e.Reason, inspect.Age(timeline.LastSeen(e)), e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name, e.Message})
	}
	section(w, "Events", "", []string{"Type", "Reason", "Age", "Object", "Message"}, rows)
}

func field(w io.Writer, name, value string) {
	_, _ = fmt.Fprintf(w, "%s:\t%s\n", name, printable.Line(value))
}

// section writes a table under a title, as kubectl describe does.
func section(w io.Writer, title, summary string, header []string, rows [][]string) {
	if len(rows) == 0 {
		field(w, title, cli.None)
		return
	}
	underlines := make([]string, len(header))
	for i, h := range header {
		underlines[i] = strings.Repeat("-", len(h))
	}
	_, _ = fmt.Fprintln(w, strings.TrimRight(title+":\t"+summary, "\t"))
	for _, r := range append([][]string{header, underlines}, rows...) {
		for i := range r {
			r[i] = printable.Line(r[i])
		}
		_, _ = fmt.Fprintln(w, strings.TrimRight("  "+strings.Join(r, "\t"), "\t"))
	}
}
