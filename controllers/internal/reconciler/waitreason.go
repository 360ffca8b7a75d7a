package reconciler

// By default, Kubernetes deletes an event after an hour, so a Job that waits for longer would show no reason for being
// suspended. After each decision, the leader therefore stores the reason in an annotation of the waiting Job: early if
// the Job needs an intervention, and otherwise before the event expires. No decision about the lock depends on it.
//
// Each reason costs a write, and a lock can have thousands of waiters, so most of this file limits those writes. A
// reconcile reads only some of the waiters. A sweep makes it read them all once, and later reconciles read a few at a time of
// those that still need a write.

import (
	"context"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	// An ordinary wait is stored after waitReasonDelay, at the latest one waitReasonSweep later. Together they are less
	// than the hour for which Kubernetes keeps the Job's event. Shorter waits cost no write, and neither do
	// shorter pauses.
	waitReasonDelay = 30 * time.Minute
	waitReasonSweep = 15 * time.Minute
	// maxWaitReasons limits the writes of one reconcile, because they delay the next handover.
	maxWaitReasons = 10
)

// reasonState is how far the write of one Job's due reason has come in a reconcile. storeWaitReasons calls, in this order:
//
//  1. decision.waitReason and isWaitReasonDue, which decide whether the Job needs a write.
//  2. reserveWaitReason, which returns the first state.
//  3. storeWaitReason, only in reasonReserved. It returns one of the other two states.
//  4. sweepWaiters, once after all Jobs.
//
// Between reconciles, the leader keeps three marks in its events.Deduplicator. Losing one costs at most a write or a sweep.
//
//	Object  Mark              Value
//	Job     WaitReasonPeriod  the PollInterval of the last attempt, which bounds the writes if two writers disagree
//	Job     WaitReason        the resourceVersion that was patched, or whose patch was rejected
//	lock    WaitReason        the waitReasonSweep and the lock's generation at the last sweep
type reasonState int

const (
	// reasonReserved means that both marks of the Job are set, and the write must follow.
	reasonReserved reasonState = iota
	// reasonSettled means that this version of the Job needs no further attempt: it was patched, its patch was rejected,
	// or the Job is gone.
	reasonSettled
	// reasonPostponed means that a later reconcile must read the Job again, because a limit was reached or the write failed.
	reasonPostponed
)

// storeWaitReasons stores in each waiting Job why it waits, and returns when to call it again. A Job is written only if
// its cause has changed, and a handover changes none. A failed write never fails the reconcile.
func (r *Reconciler) storeWaitReasons(ctx context.Context, d *decision) time.Duration {
	isRequested := len(d.Observed.Requests) > 0 || d.HasUnread
	if !r.cluster.Leads() || !isRequested {
		return 0
	}
	now := r.cluster.Clock.Now()
	view := d.view()
	view.Pauses = lastingPauses(d.Pauses, now)
	written := 0
	for _, req := range d.Observed.Requests {
		job := d.waitingJob(req)
		if job == nil || isAboutOtherLock(job, d.Key.Name) {
			continue
		}
		reason := d.waitReason(job, req, view.Explain(req))
		if !isWaitReasonDue(reason, job, req, now) {
			continue
		}
		state := r.reserveWaitReason(job, written, now)
		if state == reasonReserved {
			written++
			state = r.storeWaitReason(ctx, job, reason)
		}
		if state == reasonPostponed {
			r.replica.Index.PostponeReport(d.Key, job.UID)
		}
	}
	var recheck time.Duration
	if r.replica.Index.ResumeReports(d.Key, maxWaitReasons) {
		recheck = time.Second
	}
	return protocol.Soonest(recheck, r.sweepWaiters(d, now))
}

// lastingPauses returns the pauses that are old enough to be stored as a reason. Each Job of a queue can pause its lock, and
// each such pause would otherwise cost two writes for every waiter.
func lastingPauses(pauses []*v1alpha1.LockClaim, now time.Time) []*v1alpha1.LockClaim {
	isRecent := func(pause *v1alpha1.LockClaim) bool { return now.Sub(pause.CreationTimestamp.Time) < waitReasonDelay }
	return slices.DeleteFunc(slices.Clone(pauses), isRecent)
}

// reserveWaitReason applies the limits on writes, and sets a Job's marks. written is the number of writes that this
// reconcile has attempted.
func (r *Reconciler) reserveWaitReason(job *batchv1.Job, written int, now time.Time) reasonState {
	if written >= maxWaitReasons {
		return reasonPostponed
	}
	period := fmt.Sprint(now.Truncate(PollInterval).Unix())
	if !r.replica.Reported.MarkIfNew(job.UID, events.WaitReasonPeriod, period) {
		return reasonPostponed
	}
	if !r.replica.Reported.MarkIfNew(job.UID, events.WaitReason, job.ResourceVersion) {
		return reasonSettled
	}
	return reasonReserved
}

