package reconciler

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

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
	for _, req := range append(d.Effects.NotGranted(), d.Effects.MultiLockReady...) {
		if !isHiddenFrom(protocol.NamespaceOf(req.Ref, "")) {
			situation := diagnosis.Situation{State: d.State, Namespace: d.Key.Namespace, Hub: d.Hub.responses[req.Owner]}
			causes.Insert(situation.Explain(req).Cause)
		}
	}
	r.metrics.SetProblem(d.Key, metrics.RequestRejected, causes.Has(diagnosis.CauseRejected))
	r.metrics.SetProblem(d.Key, metrics.Repair, causes.HasAny(diagnosis.CauseDeleted, diagnosis.CauseNoToken))
	// An unknown or unreachable hub has its own alert.
	r.metrics.SetProblem(d.Key, metrics.HubUnavailable, causes.Has(diagnosis.CauseHubUnavailable) && d.Hub.Available())
	// Clearing the series for each retry would keep its alert from firing.
	if rejected := causes.Has(diagnosis.CauseHubRejected); rejected || !d.awaitsHubResponse() {
		r.metrics.SetProblem(d.Key, metrics.HubRejected, rejected)
	}
}

// awaitsHubResponse reports whether the lock's hub has yet to respond to a waiter.
func (d *decision) awaitsHubResponse() bool {
	return d.Hub.Available() && slices.ContainsFunc(d.Effects.Waiting, func(req protocol.Request) bool {
		return d.Hub.responses[req.Owner].Cause == ""
	})
}
