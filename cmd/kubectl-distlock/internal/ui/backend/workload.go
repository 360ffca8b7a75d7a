package backend

import (
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/workload"
)

// workloadOf returns the watched Job or CronJob that the page has selected, or nil.
func (b *Backend) workloadOf(owner string) client.Object {
	if owner == "" {
		return nil
	}
	for _, o := range slices.Concat(b.cronJobs.list(), b.jobs.list()) {
		if ownerOf(o) == owner {
			return o
		}
	}
	return nil
}

// addWorkload adds what describe says about a Job or CronJob.
func (b *Backend) addWorkload(ctx context.Context, c inspect.Client, d *ui.Details, object client.Object) {
	e, err := b.explain(ctx, c, object)
	if err != nil {
		c.Warn("the state of %s is unknown: %v", object.GetName(), err)
		return
	}
	d.Workload = &ui.Workload{Fields: e.Fields, Runs: []ui.Request{}, AllRuns: e.AllRuns}
	for _, l := range e.Locks {
		name := strings.TrimPrefix(l.Usage.Key.String(), object.GetNamespace()+"/")
		text := strings.TrimSuffix(name+": "+l.Text+". "+l.Advice, ". ")
		d.Workload.Fields = append(d.Workload.Fields, inspect.Setting{Name: "Lock", Value: text})
		d.Workload.Fields = append(d.Workload.Fields, l.Fields...)
	}
	for _, run := range slices.Backward(e.Runs) {
		d.Workload.Runs = append(d.Workload.Runs, ui.Request{
			Name: "Job/" + run.Job.Name, Owner: ownerOf(run.Job), State: run.State, Since: run.Job.CreationTimestamp.Time,
		})
	}
	d.Problems = append(d.Problems, e.Problems...)
}

// explain reads from the API server only what the watches don't cover.
func (b *Backend) explain(ctx context.Context, c inspect.Client, object client.Object) (inspect.Explanation, error) {
	locks := workload.LocksNamedBy(object)
	if slices.ContainsFunc(locks, func(lock types.NamespacedName) bool { return !b.covers(lock.Namespace) }) {
		return c.ExplainWorkload(ctx, object)
	}
	return c.ExplainFrom(ctx, b.snapshotWithGuests(ctx, c, locks...), object)
}
