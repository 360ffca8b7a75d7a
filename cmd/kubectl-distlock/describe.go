package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/timeline"
)

// shownEvents is how many of a lock's events are described: the latest.
const shownEvents = 15

type describeOptions struct {
	*genericclioptions.PrintFlags
	showEvents bool
}

func (p *plugin) describeCommand() *cobra.Command {
	o := &describeOptions{PrintFlags: genericclioptions.NewPrintFlags("")}
	cmd := &cobra.Command{
		Use:        "describe NAME...",
		SuggestFor: []string{"show", "info", "inspect", "explain"},
		Short:      "Show a lock's holders, queue and recent events",
		Long: fmt.Sprintf(`Show a lock's holders, queue and recent events.

The lock stores the first %d waiters. Later positions are estimated from creation times.`, v1alpha1.MaxQueue),
		Example: examples(`
			kubectl distlock describe ledger
			kubectl distlock describe ledger --show-events=false
			# Print the lock with all waiters in status.queue
			kubectl distlock describe ledger -o json`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(-1),
		RunE:              p.verb(o.run),
	}
	o.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.showEvents, "show-events", true, "Show recent events for the lock and its Jobs.")
	return cmd
}

func (o *describeOptions) run(ctx context.Context, c *cluster, names []string) error {
	var printer printers.ResourcePrinter
	if *o.OutputFormat != "" {
		var err error
		if printer, err = objectPrinter(o.PrintFlags); err != nil {
			return err
		}
	}
	locks, failed := c.locks(ctx, names)
	if len(locks.Items) == 0 {
		return failed
	}
	jobs, claims, err := c.requests(ctx, client.InNamespace(c.namespace))
	if err != nil {
		return err
	}
	if printer != nil {
		for i := range locks.Items {
			storeWholeQueue(&locks.Items[i], jobs, claims)
		}
		return cmp.Or(printer.PrintObj(oneOrAll(names, locks), c.Out), failed)
	}
	for i := range locks.Items {
		if i > 0 {
			_ = c.print("")
		}
		if err := o.describe(ctx, c, &locks.Items[i], jobs, claims); err != nil {
			return err
		}
	}
	return failed
}

// storeWholeQueue puts all that wait for a lock into its status, where the first are.
func storeWholeQueue(l *v1alpha1.DistLock, jobs []batchv1.Job, claims []v1alpha1.LockClaim) {
	queue, _ := queueOf(l, jobs, claims)
	l.Status.Queue = nil
	for _, w := range queue {
		l.Status.Queue = append(l.Status.Queue, w.Waiter)
	}
}

func (o *describeOptions) describe(ctx context.Context, c *cluster, l *v1alpha1.DistLock, jobs []batchv1.Job, claims []v1alpha1.LockClaim) error {
	w := printers.GetNewTabWriter(textOnly{c.Out})
	describeLock(w, l)
	describeHolders(w, l)
	c.describeWaitsFor(ctx, w, l)
	queue, others := queueOf(l, jobs, claims)
	describeQueue(w, queue, others)
	if what := wantedBy(l, jobs, claims).unserved(); what != "" {
		field(w, "Warning", fmt.Sprintf("%s: %s; see kubectl -n %s get pods", noController, what, v1alpha1.ControllerNamespace))
	}
	if o.showEvents {
		c.describeEvents(ctx, w, l)
	}
	return w.Flush()
}

func describeLock(w io.Writer, l *v1alpha1.DistLock) {
	field(w, "Name", l.Name)
	field(w, "Namespace", l.Namespace)
	field(w, "Age", ago(l.CreationTimestamp.Time))
	field(w, "Fencing Token", l.Status.FencingToken)
	field(w, "Permits", permits(l))
	field(w, "Lease", seconds(cmp.Or(l.Spec.LeaseDurationSeconds, v1alpha1.DefaultLeaseSeconds)))
	if len(l.Spec.Slots) > 0 {
		field(w, "Slots", strings.Join(l.Spec.Slots, ", "))
	}
	if l.Spec.Hub != nil {
		field(w, "Hub", l.Spec.Hub.Name)
	}
	if l.Spec.PerKey {
		field(w, "Per Key", "yes: "+l.Name+".KEY is made on first use")
	}
	if len(l.Spec.AllowedNamespaces) > 0 {
		field(w, "Also For", strings.Join(l.Spec.AllowedNamespaces, ", "))
	}
	if l.Spec.Remember > 0 {
		field(w, "Remembers", fmt.Sprintf("the last %d works; done: %s", l.Spec.Remember, cmp.Or(strings.Join(l.Status.Done, ", "), none)))
	}
	if l.Spec.MinHoldSeconds > 0 {
		field(w, "Min Hold", seconds(l.Spec.MinHoldSeconds))
	}
	if l.Spec.MaxHoldSeconds != nil {
		field(w, "Max Hold", seconds(*l.Spec.MaxHoldSeconds))
	}
	if l.Spec.LockDelaySeconds > 0 {
		field(w, "Lock Delay", seconds(l.Spec.LockDelaySeconds))
	}
	if l.Status.ClosedSeconds > 0 {
		field(w, "Closed", "for up to "+seconds(l.Status.ClosedSeconds))
	}
	if l.DeletionTimestamp != nil {
		field(w, "Deleted", "yes: nobody is granted it any more")
	}
}

