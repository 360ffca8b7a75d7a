package reconciler

import (
	"cmp"
	"context"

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
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each handler records its event before it enqueues the lock, so a reconcile always sees what triggered it.

type workQueue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// watchOf adapts two callbacks to an event handler. onChange gets the zero value as before for a new object. For
// onDelete, known reports whether last is the final state. An update that changes the UID, as after an interrupted
// watch, calls both.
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
func (r *Reconciler) OnLocks() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *v1alpha1.DistLock) {
		if !r.Tracker.IsOutdated(now) { // a live read may have returned a newer version
			r.observeLock(now)
		}
		enqueue(q, client.ObjectKeyFromObject(now))
		enqueueAll(q, r.Keys.Observe(now))
		edited := before != nil && before.Generation != now.Generation && (before.Spec.PerKey || now.Spec.PerKey)
		if now.Spec.PerKey && before == nil || edited {
			r.enqueueRequestedKeys(q, now)
		}
		if edited {
			r.enqueueExistingKeys(q, now)
		}
		r.enqueueMultiLockPeers(q, now)
		if before != nil && len(before.Status.Holders) > 0 && len(now.Status.Holders) == 0 {
			r.enqueueSessionLocks(q, now)
		}
	}, func(q workQueue, last *v1alpha1.DistLock, _ bool) {
		r.Tracker.ForgetLock(last.UID)
		r.reported.Forget(last.UID)
		key := client.ObjectKeyFromObject(last)
		if !r.Keys.Evicting(key) || r.IsRequested(key) { // an evicted key leaves nothing to do
			enqueue(q, key)
		}
		enqueueAll(q, r.Keys.Forget(key))
		r.enqueueMultiLockPeers(q, last)
		r.enqueueSessionLocks(q, last)
	})
}

// Transform strips each object before it is cached, and indexes its lock requests.
func (r *Reconciler) Transform(obj any) (any, error) {
	if o, ok := obj.(client.Object); ok && objects.IsOutOfScope(o) {
		r.forgetRequester(o) // not in the handler, which could run after the namespace has returned
		return obj, nil
	}
	objects.Strip(obj)
	switch o := obj.(type) {
	case *batchv1.Job:
		r.Tracker.RecordSuccess(o.UID, jobstate.Of(o).SucceededWork())
		for _, lock := range objects.LocksOf(o) {
			r.Index.Update(lock, objects.EntryOfJob(o))
		}
	case *v1alpha1.LockClaim:
		if protocol.ClaimIsDone(o) && o.Status.FencingToken != 0 {
			r.Tracker.RecordSuccess(o.UID, o.Spec.Once)
		}
		for _, lock := range objects.LocksOfClaim(o) {
			r.Index.Update(lock, objects.EntryOfClaim(o))
		}
	}
	return obj, nil
}

// OnClaims returns the handler for LockClaim events.
func (r *Reconciler) OnClaims() handler.EventHandler {
	return watchOf(func(q workQueue, _, now *v1alpha1.LockClaim) {
		if protocol.RenewalPeriod(now) > 0 {
			r.Tracker.ObserveRenewal(now)
		}
		enqueueAll(q, objects.LocksOfClaim(now))
	}, func(q workQueue, last *v1alpha1.LockClaim, _ bool) {
		if !objects.IsOutOfScope(last) {
			r.forgetRequester(last)
		}
		enqueueAll(q, objects.LocksOfClaim(last))
	})
}

// OnJobs returns the handler for Job events.
func (r *Reconciler) OnJobs() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *batchv1.Job) {
		f := jobstate.Of(now)
		if before != nil {
			was := jobstate.Of(before)
			if f == was && objects.SameAnnotations(before, now) {
				return // no relevant field has changed
			}
			if was.Lock != f.Lock {
				for _, lock := range objects.LocksOf(before) {
					r.Index.Remove(lock, before.UID)
				}
				enqueueAll(q, objects.LocksOf(before))
			}
		}
		r.Tracker.ObserveJob(now.UID, f)
		enqueueAll(q, objects.LocksOf(now))
	}, func(q workQueue, last *batchv1.Job, known bool) {
		defer enqueueAll(q, objects.LocksOf(last))
		if objects.IsOutOfScope(last) {
			return
		}
		if !r.InScope(last.Namespace) {
			r.forgetRequester(last)
			return
		}
		var f protocol.JobState
		if known {
			f = jobstate.Of(last)
		}
		podsLeft := false
		for _, lock := range objects.LocksOf(last) {
			podsLeft = r.Index.MarkDeleted(lock, last.UID) || podsLeft
		}
		r.Tracker.JobDeleted(last.UID, f, podsLeft)
		r.reported.Forget(last.UID)
	})
}

// forgetRequester removes a Job or claim without starting a grace period for its pods.
func (r *Reconciler) forgetRequester(o client.Object) {
	var locks []types.NamespacedName
	switch o := o.(type) {
	case *batchv1.Job:
		locks = objects.LocksOf(o)
	case *v1alpha1.LockClaim:
		locks = objects.LocksOfClaim(o)
	default:
		return
	}
	for _, lock := range locks {
		r.Index.Remove(lock, o.GetUID())
	}
	r.Tracker.ForgetJob(o.GetUID())
	r.reported.Forget(o.GetUID())
}

// OnPods returns the handler for Pod events. It enqueues a pod's locks when the pod ends, gets stuck or is deleted. A
// pod may already have ended when it is first observed.
func (r *Reconciler) OnPods() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *corev1.Pod) {
		before = cmp.Or(before, &corev1.Pod{})
		if objects.IsTerminal(now) && !objects.IsTerminal(before) || now.Status.Reason != before.Status.Reason {
			enqueueAll(q, objects.LocksOf(now))
		}
	}, func(q workQueue, last *corev1.Pod, _ bool) { enqueueAll(q, objects.LocksOf(last)) })
}

// OnElection wakes every requested lock when this replica becomes the leader, which reports to waiters.
func (r *Reconciler) OnElection(q workQueue) {
	r.reported.ForgetAll()
	enqueueAll(q, r.Index.ResetAllReported())
}

// FindDeletedHolders starts the grace period of each holder's Job that was deleted before this replica started (rule:
// pods before the next). Otherwise it would start only when the replica first reconciles the lock.
func (r *Reconciler) FindDeletedHolders(ctx context.Context) {
	var locks v1alpha1.DistLockList
	if err := r.Cluster.Client.List(ctx, &locks, client.UnsafeDisableDeepCopy); err != nil {
		log.FromContext(ctx).Error(err, "can't list the locks; holds of deleted Jobs are found later")
	}
	for _, l := range diagnosis.Pointers(locks.Items) {
		for _, h := range l.Status.Holders {
			if queue.KindOf(h.Ref) != queue.Job {
				continue
			}
			if _, exists := r.Index.Find(client.ObjectKeyFromObject(l), h.Ref.UID); exists {
				continue
			}
			if job, err := r.liveJob(ctx, h.Ref, l.Namespace); err == nil && job == nil {
				r.observeLock(l)
				r.Tracker.MarkEnded(l.Namespace, h.Ref.UID)
			}
		}
	}
}
