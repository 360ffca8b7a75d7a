package reconciler

// This file decides which locks to reconcile after a change to a lock, claim, Job or pod. The informers call its
// handlers on every replica. Most locks are not polled, so a relevant change that enqueued nothing could leave waiters
// in front of a free lock (rule: progress).
//
// The handlers also record what a later reconcile could no longer read, such as the final state of a deleted Job, and
// when a renewal arrived.

import (
	"cmp"
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Watches provides the event handlers of a replica, which update its ReplicaState and enqueue the affected locks. Each
// handler records its event first, so a reconcile always sees what triggered it.
type Watches struct {
	Cluster *Cluster
	Replica *ReplicaState
	Scope   Scope
}

type workQueue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// watchOf adapts two callbacks to an event handler. For a new object, onChange gets a zero previous value. The last
// argument of onDelete is false if the final state is unknown. An update that changes the UID is handled as a deletion
// followed by a creation.
func watchOf[T client.Object](onChange func(q workQueue, before, now T), onDelete func(q workQueue, last T, known bool)) handler.EventHandler {
	var none T
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, q workQueue) { onChange(q, none, e.Object.(T)) },
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, q workQueue) {
			before := e.ObjectOld.(T)
			if before.GetUID() != e.ObjectNew.GetUID() {
				onDelete(q, before, false)
				before = none
			}
			onChange(q, before, e.ObjectNew.(T))
		},
		DeleteFunc: func(_ context.Context, e event.DeleteEvent, q workQueue) {
			onDelete(q, e.Object.(T), !e.DeleteStateUnknown)
		},
	}
}

func enqueue(q workQueue, lock types.NamespacedName) { q.Add(reconcile.Request{NamespacedName: lock}) }

func enqueueAll(q workQueue, locks []types.NamespacedName) {
	for _, lock := range locks {
		enqueue(q, lock)
	}
}

// OnLocks returns the handler for DistLock events.
func (w *Watches) OnLocks() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *v1alpha1.DistLock) {
		if !w.Replica.Tracker.HasSeenNewer(now) { // a live read may have returned a newer version
			w.Replica.observeLock(now)
		}
		enqueue(q, client.ObjectKeyFromObject(now))
		enqueueAll(q, w.Replica.Keys.Observe(now))
		specChanged := before != nil && before.Generation != now.Generation
		edited := specChanged && (before.Spec.PerKey || now.Spec.PerKey)
		newParent := now.Spec.PerKey && before == nil
		if newParent || edited {
			w.enqueueRequestedKeys(q, now)
		}
		recreated := newParent && w.Replica.Keys.HasKeys(client.ObjectKeyFromObject(now))
		if edited || recreated {
			w.enqueueExistingKeys(q, now)
		}
		w.enqueueMultiLockPeers(q, now)
		if before != nil && len(before.Status.Holders) > 0 && len(now.Status.Holders) == 0 {
			w.enqueueSessionLocks(q, now)
		}
	}, func(q workQueue, last *v1alpha1.DistLock, _ bool) {
		w.Replica.Tracker.ForgetLock(last.UID)
		w.Replica.Reported.Forget(last.UID)
		key := client.ObjectKeyFromObject(last)
		if !w.Replica.Keys.Evicting(key) || w.Replica.Index.IsRequested(key) { // an evicted key leaves nothing to do
			enqueue(q, key)
		}
		enqueueAll(q, w.Replica.Keys.Forget(key))
		w.enqueueMultiLockPeers(q, last)
		w.enqueueSessionLocks(q, last)
	})
}

// OnClaims returns the handler for LockClaim events.
func (w *Watches) OnClaims() handler.EventHandler {
	return watchOf(func(q workQueue, _, now *v1alpha1.LockClaim) {
		if lockclaim.RenewalPeriod(now) > 0 {
			w.Replica.Tracker.ObserveRenewal(now)
		}
		if now.Spec.LeaseDurationSeconds != nil {
			w.Replica.Tracker.ObserveLeasedClaim(now)
		}
		enqueueAll(q, objects.LocksOfClaim(now))
	}, func(q workQueue, last *v1alpha1.LockClaim, known bool) {
		defer enqueueAll(q, objects.LocksOfClaim(last))
		if objects.IsOutOfScope(last) {
			return
		}
		w.Replica.forgetRequester(last)
		if known && last.Spec.LeaseDurationSeconds != nil {
			w.Replica.Tracker.RecordDeletion(last.UID)
		}
	})
}

