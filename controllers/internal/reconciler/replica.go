package reconciler

// This file connects the watches to a replica's memory: the queue index, the pods that may be running, and the tracker.
// Transform runs for each version of an object before the cache stores it, so the index knows every request that the
// cache has. observeLock runs for the versions of a lock that the watch or a read returns, and tells the index which
// holds have ended. Without that, a leased claim whose hold has ended could be queued and granted the lock again.
//
// None of this memory is stored. A new replica rebuilds what it can from its first lists.

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/keys"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// ReplicaState is what a replica remembers between reconciles. Watch events, the stages of read and the writers update it. It
// is safe for concurrent use.
//
// A stage must record what it has learned about an object before it reads the next one. A late update can undo a watch
// event, or miss an entry that the event has removed.
type ReplicaState struct {
	Index    *queue.Index
	Pods     *queue.Pods
	Tracker  *tracker.Tracker
	Keys     *keys.Index
	Reported *events.Deduplicator
	clock    clock.PassiveClock
}

// NewReplicaState returns the ReplicaState of a replica that has observed nothing yet.
func NewReplicaState(c *Cluster) *ReplicaState {
	return &ReplicaState{
		Index: queue.NewIndex(), Pods: &queue.Pods{}, Tracker: tracker.New(c.Clock), Keys: keys.NewIndex(),
		Reported: events.NewDeduplicator(c.Leads), clock: c.Clock,
	}
}

// startGrace starts the grace period of a deleted Job.
func (s *ReplicaState) startGrace(lock types.NamespacedName, job *v1alpha1.ObjectRef) {
	s.Index.UpdateJob(lock, job, func(r protocol.JobRecord) protocol.JobRecord { return r.StartGrace(s.clock.Now()) })
}

// observeLock records a version of a lock, and the holds and requests that have ended since the previous one.
func (s *ReplicaState) observeLock(lock *v1alpha1.DistLock) {
	key := client.ObjectKeyFromObject(lock)
	ended, left := s.Tracker.ObserveLock(lock)
	for _, uid := range ended {
		if isRegranted(lock, uid) {
			continue
		}
		s.Index.MarkHoldEnded(key, uid)
		if _, indexed := s.Index.Find(key, uid); !indexed {
			s.Reported.Forget(uid) // an event may have been recorded after the Job's deletion
		}
	}
	for _, uid := range left {
		s.noteEndedRequest(key, uid)
	}
}

// Transform strips each object before it is cached, and then indexes it. The indexes see only stripped objects, so it
// makes no difference whether the informer has stripped an object already.
func (s *ReplicaState) Transform(obj any) (any, error) {
	if o, ok := obj.(client.Object); ok && objects.IsOutOfScope(o) {
		s.forgetRequester(o) // not in the handler, which could run after the namespace has returned
		return obj, nil
	}
	objects.Strip(obj)
	switch o := obj.(type) {
	case *corev1.Pod:
		s.indexPod(o)
	case *batchv1.Job:
		s.Tracker.RecordSuccess(o.UID, workload.StateOf(o).SucceededWork())
		for _, lock := range objects.LocksOf(o) {
			s.Index.Update(lock, objects.EntryOfJob(o))
		}
	case *v1alpha1.LockClaim:
		if lockclaim.IsDone(o) && o.Status.FencingToken != 0 {
			s.Tracker.RecordSuccess(o.UID, o.Spec.Once)
		}
		for _, lock := range objects.LocksOfClaim(o) {
			s.Index.Update(lock, objects.EntryOfClaim(o))
		}
	}
	return obj, nil
}

// indexPod records whether a pod may be running.
func (s *ReplicaState) indexPod(pod *corev1.Pod) {
	if workload.IsTerminal(pod) {
		s.Pods.Remove(objects.LocksOf(pod), pod.UID)
	} else if job := workload.JobOfPod(pod); job != nil {
		for _, lock := range objects.LocksOf(pod) {
			if protocol.NamespaceOf(job, lock.Namespace) == pod.Namespace { // a hand-written list can name any namespace
				s.Pods.Add(lock, pod.UID, job)
			}
		}
	}
}

// forgetRequester removes a Job, claim or pod without starting a grace period for its pods.
func (s *ReplicaState) forgetRequester(o client.Object) {
	var locks []types.NamespacedName
	switch o := o.(type) {
	case *batchv1.Job:
		locks = objects.LocksOf(o)
	case *v1alpha1.LockClaim:
		locks = objects.LocksOfClaim(o)
	case *corev1.Pod:
		s.Pods.Remove(objects.LocksOf(o), o.UID)
		return
	default:
		return
	}
	for _, lock := range locks {
		s.Index.Remove(lock, o.GetUID())
	}
	s.Tracker.Forget(o.GetUID())
	s.Reported.Forget(o.GetUID())
}