// storeWaitReason makes a reserved write. If that must be retried, it clears the mark of the Job's version.
func (r *Reconciler) storeWaitReason(ctx context.Context, job *batchv1.Job, reason diagnosis.WaitReason) reasonState {
	patch := append(objects.TestUnchanged(job, true), objects.TestConditions(job), objects.SetAnnotation(v1alpha1.WaitingAnnotation, reason.String()))
	err := r.cluster.Client.Patch(ctx, job.DeepCopy(), patch, patchOptions(job))
	if err == nil {
		return reasonSettled
	}
	log.FromContext(ctx).V(1).Info("can't store why a Job waits", "job", job.Name, "why", err.Error())
	if IsRejection(err) { // also if the Job has changed, which does not always trigger a reconcile
		live, readErr := liveJob(ctx, r.cluster.Live, protocol.JobRef(job.Name, job.UID), job.Namespace)
		if readErr == nil && (live == nil || live.ResourceVersion == job.ResourceVersion) {
			return reasonSettled
		}
	}
	r.replica.Reported.Clear(job.UID, events.WaitReason)
	return reasonPostponed
}

// sweepWaiters makes the next reconcile read all waiters, periodically and after a change of the spec. Otherwise it
// reads only the first few. It returns the time until the next sweep.
func (r *Reconciler) sweepWaiters(d *decision, now time.Time) time.Duration {
	period := now.Truncate(waitReasonSweep)
	hasMultiLock := slices.ContainsFunc(d.Observed.Requests, func(req protocol.Request) bool { return req.MultiLock })
	someUnread := !d.State.Missing && (d.HasUnread || hasMultiLock)
	if someUnread && r.replica.Reported.MarkIfNew(d.Stored.UID, events.WaitReason, fmt.Sprint(period.Unix(), d.Stored.Generation)) {
		r.replica.Index.ResetReported(d.Key)
		r.wake(d.Key)
	}
	return period.Add(waitReasonSweep).Sub(now)
}

// waitingJob returns the Job of a request that keeps waiting after this decision, or nil.
func (d *decision) waitingJob(req protocol.Request) *batchv1.Job {
	job := d.Jobs[req.Ref.UID]
	_, holds := protocol.State{Status: d.Stored.Status}.Hold(req.Owner)
	gaveUp := slices.ContainsFunc(d.Effects.GaveUp, func(other protocol.Request) bool { return other.Owner == req.Owner })
	starts := holds && !protocol.DecodeRef(req.Ref).MultiLock
	waited := job != nil && workload.IsWaiting(job) && !req.Running
	if !waited || gaveUp || starts {
		return nil
	}
	return job
}

// waitReason returns what to store about a Job's wait, or the zero value if that is not known yet. The causes that a
// handover can change are all stored as CauseWaiting.
func (d *decision) waitReason(job *batchv1.Job, req protocol.Request, wait diagnosis.Wait) diagnosis.WaitReason {
	lock, queued := request.LockOf(job), "the Job is queued"
	if protocol.IsMultiLock(lock) { // req.MultiLock is false while it collects
		lock = d.Key.Name
		queued = "the Job needs all of them at the same time"
	}
	_, hubResponded := d.Hub.responses[req.Owner]
	switch {
	case wait.Cause.NeedsIntervention(), wait.Cause == diagnosis.CausePaused:
		return diagnosis.WaitReason{Cause: wait.Cause, Lock: lock, Message: wait.String()}
	case d.Stored.Spec.Hub != nil && !hubResponded && diagnosis.WaitReasonOf(job).Cause != "":
		return diagnosis.WaitReason{} // between two attempts
	}
	return diagnosis.WaitReason{Cause: diagnosis.CauseWaiting, Lock: request.LockOf(job), Message: queued + ". " + remedy.DescribeJob.Text(job.Namespace, job.Name)}
}

// isWaitReasonDue reports whether a reason must replace the one in a Job.
func isWaitReasonDue(reason diagnosis.WaitReason, job *batchv1.Job, req protocol.Request, now time.Time) bool {
	stored := diagnosis.WaitReasonOf(job)
	waited := now.Sub(req.Since)
	atHub := reason.Cause.IsHubProblem()
	sameCause := stored.Cause == reason.Cause && stored.Lock == reason.Lock
	quotesError := atHub || reason.Cause == diagnosis.CauseKeyNotCreated
	switch {
	case reason.Cause == "":
		return false
	case stored.Cause == "" && atHub:
		return waited >= diagnosis.Grace
	case stored.Cause == "":
		return reason.Cause.NeedsIntervention() || waited >= waitReasonDelay
	case sameCause && quotesError:
		return false // the text of an error can change with each attempt
	}
	return reason.String() != job.Annotations[v1alpha1.WaitingAnnotation]
}

// isAboutOtherLock reports whether a multi-lock Job's reason is about another of its locks, which then updates it.
func isAboutOtherLock(job *batchv1.Job, lock string) bool {
	stored, requested := diagnosis.WaitReasonOf(job).Lock, request.LockOf(job)
	return protocol.IsMultiLock(requested) && stored != lock && slices.Contains(protocol.LockNames(requested), stored)
}

// clearWaitReason returns the operations that remove a Job's reason.
func clearWaitReason(job *batchv1.Job) objects.JobPatch {
	return objects.ReplaceAnnotation(job, v1alpha1.WaitingAnnotation, "")
}
