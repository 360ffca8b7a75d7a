package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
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
			c.say("no Jobs wait for a lock%s; look elsewhere with -n or -A", c.inWords(o.allNamespaces))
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
		return usageError("--all: goes with --resume; without it all are listed anyway")
	case o.resume && o.all == (len(names) > 0):
		return usageError("JOB: name the Jobs to resume, or give --all")
	}
	return o.checkNamespaces(names)
}

// waitingJobs returns the gated Jobs that are suspended and have not ended.
func (c *cluster) waitingJobs(ctx context.Context, where client.InNamespace) ([]batchv1.Job, error) {
	jobs, err := c.gatedJobs(ctx, where)
	return slices.DeleteFunc(jobs, func(j batchv1.Job) bool { return !ptr.Deref(j.Spec.Suspend, false) || !jobNeedsLock(&j) }), err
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
			return exitWith(exitFailed, "JOB: %q is a lock: kubectl distlock describe %s shows who waits for it", name, name)
		}
		return exitWith(exitFailed, "JOB: no Job %q waits in namespace %q: kubectl distlock waiting -A lists those that do", name, c.namespace)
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
	t := newTable([]string{"Name", "Lock", "Place", "Waits", "Holder"}, []string{"Age"})
	for i := range jobs {
		j := &jobs[i]
		p := places[protocol.JobOwner(j.Name, j.UID)]
		t.Rows = append(t.Rows, row(j, j.Name, j.Annotations[v1alpha1.LockAnnotation], orNone(p.place), ago(protocol.JobSince(j)),
			orNone(p.holder), ago(j.CreationTimestamp.Time)))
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
	locks := &v1alpha1.DistLockList{}
	err := c.List(ctx, locks, where)
	if meta.IsNoMatchError(err) {
		return nil, nil
	}
	listed := err == nil
	if err := c.leaveOut("DistLocks", err); err != nil {
		return nil, err
	}
	jobs, claims, err := c.requests(ctx, where)
	places := map[string]place{}
	for i := range locks.Items {
		l := &locks.Items[i]
		queue, others := queueOf(l, jobs, claims)
		for n, w := range queue {
			places[w.Owner] = place{fmt.Sprintf("%d/%d", n+1, len(queue)), holder(l), len(queue) - n}
		}
		for _, w := range others {
			if places[w.Owner].holder == "" && len(l.Status.Holders) > 0 { // of several locks, the first that is held
				places[w.Owner] = place{holder: holder(l)}
			}
		}
	}
	for i := range jobs {
		if j := &jobs[i]; listed && namesNoLock(j, locks.Items) {
			places[protocol.JobOwner(j.Name, j.UID)] = place{holder: "there is no such lock"}
		}
	}
	return places, err
}

// namesNoLock reports whether a Job waits for a lock of its own namespace that does not exist, and is not made on
// first use.
func namesNoLock(j *batchv1.Job, locks []v1alpha1.DistLock) bool {
	name := j.Annotations[v1alpha1.LockAnnotation]
	return !protocol.WantsSeveral(name) && !strings.Contains(name, "/") && !slices.ContainsFunc(locks, func(l v1alpha1.DistLock) bool {
		return l.Namespace == j.Namespace && (l.Name == name || protocol.LockForKey(&l, name) != nil)
	})
}
