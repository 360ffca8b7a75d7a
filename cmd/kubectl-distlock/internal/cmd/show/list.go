package show

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type listOptions struct {
	cli.ListFlags
	watch    bool
	selector string
}

// ListCommand returns the list subcommand.
func ListCommand(p *cli.Plugin) *cobra.Command {
	o := &listOptions{}
	cmd := &cobra.Command{
		Use:     "list [NAME...]",
		Aliases: []string{"ls", "get", "status"},
		Short:   "List locks with their state, holders and waiters",
		Example: cli.Examples(`
			# List the locks in the current namespace
			kubectl distlock list
			# List one lock
			kubectl distlock list ledger
			# List the locks in all namespaces, with all columns
			kubectl distlock list -A -o wide
			# Watch for changes
			kubectl distlock list --watch
			# Print JSON
			kubectl distlock list -o json`),
		Args:              cli.CheckArguments,
		ValidArgsFunction: p.CompleteLocks(-1),
		RunE:              p.RunE(o.run),
	}
	o.Add(cmd)
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "After listing, watch for changes.")
	cmd.Flags().StringVarP(&o.selector, "selector", "l", "", "Label selector, such as team=billing.")
	return cmd
}

func (o *listOptions) run(ctx context.Context, c *cli.Cluster, names []string) error {
	if err := o.check(names); err != nil {
		return err
	}
	printer, err := o.Printer()
	if err != nil {
		return err
	}
	selector, err := labels.Parse(o.selector)
	if err != nil {
		return cli.UsageError("--selector: %w", err)
	}
	where := []client.ListOption{c.NamespaceOption(o.AllNamespaces), client.MatchingLabelsSelector{Selector: selector}}
	locks, failed := c.Locks(ctx, names)
	switch {
	case len(names) == 0:
		err = c.List(ctx, locks, where...)
	case len(locks.Items) == 0:
		return failed
	case o.watch:
		where = []client.ListOption{c.NameSelector(locks.Items[0].Name)}
	}
	switch {
	case err != nil:
		return err
	case o.watch:
		return o.printChanges(ctx, c, printer, locks.Items, where)
	case !o.IsTable():
		return cmp.Or(printer.PrintObj(cli.OneOrAll(names, locks), c.Out), failed)
	}
	return cmp.Or(o.printTable(ctx, c, printer, locks.Items, len(names) == 0 && o.selector == ""), failed)
}

// printTable prints locks, and warns about problems. complete reports whether no lock was filtered out.
func (o *listOptions) printTable(ctx context.Context, c *cli.Cluster, printer printers.ResourcePrinter, locks []v1alpha1.DistLock, complete bool) (err error) {
	overview, unread := c.Inspector().OverviewOf(ctx, string(c.NamespaceOption(o.AllNamespaces)), diagnosis.Pointers(locks), complete)
	if unread != nil {
		c.Infof("can't check for problems: %v", unread)
	}
	if len(locks) == 0 {
		c.Infof("no DistLocks found%s; use -n or -A, or create one with %s", c.ScopeSuffix(o.AllNamespaces), c.Suggest("create", "NAME"))
	} else {
		t := withKeys(locksTable(overview.Locks))
		o.narrow(t, supervisor.Columns(c.Stdout))
		err = printer.PrintObj(t, c.Out)
	}
	warnAboutProblems(c, overview.Findings)
	for _, f := range overview.Findings {
		noteWhatRowOmits(c, f.Usage)
	}
	return err
}

// noteWhatRowOmits names a pending pause, deleted holders, and the Jobs that no row counts. A key has no row at all while its only
// Jobs are held back.
func noteWhatRowOmits(c *cli.Cluster, u *diagnosis.Usage) {
	if u.Pause() != nil && !slices.ContainsFunc(u.Lock.Status.Holders, protocol.IsPauseHold) { // its row shows the holder
		c.Infof("%s is %s", u.Key.Name, printable.Line(diagnosis.PausesText(u.Pauses())))
	}
	if note := inspect.DeletedHolders(u); note != "" {
		c.Infof("%s", printable.Line(note))
	}
	if jobs := u.HeldBackSummary(); jobs != "" {
		c.Infof("held back, and not waiting for DistLock %s: %s", u.Key, jobs)
	}
}

