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

// confirmRunsWithoutLock uses live reads to confirm that a Job runs without its lock. It returns the current Job, or
// nil if that no longer requests the lock, and whether it may have pods. For a stopped Job it lists the pods, because
// the Job's status may lag.
//
// A grant precedes the Job's start, so the Job is read before the lock. If the lock has changed since the snapshot,
// the Job may now hold it, and the result is ErrStale.
func (r *Reconciler) confirmRunsWithoutLock(ctx context.Context, l *load, job *batchv1.Job) (*batchv1.Job, bool, error) {
	live, err := r.liveJob(ctx, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if err != nil || live == nil || !jobstate.Of(live).IsActive() {
		return nil, false, err
	}
	if idle, err := r.isEndingWithoutPods(ctx, l, live); idle || err != nil {
		return nil, false, err
	}
	if jobstate.Of(live).Stopped {
		ended, err := r.podsEnded(ctx, l, live.UID)
		if ended {
			r.Index.SetFinding(l.Key, live.UID, queue.NoFinding)
		}
		return live, !ended, err
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Cluster.Live.Get(ctx, l.Key, lock); client.IgnoreNotFound(err) != nil {
		return nil, false, fmt.Errorf("reading DistLock %s: %w", l.Key, err)
	}
	if lock.ResourceVersion != l.Lock.ResourceVersion {
		return nil, false, fmt.Errorf("DistLock %s, while Job %s was looked at: %w", l.Key, job.Name, ErrStale)
	}
	r.Index.SetFinding(l.Key, live.UID, queue.PodsWithoutLock)
	return live, true, nil
}

// isEndingWithoutPods reports whether a Job without a hold has no pod and is about to finish.
func (r *Reconciler) isEndingWithoutPods(ctx context.Context, l *load, job *batchv1.Job) (bool, error) {
	if jobstate.Of(job).Decided {
		ended, err := r.podsEnded(ctx, l, job.UID)
		if ended {
			r.Index.SetFinding(l.Key, job.UID, queue.Finished)
		}
		return ended, err
	}
	// An older replica releases a lock as soon as the Job's only pod has succeeded. Nothing is recorded here, so the
	// Job is rechecked until it has finished.
	if known, _ := r.Index.Find(l.Key, job.UID); known.Finding != queue.HoldEnded {
		return false, nil
	}
	live, err := r.liveJobState(ctx, job)
	if err != nil || !live.Completing && !live.Decided {
		return false, err
	}
	l.recheckAfter(countingInterval)
	return r.podsEnded(ctx, l, job.UID)
}

// requestOfDeletedJob blocks the lock while a deleted Job has pods that run without it. loadJobHold handles a Job with
// a hold.
func (r *Reconciler) requestOfDeletedJob(ctx context.Context, l *load, entry queue.Entry) (*protocol.Request, error) {
	now, _ := r.Index.Find(l.Key, entry.UID)
	owner := protocol.JobOwner(entry.Name, entry.UID)
	if _, holds := l.State.Hold(owner); holds || !now.MayHavePods() {
		return nil, nil
	}
	ended, err := r.podsOfJobWithoutHoldEnded(ctx, l, now)
	if err != nil || ended {
		return nil, err
	}
	return r.blockingRequest(l, owner, entry.Ref()), nil
}

// podsOfJobWithoutHoldEnded is like podsOfDeletedJobEnded for a Job without a hold.
func (r *Reconciler) podsOfJobWithoutHoldEnded(ctx context.Context, l *load, entry queue.Entry) (ended bool, err error) {
	if entry.MayCreatePods() && entry.Finding != queue.HoldEnded {
		ended, err = r.podsOfDeletedJobEnded(ctx, l, entry.UID, r.Tracker.Job(entry.UID).Started)
	} else {
		ended, err = r.podsEnded(ctx, l, entry.UID)
	}
	if ended {
		r.Index.SetFinding(l.Key, entry.UID, queue.Finished)
		r.Tracker.ForgetJob(entry.UID)
	}
	return ended, err
}

// blockingRequest returns an Exclusive request for a Job that may have pods, and whose request is unknown.
func (r *Reconciler) blockingRequest(l *load, owner string, ref *v1alpha1.ObjectRef) *protocol.Request {
	return &protocol.Request{
		Waiter:  protocol.NewWaiter(l.Lock.Spec, owner, new(v1alpha1.Exclusive), nil, nil, ref),
		Running: true,
	}
}

// suspendJobsWithoutLock suspends the Jobs that run without the lock. They stay at the head of the queue until their
// pods have ended, which blocks other grants.
func (r *Reconciler) suspendJobsWithoutLock(ctx context.Context, d *decision, waiting []protocol.Request) []error {
	var errs []error
	for _, w := range waiting {
		if !w.Running {
			break // running requests sort first
		}
		if job := d.Jobs[w.Ref.UID]; job != nil && jobstate.Of(job).CanStart() {
			errs = append(errs, r.suspendStartedJob(ctx, job))
		}
	}
	return errs
}

func (r *Reconciler) suspendStartedJob(ctx context.Context, job *batchv1.Job) error {
	if !jobstate.Of(job).Started {
		return nil // the Job's start triggers another reconcile
	}
	return r.PatchJob(ctx, job, append(objects.TestUnchanged(job, false), objects.Set("/spec/suspend", true)))
}