// OnJobs returns the handler for Job events.
func (w *Watches) OnJobs() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *batchv1.Job) {
		f := workload.StateOf(now)
		if before != nil {
			was := workload.StateOf(before)
			if f == was && objects.SameAnnotations(before, now) {
				return // no relevant field has changed
			}
			if was.Lock != f.Lock {
				for _, lock := range objects.LocksOf(before) {
					w.Replica.Index.Remove(lock, before.UID)
				}
				enqueueAll(q, objects.LocksOf(before))
			}
		}
		for _, lock := range objects.LocksOf(now) {
			if _, indexed := w.Replica.Index.Find(lock, now.UID); indexed && f.Deleted {
				w.Replica.startGrace(lock, protocol.JobRef(now.Name, now.UID))
			}
		}
		enqueueAll(q, objects.LocksOf(now))
	}, func(q workQueue, last *batchv1.Job, known bool) {
		defer enqueueAll(q, objects.LocksOf(last))
		if objects.IsOutOfScope(last) {
			return
		}
		if !w.Scope.Contains(last.Namespace) {
			w.Replica.forgetRequester(last)
			return
		}
		for _, lock := range objects.LocksOf(last) {
			if _, indexed := w.Replica.Index.Find(lock, last.UID); indexed && known {
				w.Replica.Index.UpdateJob(lock, protocol.JobRef(last.Name, last.UID), func(r protocol.JobRecord) protocol.JobRecord {
					return r.ObserveDeletion(workload.StateOf(last))
				})
			}
			w.Replica.Index.MarkDeleted(lock, last.UID, w.Cluster.Clock.Now())
		}
		w.Replica.Tracker.Forget(last.UID)
		w.Replica.Reported.Forget(last.UID)
	})
}

// OnPods returns the handler for Pod events. It enqueues a pod's locks when the pod ends, gets stuck, begins to
// terminate or is removed. A pod may already have ended when it is first observed.
func (w *Watches) OnPods() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *corev1.Pod) {
		before = cmp.Or(before, &corev1.Pod{})
		if request.LockOf(before) != request.LockOf(now) { // only while the policies are missing
			dropped := slices.DeleteFunc(objects.LocksOf(before), func(lock types.NamespacedName) bool { return slices.Contains(objects.LocksOf(now), lock) })
			w.Replica.Pods.Remove(dropped, before.UID)
		}
		justEnded := workload.IsTerminal(now) && !workload.IsTerminal(before)
		hasNewDeadline := workload.IsTerminating(now) && !now.DeletionTimestamp.Equal(before.DeletionTimestamp)
		if justEnded || hasNewDeadline || now.Status.Reason != before.Status.Reason {
			enqueueAll(q, objects.LocksOf(now))
		}
	}, func(q workQueue, last *corev1.Pod, _ bool) {
		if !objects.IsOutOfScope(last) {
			w.Replica.forgetRequester(last)
		}
		enqueueAll(q, objects.LocksOf(last))
	})
}

// OnElection wakes every requested lock when this replica becomes the leader, which reports to waiters.
func (w *Watches) OnElection(q workQueue) {
	w.Replica.Reported.ForgetAll()
	enqueueAll(q, w.Replica.Index.ResetAllReported())
}

// FindDeletedHolders starts the grace period of each holder's Job that was deleted before this replica started (rule:
// pods before the next). Otherwise it would start only when the replica first reconciles the lock.
func (w *Watches) FindDeletedHolders(ctx context.Context) {
	var locks v1alpha1.DistLockList
	if err := w.Cluster.Client.List(ctx, &locks, client.UnsafeDisableDeepCopy); err != nil {
		log.FromContext(ctx).Error(err, "can't list the locks; holds of deleted Jobs are found later")
	}
	for i := range locks.Items {
		l := &locks.Items[i]
		for _, h := range l.Status.Holders {
			if !protocol.IsJob(h.Ref) {
				continue
			}
			if _, exists := w.Replica.Index.Find(client.ObjectKeyFromObject(l), h.Ref.UID); exists {
				continue
			}
			if job, err := liveJob(ctx, w.Cluster.Live, h.Ref, l.Namespace); err == nil && job == nil {
				w.Replica.observeLock(l)
				w.Replica.startGrace(client.ObjectKeyFromObject(l), h.Ref)
			}
		}
	}
}
