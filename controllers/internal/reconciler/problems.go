package reconciler

// This file sets the metrics for requests that wait until someone intervenes. It runs in each reconcile, and only
// alerts depend on it. A guest is a waiter from a namespace other than the lock's.

import (
	"context"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// recordRequesters tells the metrics whether only other namespaces are requesting a lock. It must precede the lock's problems.
func (r *Reconciler) recordRequesters(lock types.NamespacedName) {
	isOwn := func(namespace string) bool { return namespace == lock.Namespace }
	onlyGuests := !r.replica.Index.AnyFrom(lock, isOwn) && r.replica.Index.IsRequested(lock)
	r.metrics.SetOnlyGuests(lock, onlyGuests)
}

// recordBlockedRequests updates the metrics for the requests that wait until someone intervenes.
func (r *Reconciler) recordBlockedRequests(d *decision) {
	// A namespace gets the same series whether the lock is missing, is out of scope or does not allow it.
	isHiddenFrom := func(namespace string) bool {
		exists := d.Lock != nil && !d.State.Missing
		return namespace != "" && (!exists || !d.allowsNamespace(namespace))
	}
	hidden := r.replica.Index.CountGuests(d.Key)
	for namespace := range hidden {
		if !isHiddenFrom(namespace) || !r.scope.Contains(namespace) {
			delete(hidden, namespace)
		}
	}
	r.metrics.SetHiddenLock(d.Key, hidden)

	causes := sets.New[diagnosis.Cause]()
	guests := map[diagnosis.Cause][]string{} // the other namespaces whose requests have each cause
	for _, req := range append(d.Effects.NotGranted(), d.Effects.MultiLockReady...) {
		namespace := protocol.NamespaceOf(req.Ref, "")
		if isHiddenFrom(namespace) {
			continue
		}
		situation := diagnosis.Situation{State: d.State, Namespace: d.Key.Namespace, Hub: d.Hub.responses[req.Owner]}
		cause := situation.Explain(req).Cause
		causes.Insert(cause)
		if namespace != "" && namespace != d.Key.Namespace {
			guests[cause] = append(guests[cause], namespace)
		}
	}
	// A rejected request has a series in its own namespace, and in that of its lock.
	setRejection := func(problem metrics.Problem, cause diagnosis.Cause) {
		r.metrics.SetProblem(d.Key, problem, causes.Has(cause))
		r.metrics.SetGuestProblem(d.Key, problem, guests[cause])
	}
	setRejection(metrics.RequestRejected, diagnosis.CauseRejected)
	awaitsRejectedUpdate := d.UpdateRejection != nil && causes.Has(diagnosis.CauseBehindParent)
	r.metrics.SetProblem(d.Key, metrics.Repair, awaitsRejectedUpdate || causes.HasAny(diagnosis.CauseDeleted, diagnosis.CauseNoToken))
	// An unknown or unreachable hub has its own alert.
	r.metrics.SetProblem(d.Key, metrics.HubUnavailable, causes.Has(diagnosis.CauseHubUnavailable) && d.Hub.Available())
	// Clearing the series for each retry would keep its alert from firing.
	if causes.Has(diagnosis.CauseHubRejected) || !d.awaitsHubResponse() {
		setRejection(metrics.HubRejected, diagnosis.CauseHubRejected)
	}
}

// oldestRestartedJob returns the creation time of the oldest unfinished Job that the lock's current maxHoldSeconds has
// stopped and requeued, on this replica's clock. It returns zero if there is none.
func (r *Reconciler) oldestRestartedJob(ctx context.Context, d *decision) time.Time {
	if d.Stored.Spec.MaxHoldSeconds == nil {
		return time.Time{}
	}
	created := r.replica.Index.OldestRestarted(d.Key, *d.Stored.Spec.MaxHoldSeconds)
	if created.IsZero() {
		return created
	}
	age := estimateServerTime(ctx, r.server).Sub(created)
	return r.cluster.Clock.Now().Add(-age)
}

// awaitsHubResponse reports whether the lock's hub has yet to respond to a waiter.
func (d *decision) awaitsHubResponse() bool {
	return d.Hub.Available() && slices.ContainsFunc(d.Effects.Waiting, func(req protocol.Request) bool {
		return d.Hub.responses[req.Owner].Cause == ""
	})
}

// hasHeldBackBacklog reports whether a CronJob's held-back runs need an alert. No change of a CronJob
// enqueues a lock, so it also schedules another check.
func (r *Reconciler) hasHeldBackBacklog(ctx context.Context, d *decision) bool {
	for name, runs := range r.replica.Index.HeldBackRuns(d.Key) {
		d.recheckAfter(cronJobPollInterval)
		var cron batchv1.CronJob
		err := r.cluster.Client.Get(ctx, name, &cron, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
		if err == nil && r.needAlert(ctx, &cron, runs) {
			return true
		}
	}
	return false
}

// needAlert judges the held-back runs of one CronJob, given the queue.Entry.PausedAt of each.
func (r *Reconciler) needAlert(ctx context.Context, cron *batchv1.CronJob, runs []int64) bool {
	byTemplate := 0
	for _, pausedAt := range runs {
		if pausedAt == 0 {
			byTemplate++
		} else if diagnosis.HasPauseStoppedCronJob(cron, time.Unix(pausedAt, 0), estimateServerTime(ctx, r.server)) {
			return true
		}
	}
	return byTemplate > 0 && diagnosis.IsHeldBackBacklog(cron, byTemplate)
}
