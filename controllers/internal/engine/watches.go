package engine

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
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Each watch first notes what it shows, in the order of the events, and then wakes the
// reconciler of the lock. So the reconciler always sees what woke it.

type workQueue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// watchOf calls onChange with each object that a watch shows, and with the version before
// it; the zero value stands for none. It calls onDelete with each object that is gone;
// known says whether last is really its last version. If a watch was interrupted, it shows
// an object that was deleted and created again as a change. watchOf then calls both.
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

func wake(q workQueue, lock types.NamespacedName) { q.Add(reconcile.Request{NamespacedName: lock}) }

// OnLocks returns the handler for DistLock events.
func (r *Engine) OnLocks() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *v1alpha1.DistLock) {
		if !r.Seen.IsOld(now) { // an old version comes after a live read that showed a newer one
			r.Observe(now)
		}
		wake(q, client.ObjectKeyFromObject(now))
		wakeAll(q, r.Keys.Observe(now))
		edited := before != nil && before.Generation != now.Generation && (before.Spec.PerKey || now.Spec.PerKey)
		if now.Spec.PerKey && before == nil || edited {
			r.wakeThoseForKeys(q, now)
		}
		if edited {
			r.wakeExistingKeys(q, now)
		}
		r.wakeWantedTogether(q, now)
		if before != nil && len(before.Status.Holders) > 0 && len(now.Status.Holders) == 0 {
			r.wakeThoseInSession(q, now)
		}
	}, func(q workQueue, last *v1alpha1.DistLock, _ bool) {
		r.Seen.ForgetLock(last.UID)
		r.Told.Forget(last.UID)
		key := client.ObjectKeyFromObject(last)
		if !r.Keys.Evicting(key) || r.IsWanted(key) { // an evicted key leaves nothing to do
			wake(q, key)
		}
		wakeAll(q, r.Keys.Forget(key))
		r.wakeWantedTogether(q, last)
		r.wakeThoseInSession(q, last)
	})
}

// wakeThoseInSession wakes the locks whose holds end because a lock was a session, and is not held
// any more. There may be thousands of them. So those that nobody wants come one after the other, and
// hold up no other lock.
func (r *Engine) wakeThoseInSession(q workQueue, session *v1alpha1.DistLock) {
	var bound v1alpha1.DistLockList
	err := r.Client.List(context.Background(), &bound, client.InNamespace(session.Namespace), client.UnsafeDisableDeepCopy,
		client.MatchingFields{gather.SessionIndex: string(session.UID)}, client.DisableReadYourWritesConsistency)
	if err != nil { // the cache is not there yet, and will show all locks when it is
		return
	}
	for i := range bound.Items {
		lock := client.ObjectKeyFromObject(&bound.Items[i])
		if r.IsWanted(lock) {
			wake(q, lock)
		} else {
			q.AddAfter(reconcile.Request{NamespacedName: lock}, r.unwanted.Reserve().Delay())
		}
	}
}

// wakeWantedTogether wakes the locks that somebody wants together with this one. It may be their
// turn now, or somebody has got this one and joins the queue of another.
func (r *Engine) wakeWantedTogether(q workQueue, lock *v1alpha1.DistLock) {
	for _, a := range r.Contenders.MultiLockWaiters(client.ObjectKeyFromObject(lock), protocol.Limits.MultiLock) {
		for _, name := range protocol.LockNames(a.Locks) {
			wake(q, types.NamespacedName{Namespace: lock.Namespace, Name: name})
		}
	}
}

// wakeThoseForKeys wakes the locks for keys of a lock that somebody wants. They can be made now.
func (r *Engine) wakeThoseForKeys(q workQueue, parent *v1alpha1.DistLock) {
	isForKey := func(name string) bool { return protocol.ParentOf(name) == parent.Name }
	for _, lock := range r.Contenders.Locks(parent.Namespace, isForKey) {
		wake(q, lock)
	}
}