func seconds(n int32) string { return (time.Duration(n) * time.Second).String() }

func describeHolders(w io.Writer, l *v1alpha1.DistLock) {
	rows := make([][]string, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		rows = append(rows, []string{
			nameOf(h.Owner, h.Ref), modeAndSlots(l, h), tokenText(h), ago(h.AcquireTime.Time), expiry(h), revoked(h), h.Owner,
		})
	}
	section(w, "Holders", "", []string{"Holder", "Mode", "Token", "Age", "Expires", "Revoked", "Owner"}, rows)
}

func modeAndSlots(l *v1alpha1.DistLock, h v1alpha1.Hold) string {
	if slots := protocol.SlotsOf(l.Status, h.Owner); slots != "" {
		return fmt.Sprintf("%s (%s)", h.Mode, slots)
	}
	return mode(h.Mode, h.Permits)
}

func mode(m v1alpha1.Mode, permits int32) string {
	if m == v1alpha1.Shared && permits != 1 {
		return fmt.Sprintf("%s (%d permits)", m, permits)
	}
	return string(m)
}

func describeQueue(w io.Writer, queue, others []waiter) {
	rows := make([][]string, 0, len(queue)+len(others))
	add := func(place string, x waiter) {
		rows = append(rows, []string{place, nameOf(x.Owner, x.Ref), mode(x.Mode, x.Permits), ago(x.since), x.note})
	}
	for i, x := range queue {
		add(fmt.Sprint(i+1), x)
	}
	for _, x := range others {
		add("-", x)
	}
	section(w, "Queue", fmt.Sprintf("%d waiting", len(queue)+len(others)), []string{"Place", "Waiter", "Mode", "Waits", ""}, rows)
}

func (c *cluster) describeEvents(ctx context.Context, w io.Writer, l *v1alpha1.DistLock) {
	events, err := c.eventsOf(ctx, l)
	if err != nil {
		field(w, "Events", fmt.Sprintf("cannot be read: %v", err))
		return
	}
	events = events[max(len(events)-shownEvents, 0):]
	rows := make([][]string, 0, len(events))
	for _, e := range events {
		rows = append(rows, []string{e.Type, e.Reason, ago(timeline.LastSeen(e)), e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name, e.Message})
	}
	section(w, "Events", "", []string{"Type", "Reason", "Age", "Object", "Message"}, rows)
}

// eventsOf returns the events about a lock, those of its Jobs included, the last one last.
func (c *cluster) eventsOf(ctx context.Context, l *v1alpha1.DistLock) ([]corev1.Event, error) {
	list := &corev1.EventList{}
	err := c.List(ctx, list, client.InNamespace(l.Namespace), client.MatchingFields{"source": v1alpha1.ControllerServiceAccount})
	events := slices.DeleteFunc(list.Items, func(e corev1.Event) bool {
		return e.InvolvedObject.UID != l.UID && (e.Related == nil || e.Related.UID != l.UID)
	})
	slices.SortStableFunc(events, byLastSeen)
	return events, err
}

func byLastSeen(a, b corev1.Event) int { return timeline.LastSeen(a).Compare(timeline.LastSeen(b)) }

func field(w io.Writer, name string, value any) { _, _ = fmt.Fprintf(w, "%s:\t%v\n", name, value) }

// section writes a table under a title, as kubectl describe does.
func section(w io.Writer, title, summary string, header []string, rows [][]string) {
	if len(rows) == 0 {
		field(w, title, none)
		return
	}
	underlines := make([]string, len(header))
	for i, h := range header {
		underlines[i] = strings.Repeat("-", len(h))
	}
	_, _ = fmt.Fprintln(w, strings.TrimRight(title+":\t"+summary, "\t"))
	for _, r := range append([][]string{header, underlines}, rows...) {
		_, _ = fmt.Fprintln(w, strings.TrimRight("  "+strings.Join(r, "\t"), "\t"))
	}
}