// warningsPerLock is the number of a lock's problems that list prints.
const warningsPerLock = 3

// warnAboutProblems prints the first problems of each lock, and counts the rest.
func warnAboutProblems(c *cli.Cluster, findings []inspect.LockFindings) {
	var shown []diagnosis.Problem
	for _, f := range findings {
		u, problems := f.Usage, f.Problems
		shown = append(shown, problems[:min(len(problems), warningsPerLock)]...)
		if len(problems) > warningsPerLock {
			shown = append(shown, diagnosis.Problem{
				Message: fmt.Sprintf("DistLock %s has %d problems, of which %d are shown", u.Key, len(problems), warningsPerLock),
				Remedy:  "To see all of them: kubectl distlock doctor -n " + u.Key.Namespace,
			})
		}
	}
	for _, p := range diagnosis.Distinct(shown) {
		p.Remedy = c.Qualify(p.Remedy)
		_, _ = fmt.Fprintln(c.Messages, "Warning:", printable.Line(p.String()))
	}
}

func (o *listOptions) check(names []string) error {
	switch {
	case len(names) == 0:
		return nil
	case o.selector != "":
		return cli.UsageError("--selector: cannot be combined with NAME: use only one")
	case o.watch && len(names) > 1:
		return cli.UsageError("--watch: accepts one NAME, or none to watch all locks")
	}
	return o.CheckNamespaces(names)
}

// printChanges prints these locks, and then each one again when it changes.
func (o *listOptions) printChanges(ctx context.Context, c *cli.Cluster, printer printers.ResourcePrinter, locks []v1alpha1.DistLock, where []client.ListOption) error {
	printedVersion := map[types.UID]string{}
	show := func(found runtime.Object) error { return printer.PrintObj(found, c.Out) }
	if o.IsTable() {
		columns := printers.GetNewTabWriter(c.Out).SetRememberedWidths(o.watchedWidths())
		show = func(found runtime.Object) error { return cmp.Or(printer.PrintObj(found, columns), columns.Flush()) }
		if err := show(storedLocksTable(c, locks...)); err != nil {
			return err
		}
		for i := range locks {
			printedVersion[locks[i].UID] = locks[i].ResourceVersion
		}
	}
	var failed error
	err := c.FollowAll(ctx, &v1alpha1.DistLockList{}, func(found runtime.Object) bool {
		l, there := found.(*v1alpha1.DistLock)
		if !there || printedVersion[l.UID] == l.ResourceVersion {
			return false
		}
		printedVersion[l.UID] = l.ResourceVersion
		if o.IsTable() {
			found = storedLocksTable(c, *l)
		}
		failed = show(found)
		return failed != nil
	}, where...)
	return cmp.Or(failed, err)
}

// watchedWidths are the minimum column widths of a watched list. They leave room for later values.
func (o *listOptions) watchedWidths() []int {
	widths := []int{0, 11, 33, 13, 9, 21, 12, 10, 15, 9} // name, state, holder, token, held, expires, permits, waiting, longest wait, age
	if o.AllNamespaces {
		return append([]int{0}, widths...)
	}
	return widths
}

// storedLocksTable returns a table with only what the locks store.
func storedLocksTable(c *cli.Cluster, locks ...v1alpha1.DistLock) *metav1.Table {
	return locksTable(diagnosis.Usages{}.Overview(diagnosis.Pointers(locks), c.Clock.Now()))
}