// wakeExistingKeys wakes the locks that were created for a parent's keys, so that they follow it.
func (r *Engine) wakeExistingKeys(q workQueue, parent *v1alpha1.DistLock) {
	var locks v1alpha1.DistLockList
	err := r.Client.List(context.Background(), &locks, client.InNamespace(parent.Namespace), client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	if err != nil { // the cache is not there yet, and will show all locks when it is
		return
	}
	for i := range locks.Items {
		if owner := protocol.MadeFor(&locks.Items[i]); owner != nil && owner.UID == parent.UID {
			wake(q, client.ObjectKeyFromObject(&locks.Items[i]))
		}
	}
}

// Transform must see each Job, pod and claim before it is cached. It removes what the
// controller doesn't read, and notes who asks for which lock.
func (r *Engine) Transform(obj any) (any, error) {
	objects.Strip(obj)
	switch o := obj.(type) {
	case *batchv1.Job:
		r.Seen.NoteDone(o.UID, objects.FactsOf(o).Done())
		for _, lock := range objects.LocksOf(o) {
			r.Contenders.Update(lock, objects.ContenderOfJob(o))
		}
	case *v1alpha1.LockClaim:
		if protocol.ClaimIsDone(o) && o.Status.FencingToken != 0 {
			r.Seen.NoteDone(o.UID, o.Spec.Once)
		}
		for _, lock := range objects.LocksOfClaim(o) {
			r.Contenders.Update(lock, objects.ContenderOfClaim(o))
		}
	}
	return obj, nil
}

// OnClaims returns the handler for LockClaim events.
func (r *Engine) OnClaims() handler.EventHandler {
	return watchOf(func(q workQueue, _, now *v1alpha1.LockClaim) {
		if now.Spec.RenewSeconds != nil {
			r.Seen.UnrenewedFor(now)
		}
		wakeAll(q, objects.LocksOfClaim(now))
	}, func(q workQueue, last *v1alpha1.LockClaim, _ bool) {
		for _, lock := range objects.LocksOfClaim(last) {
			r.Contenders.Remove(lock, last.UID)
		}
		r.Seen.ForgetJob(last.UID)
		r.Told.Forget(last.UID)
		wakeAll(q, objects.LocksOfClaim(last))
	})
}

// OnJobs returns the handler for Job events.
func (r *Engine) OnJobs() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *batchv1.Job) {
		f := objects.FactsOf(now)
		if before != nil {
			was := objects.FactsOf(before)
			if f == was && objects.SameAnnotations(before, now) {
				return // a change of anything else wakes nobody
			}
			if was.Lock != f.Lock {
				for _, lock := range objects.LocksOf(before) {
					r.Contenders.Remove(lock, before.UID)
				}
				wakeAll(q, objects.LocksOf(before))
			}
		}
		r.Seen.ObserveJob(now.UID, f)
		wakeAll(q, objects.LocksOf(now))
	}, func(q workQueue, last *batchv1.Job, known bool) {
		if !r.InScope(last.Namespace) {
			r.forgetJob(q, last)
			return
		}
		var f objects.JobFacts
		if known {
			f = objects.FactsOf(last)
		}
		podsLeft := false
		for _, lock := range objects.LocksOf(last) {
			podsLeft = r.Contenders.ObjectDeleted(lock, last.UID) || podsLeft
		}
		r.Seen.JobDeleted(last.UID, f, podsLeft)
		r.Told.Forget(last.UID)
		wakeAll(q, objects.LocksOf(last))
	})
}

// forgetJob removes a Job whose namespace has left the scope. It was not deleted, so no grace period begins.
func (r *Engine) forgetJob(q workQueue, job *batchv1.Job) {
	for _, lock := range objects.LocksOf(job) {
		r.Contenders.Remove(lock, job.UID)
		wake(q, lock)
	}
	r.Seen.ForgetJob(job.UID)
	r.Told.Forget(job.UID)
}

func wakeAll(q workQueue, locks []types.NamespacedName) {
	for _, lock := range locks {
		wake(q, lock)
	}
}

// OnPods wakes the lock that a pod names when the pod has ended, is stuck or is gone. The watch may
// show a pod for the first time when it has ended already.
func (r *Engine) OnPods() handler.EventHandler {
	return watchOf(func(q workQueue, before, now *corev1.Pod) {
		before = cmp.Or(before, &corev1.Pod{})
		if objects.Terminal(now) && !objects.Terminal(before) || now.Status.Reason != before.Status.Reason {
			wakeAll(q, objects.LocksOf(now))
		}
	}, func(q workQueue, last *corev1.Pod, _ bool) { wakeAll(q, objects.LocksOf(last)) })
}

// OnElection wakes every requested lock when this replica becomes the leader, which reports to waiters.
func (r *Engine) OnElection(q workQueue) {
	r.Told.ForgetAll()
	wakeAll(q, r.Contenders.TellAll())
}
