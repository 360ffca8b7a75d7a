package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

type waitingOptions struct {
	listFlags
	resume bool
	all    bool
}

func (p *plugin) waitingCommand() *cobra.Command {
	o := &waitingOptions{}
	cmd := &cobra.Command{
		Use:        "waiting [JOB...]",
		SuggestFor: []string{"queue", "wait", "pending", "blocked"},
		Short:      "List waiting Jobs, or resume them after an uninstall",
		Long: `List waiting Jobs with their locks, queue positions and wait times.

After an uninstall, --resume starts the Jobs that were left suspended. They run concurrently,
without a lock or fencing token. --resume is rejected while DistLock is installed.`,
		Example: examples(`
			kubectl distlock waiting -A
			# After an uninstall, list the Jobs and resume some or all of them
			kubectl distlock waiting -A
			kubectl distlock waiting --resume -n reports nightly-29381 weekly-112
			kubectl distlock waiting --resume --all -A`),
		ValidArgsFunction: p.completeWaitingJobs,
		RunE:              p.verb(o.run),
	}
	o.add(cmd)
	cmd.Flags().BoolVar(&o.resume, "resume", false, "Resume the named Jobs after an uninstall.")
	cmd.Flags().BoolVar(&o.all, "all", false, "With --resume, resume all waiting Jobs.")
	return cmd
}

func (o *waitingOptions) run(ctx context.Context, c *cluster, names []string) error {
	if err := o.check(names); err != nil {
		return err
	}
	printer, err := o.printer()
	if err != nil {
		return err
	}
	if o.resume {
		if err := c.refuseWhileInstalled(ctx); err != nil {
			return err
		}
	}
	jobs, err := c.waitingJobs(ctx, c.in(o.allNamespaces))
	if err != nil {
		return err
	}
	jobs, failed := c.named(ctx, jobs, names)
	if len(jobs) == 0 && (failed != nil || o.resume || o.wantsTable()) {
		if failed == nil {
			c.say("no Jobs are waiting for a lock%s; use -n or -A for other namespaces", c.inWords(o.allNamespaces))
		}
		return failed
	}
	places, err := c.places(ctx, c.in(o.allNamespaces))
	if err != nil {
		return err
	}
	sortByPlace(jobs, places)
	switch {
	case o.resume:
		err = c.resumeJobs(ctx, jobs)
	case o.wantsTable():
		err = printer.PrintObj(waitingTable(jobs, places), c.Out)
	default:
		err = printer.PrintObj(&batchv1.JobList{Items: jobs}, c.Out)
	}
	return cmp.Or(failed, err)
}

func (o *waitingOptions) check(names []string) error {
	switch {
	case o.all && !o.resume:
		return usageError("--all: requires --resume")
	case o.resume && o.all == (len(names) > 0):
		return usageError("JOB: name the Jobs to resume, or use --all")
	}
	return o.checkNamespaces(names)
}

// waitingJobs returns the gated Jobs that are suspended and have not ended.
func (c *cluster) waitingJobs(ctx context.Context, where client.InNamespace) ([]batchv1.Job, error) {
	jobs := &batchv1.JobList{}
	err := c.List(ctx, jobs, where, client.HasLabels{v1alpha1.GatedLabel})
	return slices.DeleteFunc(jobs.Items, func(j batchv1.Job) bool { return !diagnosis.IsWaiting(&j) }), err
}

// named returns those of some waiting Jobs that arguments name, or all where there are none. It
// reports names of others.
func (c *cluster) named(ctx context.Context, jobs []batchv1.Job, names []string) ([]batchv1.Job, error) {
	if len(names) == 0 {
		return jobs, nil
	}
	var found []batchv1.Job
	failed := forEach(c.plugin, names, func(given string) error {
		name, err := nameOfKind("Job", "JOB", given)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(jobs, func(j batchv1.Job) bool { return j.Name == name }); i >= 0 {
			found = append(found, jobs[i])
			return nil
		}
		if _, err := c.lock(ctx, name); err == nil {
			return exitWith(exitFailed, "JOB: %q is a lock: kubectl distlock describe %s shows its waiters", name, name)
		}
		return exitWith(exitFailed, "JOB: Job %q is not waiting in namespace %q: list waiting Jobs with kubectl distlock waiting -A", name, c.namespace)
	})
	return found, failed
}

// sortByPlace sorts Jobs by their lock, and then by their place in its queue. Those that have
// none come last.
func sortByPlace(jobs []batchv1.Job, places map[string]place) {
	slices.SortStableFunc(jobs, func(a, b batchv1.Job) int {
		first, second := places[protocol.JobOwner(a.Name, a.UID)], places[protocol.JobOwner(b.Name, b.UID)]
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Annotations[v1alpha1.LockAnnotation], b.Annotations[v1alpha1.LockAnnotation]),
			cmp.Compare(second.behind, first.behind),
		)
	})
}

func waitingTable(jobs []batchv1.Job, places map[string]place) *metav1.Table {
	t := newTable([]string{"Name", "Lock", "Position", "Waiting", "Holder"}, []string{"Age"})
	for i := range jobs {
		j := &jobs[i]
		p := places[protocol.JobOwner(j.Name, j.UID)]
		t.Rows = append(t.Rows, row(j, j.Name, request.LockOf(j), orNone(p.place), inspect.Age(request.FromJob(j).Since),
			orNone(p.holder), inspect.Age(j.CreationTimestamp.Time)))
	}
	return t
}

// place is where somebody waits, such as 2/5, and behind which holder.
type place struct {
	place, holder string
	behind        int // how many wait from there on; 0 without a place
}

// places returns the place of each waiter, by its owner. There are none where DistLock is not
// installed.
func (c *cluster) places(ctx context.Context, where client.InNamespace) (map[string]place, error) {
	s, err := c.inspector().Snapshot(ctx, string(where))
	if meta.IsNoMatchError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	places := map[string]place{}
	for _, u := range s.Usages().Sorted() {
		addPlaces(places, u)
	}
	return places, nil
}

func addPlaces(places map[string]place, u *diagnosis.Usage) {
	if u.Missing != "" {
		for _, j := range u.Jobs {
			places[protocol.JobOwner(j.Name, j.UID)] = place{holder: "<lock not found>"}
		}
	}
	if u.Lock == nil {
		return
	}
	queue, unqueued := u.Queue()
	holders := inspect.Holders(u)
	for i, w := range queue {
		places[w.Owner] = place{fmt.Sprintf("%d/%d", i+1, len(queue)), holders, len(queue) - i}
	}
	for _, w := range unqueued {
		if places[w.Owner].holder == "" && holders != none { // the first held lock of a multi-lock request
			places[w.Owner] = place{holder: holders}
		}
	}
}
