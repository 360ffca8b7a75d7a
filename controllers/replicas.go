package controllers

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Every replica serves every lock, so when one is killed, nobody has to wait for an election.
// The leader acts at once. The others act a moment later, and mostly find that all is done. If
// two act at the same time, one of the writes is refused (rule: one way to write).

// followerDelay is how much later a replica acts that doesn't lead. Up to two fifths are added, so
// that the others don't all act at once.
const followerDelay = 300 * time.Millisecond

// replicaQueue is the queue of locks to look at. Those that somebody wants come first: after a start
// there may be thousands. While this replica doesn't lead, each lock waits for a moment longer.
type replicaQueue struct {
	priorityqueue.PriorityQueue[reconcile.Request]
	leads    func() bool
	isUrgent func(lock types.NamespacedName) bool
}

func (r *Reconciler) newQueue(name string, limiter workqueue.TypedRateLimiter[reconcile.Request]) workqueue.TypedRateLimitingInterface[reconcile.Request] {
	q := &replicaQueue{leads: r.Leads, isUrgent: r.engine.IsUrgent, PriorityQueue: priorityqueue.New(name, func(o *priorityqueue.Opts[reconcile.Request]) { o.RateLimiter = limiter })}
	r.engine.Wake = func(lock types.NamespacedName) {
		q.PriorityQueue.AddWithOpts(priorityqueue.AddOpts{Priority: new(1)}, reconcile.Request{NamespacedName: lock})
	}
	return q
}

// AddWithOpts implements priorityqueue.PriorityQueue. All other ways to add a lock end here.
func (q *replicaQueue) AddWithOpts(o priorityqueue.AddOpts, locks ...reconcile.Request) {
	if !q.leads() {
		o.After += wait.Jitter(followerDelay, 0.4)
	}
	for _, lock := range locks {
		o.Priority = new(0)
		if q.isUrgent(lock.NamespacedName) {
			o.Priority = new(1)
		}
		q.PriorityQueue.AddWithOpts(o, lock)
	}
}

// Add implements workqueue.TypedInterface.
func (q *replicaQueue) Add(lock reconcile.Request) { q.AddWithOpts(priorityqueue.AddOpts{}, lock) }

// AddAfter implements workqueue.TypedDelayingInterface.
func (q *replicaQueue) AddAfter(lock reconcile.Request, after time.Duration) {
	q.AddWithOpts(priorityqueue.AddOpts{After: after}, lock)
}

// AddRateLimited implements workqueue.TypedRateLimitingInterface.
func (q *replicaQueue) AddRateLimited(lock reconcile.Request) {
	q.AddWithOpts(priorityqueue.AddOpts{RateLimited: true}, lock)
}

// onElection looks at all locks that somebody wants, once this replica leads. From then on, it is
// the one that tells people why they wait.
func (r *Reconciler) onElection(ctx context.Context, q workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	go func() {
		select {
		case <-r.Elected:
		case <-ctx.Done():
			return
		}
		r.engine.OnElection(q)
	}()
	return nil
}
