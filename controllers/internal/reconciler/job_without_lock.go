package reconciler

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// requestOfJobWithoutHold returns the request of a Job that may have pods according to the cache, from a live read. If
// the Job has been deleted since, its pods still block the lock.
func (l *loader) requestOfJobWithoutHold(ctx context.Context, entry queue.Entry, job *batchv1.Job) (*protocol.Request, error) {
	live, err := liveJob(ctx, l.live, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if err != nil || live != nil && jobstate.Of(live).Finished {
		return nil, err
	}
	if live == nil || live.DeletionTimestamp != nil {
		return l.requestOfDeletedJob(ctx, entry)
	}
	live, running, err := l.confirmRunsWithoutLock(ctx, live)
	if err != nil || live == nil {
		return nil, err
	}
	l.Jobs[entry.UID] = live
	return l.annotatedRequest(live, running), nil
}

// confirmRunsWithoutLock confirms that an active Job, as read from the API server, runs without its lock. It returns the
// Job, or nil if that no longer requests the lock, and whether it may have pods. For a stopped Job it lists the pods,
// because the Job's status may lag.
//
// A grant precedes the Job's start, so the Job is read before the lock. If the lock has changed since the snapshot,
// the Job may now hold it, and the result is ErrStale.
func (l *loader) confirmRunsWithoutLock(ctx context.Context, live *batchv1.Job) (*batchv1.Job, bool, error) {
	if idle, err := l.isEndingWithoutPods(ctx, live); idle || err != nil {
		return nil, false, err
	}
	if jobstate.Of(live).Stopped {
		ended, err := l.podsEnded(ctx, live.UID)
		if ended {
			l.learned.set(live.UID, queue.NoFinding)
		}
		return live, !ended, err
	}
	lock := &v1alpha1.DistLock{}
	if err := l.live.Get(ctx, l.Key, lock); client.IgnoreNotFound(err) != nil {
		return nil, false, fmt.Errorf("reading DistLock %s: %w", l.Key, err)
	}
	if lock.ResourceVersion != l.Lock.ResourceVersion {
		return nil, false, fmt.Errorf("checking DistLock %s for Job %s: %w", l.Key, live.Name, ErrStale)
	}
	l.learned.set(live.UID, queue.PodsWithoutLock)
	return live, true, nil
}

// isEndingWithoutPods reports whether a Job without a hold has no pod and is about to finish.
func (l *loader) isEndingWithoutPods(ctx context.Context, job *batchv1.Job) (bool, error) {
	if jobstate.Of(job).Decided {
		ended, err := l.podsEnded(ctx, job.UID)
		if ended {
			l.learned.set(job.UID, queue.Finished)
		}
		return ended, err
	}
	// An older replica releases a lock as soon as the Job's only pod has succeeded. Nothing is recorded here, so the
	// Job is rechecked until it has finished.
	if known, _ := l.index.Find(l.Key, job.UID); known.Finding != queue.HoldEnded {
		return false, nil
	}
	live, err := liveJobState(ctx, l.live, job)
	if err != nil || !live.Completing && !live.Decided {
		return false, err
	}
	l.recheckAfter(countingInterval)
	return l.podsEnded(ctx, job.UID)
}

// requestOfDeletedJob returns a request that blocks the lock while a deleted Job without a hold still has pods.
//
// It lists the pods even if the index knows of none. The Job may have been deleted before this replica started, so that
// only the stored queue names it, and its status does not count orphaned pods.
func (l *loader) requestOfDeletedJob(ctx context.Context, entry queue.Entry) (*protocol.Request, error) {
	now, _ := l.index.Find(l.Key, entry.UID)
	owner := protocol.JobOwner(entry.Name, entry.UID)
	if _, holds := l.State.Hold(owner); holds || now.Finding == queue.Finished || !isValidRef(entry.Ref(), l.Key.Namespace) {
		return nil, nil
	}
	var ended bool
	var err error
	if now.MayHavePods() {
		ended, err = l.podsOfJobWithoutHoldEnded(ctx, now)
	} else {
		ended, err = l.podsEnded(ctx, entry.UID)
	}
	if err != nil || ended {
		return nil, err
	}
	return l.blockingRequest(owner, entry.Ref()), nil
}

// podsOfJobWithoutHoldEnded is like podsOfDeletedJobEnded for a Job without a hold.
func (l *loader) podsOfJobWithoutHoldEnded(ctx context.Context, entry queue.Entry) (ended bool, err error) {
	if seen := l.tracker.Job(entry.UID); entry.MayCreatePods() && entry.Finding != queue.HoldEnded && seen.Pods != protocol.NoMorePods {
		ended, err = l.podsOfDeletedJobEnded(ctx, entry.UID, seen.Started)
	} else {
		ended, err = l.podsEnded(ctx, entry.UID)
	}
	if ended {
		l.learned.set(entry.UID, queue.Finished)
		l.learned.drainedJobs = append(l.learned.drainedJobs, entry.UID)
	}
	return ended, err
}

// blockingRequest returns an Exclusive request for a Job that may have pods, and whose request is unknown.
func (l *loader) blockingRequest(owner string, ref *v1alpha1.ObjectRef) *protocol.Request {
	return &protocol.Request{
		Waiter:  protocol.NewWaiter(l.Lock.Spec, owner, new(v1alpha1.Exclusive), nil, nil, ref),
		Running: true,
	}
}

// suspendWithoutLock suspends the Jobs that run without the lock. They stay at the head of the queue until their
// pods have ended, which blocks other grants.
func (w *jobWriter) suspendWithoutLock(ctx context.Context, d *decision) []error {
	var errs []error
	for _, req := range d.Effects.Waiting {
		if !req.Running {
			break // running requests sort first
		}
		if job := d.Jobs[req.Ref.UID]; job != nil && jobstate.Of(job).CanStart() {
			errs = append(errs, w.suspendStarted(ctx, job))
		}
	}
	return errs
}

func (w *jobWriter) suspendStarted(ctx context.Context, job *batchv1.Job) error {
	if !jobstate.Of(job).Started {
		return nil // the Job's start triggers another reconcile
	}
	return w.patcher.Patch(ctx, job, append(objects.TestUnchanged(job, false), objects.Set("/spec/suspend", true)))
}
