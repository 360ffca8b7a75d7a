package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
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
		Short:      "Show the state of a lock, or why a Job is not running",
		Long: fmt.Sprintf(`Show a lock's holders, queue, CronJobs and problems. Given job/NAME or cronjob/NAME, explain why
it is not running.

The lock stores the first %d waiters. Later positions are computed from creation times and priorities.`, v1alpha1.MaxQueue),
		Example: cli.Examples(`
			kubectl distlock describe ledger
			kubectl distlock describe ledger --show-events=false
			# Explain why a CronJob is not running
			kubectl distlock describe cronjob/invoices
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
	if !slices.ContainsFunc(names, inspect.WorkloadArgument.MatchString) {
		return o.describeLocks(ctx, c, names)
	}
	if *o.OutputFormat != "" {
		return cli.UsageError("-o: %q applies only to locks: omit it, or use kubectl get for a Job or CronJob", *o.OutputFormat)
	}
	first := true
	return cli.ForEach(c.Plugin, names, func(name string) error {
		if !first {
			_ = c.Printf("")
		}
		first = false
		if inspect.WorkloadArgument.MatchString(name) {
			return describeWorkload(ctx, c, name)
		}
		return o.describeLocks(ctx, c, []string{name})
	})
}

func (o *describeOptions) describeLocks(ctx context.Context, c *cli.Cluster, names []string) error {
	var printer printers.ResourcePrinter
	if *o.OutputFormat != "" {
		var err error
		if printer, err = cli.ObjectPrinter(o.PrintFlags); err != nil {
			return err
		}
	}
	locks, failed := c.Locks(ctx, names)
	if len(locks.Items) == 0 {
		pointToWorkload(ctx, c, "describe", names, failed)
		return failed
	}
	usages, err := c.Inspector().Usages(ctx, diagnosis.Pointers(locks.Items)...)
	if err != nil {
		return err
	}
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
	p, report := &page{}, c.Inspector().Diagnose(ctx, u)
	for _, s := range inspect.Settings(u.Lock) {
		p.field(s.Name, s.Value)
	}
	if u.Pause() != nil {
		p.field("State", inspect.State(u))
	}
	describeProblems(p, c, inspect.Findings(u, report))
	if protocol.IsMarkedBehind(u.Lock) {
		p.field("Blocked", protocol.ErrBehindParent.Error())
	}
	if u.Lock.Spec.PerKey {
		describeKeys(ctx, c, p, u.Lock)
	}
	describeHolders(p, u)
	describeOutlook(p, u, report)
	describeQueue(p, u)
	rows := make([]row, 0, len(u.CronJobs))
	for _, cron := range inspect.CronJobs(u) {
		rows = append(rows, row{cells: []string{cron.Name, cron.Value}})
	}
	p.table("CronJobs", "", []string{"Name", "Schedule"}, rows)
	if o.showEvents {
		describeEvents(ctx, c, p, u.Lock)
	}
	_, err := p.WriteTo(c.Out)
	return err
}

// describeKeys counts the keys of a parent that have a holder or a waiter, and names the first few. It names all keys that
// do not follow the parent, because a user must repeat a change for each of them.
func describeKeys(ctx context.Context, c *cli.Cluster, p *page, parent *v1alpha1.DistLock) {
	busy, detached, err := c.Inspector().NotableKeys(ctx, parent)
	switch {
	case err != nil:
		p.field("Busy Keys", fmt.Sprintf("cannot be read: %v", err))
	case len(busy) == 0:
		p.field("Busy Keys", cli.None)
	default:
		p.field("Busy Keys", fmt.Sprintf("%d (%s)", len(busy), diagnosis.Summarize(lockNames(busy))))
	}
	if len(detached) > 0 {
		p.field("Detached Keys", strings.Join(lockNames(detached), ", "))
	}
}

func lockNames(locks []*v1alpha1.DistLock) []string {
	names := make([]string, len(locks))
	for i, l := range locks {
		names[i] = l.Name
	}
	return names
}

func describeProblems(p *page, c *cli.Cluster, problems []diagnosis.Problem) {
	for _, problem := range problems {
		message := attribution.Localize(problem.Message, time.Now(), time.Now())
		if problem.Reason == diagnosis.HubRejected { // it can end with a command for the hub
			p.unwrappedField("Warning", message)
		} else {
			p.field("Warning", message+".")
		}
		p.advice(c.Qualify(problem.Remedy))
	}
}

func describeHolders(p *page, u *diagnosis.Usage) {
	l := u.Lock
	rows := make([]row, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		acquired := inspect.Age(h.AcquireTime.Time) + " ago"
		a := u.Attribution(h.Owner, h.Ref)
		name, notes := introduce(a, u.Name(h.Owner, h.Ref))
		if h.RevokeTime != nil {
			notes = append(notes, "revoked "+inspect.Relative(h.RevokeTime.Time))
		}
		cells := []string{name, inspect.HoldMode(l, h), protocol.TokenText(h), acquired, inspect.Expiry(h, a)}
		rows = append(rows, row{cells, strings.Join(notes, "; ")})
	}
	p.table("Holders", "", []string{"Holder", "Mode", "Token", "Acquired", "Expires"}, rows)
}

// introduce returns the name for the row of a holder or waiter, which is the person if that is known, and its details.
func introduce(a v1alpha1.Attribution, object string) (name string, notes []string) {
	if a != (v1alpha1.Attribution{}) {
		notes = append(notes, object+": "+attribution.Text(a))
	}
	return cmp.Or(attribution.Person(a), object), notes
}

// describeOutlook says what has to happen for each hold to end, unless its row already shows that.
func describeOutlook(p *page, u *diagnosis.Usage, report inspect.Report) {
	queue, others := u.Queue()
	for _, h := range u.Lock.Status.Holders {
		endsOnTime := u.Attribution(h.Owner, h.Ref).EndTime != nil && h.RevokeTime == nil && !u.IsStartup(h) && !protocol.IsPauseHold(h) && !u.IsClaimGone(h)
		switch {
		case report.Outlook[h.Owner] == "" || endsOnTime:
		case len(queue)+len(others) > 0:
			p.field("Waiting For", report.WaitingFor[h.Owner])
		default:
			p.field("Status", u.Name(h.Owner, h.Ref)+": "+report.Outlook[h.Owner])
		}
	}
}

func describeQueue(p *page, u *diagnosis.Usage) {
	queue, others := u.Queue()
	rows := make([]row, 0, len(queue)+len(others))
	add := func(position string, x diagnosis.Waiter) {
		name, notes := introduce(u.Attribution(x.Owner, x.Ref), u.Name(x.Owner, x.Ref))
		if note := u.NoteOn(x); note != "" {
			notes = append(notes, note)
		}
		cells := []string{position, name, inspect.Mode(x.Mode, x.Permits), inspect.Age(x.Arrival())}
		rows = append(rows, row{cells, strings.Join(notes, "; ")})
	}
	for i, x := range queue {
		add(fmt.Sprint(i+1), x)
	}
	for _, x := range others {
		add("-", x)
	}
	p.table("Queue", inspect.QueueTitle(u, slices.Concat(queue, others)), []string{"Position", "Waiter", "Mode", "Waited"}, rows)
}

func describeEvents(ctx context.Context, c *cli.Cluster, p *page, l *v1alpha1.DistLock) {
	events, err := c.Inspector().Events(ctx, l)
	if err != nil {
		p.field("Events", fmt.Sprintf("cannot be read: %v", err))
		return
	}
	events = events[max(len(events)-inspect.ShownEvents, 0):]
	rows := make([]row, 0, len(events))
	for _, e := range events {
		object := e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name
		rows = append(rows, row{[]string{e.Type, e.Reason, inspect.Age(timeline.LastSeen(e)), object}, e.Message})
	}
	p.table("Events", "", []string{"Type", "Reason", "Age", "Object"}, rows)
}