func locksTable(locks []diagnosis.Summary) *metav1.Table {
	t := cli.NewTable([]string{"Name", "State", "Holder", "Token", "Held", "Expires", "Permits", "Waiting", "Longest Wait", "Age", "Acquired By"}, []string{"Owners"})
	for _, s := range locks {
		l, held, expires, by := s.Lock, cli.None, cli.None, inspect.FirstAttribution(s.Usage)
		if len(l.Status.Holders) > 0 {
			held, expires = inspect.Age(l.Status.Holders[0].AcquireTime.Time), inspect.Expiry(l.Status.Holders[0], by)
		}
		holders := inspect.HoldersAs(s.Usage, func(h v1alpha1.Hold) string { return holderCell(s.Usage, h) })
		details := cli.None
		by.EndTime = nil // it has its own column
		if by != (v1alpha1.Attribution{}) {
			named := inspect.NamedHold(s.Usage)
			details = s.Name(named.Owner, named.Ref) + ": " + attribution.Text(by)
		}
		t.Rows = append(t.Rows, cli.Row(l, l.Name, string(s.State), holders, l.Status.FencingToken, held, expires, inspect.Permits(l),
			s.Waiting, inspect.Age(s.WaitingSince), inspect.Age(l.CreationTimestamp.Time), details, holdOwners(l)))
	}
	return t
}

// holderCell describes a hold. It shortens a long reason, which the column Acquired By has in full.
func holderCell(u *diagnosis.Usage, h v1alpha1.Hold) string {
	const length = 24
	a := u.Attribution(h.Owner, h.Ref)
	if short := cli.Cut(a.Reason, length); short != a.Reason {
		a.Reason = short + "…"
	}
	return attribution.Summary(a, u.Name(h.Owner, h.Ref), time.Now())
}

// withKeys adds a column with the original keys, if the name of any lock encodes one.
func withKeys(t *metav1.Table) *metav1.Table {
	keys := make([]string, len(t.Rows))
	for i, row := range t.Rows {
		if key, encoded := protocol.OriginalKey(row.Object.Object.(*v1alpha1.DistLock).Name); encoded {
			keys[i] = printable.Quote(key)
		}
	}
	if cmp.Or(keys...) == "" {
		return t
	}
	t.ColumnDefinitions = append(t.ColumnDefinitions, metav1.TableColumnDefinition{Name: "Key"})
	for i := range t.Rows {
		t.Rows[i].Cells = append(t.Rows[i].Cells, cli.OrNone(keys[i]))
	}
	return t
}

// fits reports whether a table fits a terminal with this many columns. 0 means that the output is no terminal.
func (o *listOptions) fits(t *metav1.Table, columns int) bool {
	if columns == 0 {
		return true
	}
	var text strings.Builder
	if printer, err := o.Printer(); err == nil {
		scratch := &metav1.Table{ColumnDefinitions: slices.Clone(t.ColumnDefinitions), Rows: slices.Clone(t.Rows)} // printing adds the namespace
		_ = printer.PrintObj(scratch, &text)                                                                       // the real output reports errors
	}
	return !slices.ContainsFunc(strings.Split(text.String(), "\n"), func(line string) bool { return cli.Cut(line, columns) != line })
}

// optionalColumns are the columns that a terminal can do without, most important first.
var optionalColumns = []string{"Expires", "Permits", "Token", "Longest Wait", "Age", "Acquired By"}

// narrow leaves the optional columns that don't fit a terminal to -o wide.
func (o *listOptions) narrow(t *metav1.Table, columns int) {
	byName := map[string]*metav1.TableColumnDefinition{}
	for i, column := range t.ColumnDefinitions {
		byName[column.Name] = &t.ColumnDefinitions[i]
	}
	for _, name := range optionalColumns {
		byName[name].Priority = 1
	}
	for _, name := range optionalColumns {
		byName[name].Priority = 0
		if !o.fits(t, columns) {
			byName[name].Priority = 1
		}
	}
}

// holdOwners lists the owners of a lock's holds.
func holdOwners(l *v1alpha1.DistLock) string {
	all := make([]string, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		all = append(all, h.Owner)
	}
	return cli.OrNone(strings.Join(all, ","))
}
