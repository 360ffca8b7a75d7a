package reconciler

// A request gives up when it leaves the queue without the lock: its wait has timed out, it is a try-lock and the lock
// is held, its run-once work is already done, or it is an outdated run. protocol.Decide only lists such requests. Their
// Jobs and claims would still request the lock in the next reconcile, so this file ends them after the decision: a
// claim without a lease gets a final condition, and a Job is failed, completed or deleted.
//
// Before the decision, it finds the waiters that have timed out, because a reconcile otherwise reads little more than
// the head of the queue.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// addTimedOut adds the requests whose wait has timed out, regardless of their position. Creation times come from the
// API server, so they are compared with its clock.
func (s *queueScan) addTimedOut(ctx context.Context) error {
	now, fresh := s.in.server.Now()
	due, next := s.index.TimedOut(s.lock.Key, now)
	if !fresh && (len(due) > 0 || !next.IsZero()) {
		var err error
		if now, err = s.in.server.Ask(ctx); err != nil {
			return err
		}
		due, next = s.index.TimedOut(s.lock.Key, now)
	}
	if !next.IsZero() {
		s.in.recheckAfter(next.Sub(now) + time.Millisecond)
	}
	for _, entry := range due {
		if s.postpone(entry) {
			continue
		}
		req, err := s.loadRequest(ctx, entry)
		if err != nil {
			return err
		}
		job := s.Jobs[entry.UID]
		waitsAgain := job != nil && !objects.IsDue(job, now) // it was read after the entry, and has a new position
		if req != nil && !waitsAgain {
			req.TimedOut = s.lock.State.MayTimeOut(*req)
		}
	}
	return nil
}

// requestWriter ends or withdraws the request of a Job or claim.
type requestWriter struct {
	cache   client.Reader
	live    client.Reader
	index   *queue.Index
	metrics *metrics.Collector
	jobs    *jobWriter
	claims  *claimWriter
	// onGiveUp may be nil.
	onGiveUp func(lock *v1alpha1.DistLock, job types.UID, reason string, cause diagnosis.Cause)
}

// withdraw prevents a Job or claim that has not started from starting with this token or a lower one. Call it before
// releasing the hold, because another replica may be about to start the requester. If that replica has already read
// the requester, its write conflicts. Otherwise it sees the revoked token.
func (w *requestWriter) withdraw(ctx context.Context, requester objects.Requester, token int64) error {
	if claim, ok := requester.(objects.Claim); ok {
		return w.claims.withdraw(ctx, claim.LockClaim, token)
	}
	return w.jobs.withdraw(ctx, requester.(objects.Job).Job, token)
}

// skipReportsIfReady marks the multi-lock requests for which this lock is free as reported. The lock that is not free
// reports why they wait.
func (w *requestWriter) skipReportsIfReady(d *decision) {
	for _, ready := range d.Effects.MultiLockReady {
		w.index.SetReported(d.Key, ready.Ref.UID, true)
	}
}

// giveUpAll ends the requests that a decision has removed from the queue without the lock.
func (w *requestWriter) giveUpAll(ctx context.Context, d *decision) error {
	var errs []error
	for _, leaving := range d.Effects.GaveUp {
		errs = append(errs, w.giveUp(ctx, d, leaving))
	}
	return errors.Join(errs...)
}

// giveUp ends a request that has timed out, was skipped, or whose work is already done.
func (w *requestWriter) giveUp(ctx context.Context, d *decision, req protocol.Request) error {
	job, claim := d.Jobs[req.Ref.UID], d.Claims[req.Ref.UID]
	if job == nil && claim == nil {
		return nil
	}
	// A client or another replica may have granted the request since the cached version. Giving up would end a holder.
	if !d.OutOfScope { // such a lock is never granted, whatever it contains
		if err := confirmUnchanged(ctx, w.live, d); err != nil {
			return err
		}
	}
	if req.Outdated != "" {
		return w.jobs.failOutdatedWaiter(ctx, d, job, req)
	}
	reason := protocol.State{Status: d.Stored.Status}.GiveUpReason(req)
	var err error
	if claim != nil {
		timeout := fmt.Sprintf("%.0f seconds", request.FromClaim(claim).Timeout.Seconds())
		err = w.claims.setNotGranted(ctx, claim, reason, giveUpMessage(d, req, reason, claim.Spec.LockName, timeout))
	} else {
		reason, err = w.endJob(ctx, d, req, job, reason)
	}
	if err != nil {
		return err
	}
	w.recordGiveUp(d, req, reason)
	return nil
}

// helmHookTimeoutNote ends the message of a hook that has reached request.HelmHookTimeout.
const helmHookTimeoutNote = "A Helm hook times out by default, so that it cannot run after a rollback. To wait longer, set the annotation " +
	v1alpha1.WaitTimeoutAnnotation + ", and a longer timeout in Helm or Flux"

// endJob ends the Job of a request that has given up. It returns the Job's final reason, which can differ from the given one.
func (w *requestWriter) endJob(ctx context.Context, d *decision, req protocol.Request, job *batchv1.Job, reason string) (string, error) {
	timeout := cmp.Or(job.Annotations[v1alpha1.WaitTimeoutAnnotation], request.FromJob(job).Timeout.String())
	message := giveUpMessage(d, req, reason, request.LockOf(job), timeout)
	if cause := workload.YieldCause(job); cause != "" && reason == v1alpha1.ReasonWaitTimeout {
		message = fmt.Sprintf("reached its wait-timeout of %s after it had yielded DistLock %s, because %s", timeout, request.LockOf(job), cause)
	}
	if reason == v1alpha1.ReasonWaitTimeout && request.HasHelmHookTimeout(job) {
		message = strings.TrimSuffix(message, ".") + ". " + helmHookTimeoutNote
	}
	if reason == v1alpha1.ReasonAlreadyDone {
		failure, err := explainSharedOnceName(ctx, w.cache, d, job)
		if err != nil {
			return "", err
		}
		if failure != "" {
			reason, message = v1alpha1.ReasonOnceNameShared, failure
		}
	}
	w.announceGiveUp(d, req, reason)
	return reason, w.jobs.endWaiting(ctx, d, job, reason, message)
}

// announceGiveUp must precede the write that ends a Job, because the watch can show that write before it returns.
func (w *requestWriter) announceGiveUp(d *decision, req protocol.Request, reason string) {
	if w.onGiveUp != nil {
		w.onGiveUp(d.Stored, req.Ref.UID, reason, d.view().Explain(req).Cause)
	}
}

func (w *requestWriter) recordGiveUp(d *decision, req protocol.Request, reason string) {
	w.index.Deactivate(d.Key, req.Ref.UID) // the watch may lag
	w.metrics.CountGivenUp(d.Stored, reason)
}

// giveUpMessage says why a request has ended. lock and timeout are as the request gives them.
func giveUpMessage(d *decision, req protocol.Request, reason, lock, timeout string) string {
	switch reason {
	case v1alpha1.ReasonAlreadyDone:
		return fmt.Sprintf("skipped: DistLock %s records that %s has succeeded", d.Key.Name, req.Once)
	case v1alpha1.ReasonLockHeld:
		return fmt.Sprintf("skipped instead of waiting for DistLock %s: %s", lock, d.view().Explain(req).Text)
	}
	return fmt.Sprintf("waited %s for DistLock %s: %s", timeout, lock, d.view().Explain(req).Text)
}

// endWaiting ends a Job that has no pods, as failed or, if its work is already done, as complete. A scheduled run is
// deleted instead, unless its work is lost, it has a hold, or its deletion is rejected.
func (w *jobWriter) endWaiting(ctx context.Context, d *decision, job *batchv1.Job, reason, message string) error {
	_, holds := d.State.Hold(objects.JobOwner(job)) // only the Job proves that the hold was never used
	losesWork := reason == v1alpha1.ReasonWaitTimeout || reason == v1alpha1.ReasonOnceNameShared
	if !losesWork && workload.IsUnstartedScheduledRun(job) && !holds {
		if err := w.deleteScheduledRun(ctx, d, job, message); !IsRejection(err) {
			return err
		}
	}
	if reason == v1alpha1.ReasonAlreadyDone {
		return w.end(ctx, job, batchv1.JobSuccessCriteriaMet, reason, message)
	}
	return w.end(ctx, job, batchv1.JobFailureTarget, reason, message)
}

// deleteScheduledRun deletes a Job unless it has changed, and records an event on its CronJob.
func (w *jobWriter) deleteScheduledRun(ctx context.Context, d *decision, job *batchv1.Job, message string) error {
	err := w.cluster.Client.Delete(ctx, job.DeepCopy(), client.PropagationPolicy(metav1.DeletePropagationBackground),
		client.Preconditions{UID: &job.UID, ResourceVersion: &job.ResourceVersion})
	if notfound.IsObject(err) || apierrors.IsConflict(err) {
		return noteStaleWrite(w.tracker, job, err)
	}
	if err != nil {
		return fmt.Errorf("deleting Job %s/%s: %w", job.Namespace, job.Name, err)
	}
	w.cluster.Events.Eventf(objects.CronJobReference(job), d.view().LockSeenFrom(job.Namespace), corev1.EventTypeNormal, events.Skipped, "Skip", "Skipped the run at %s: Job %s was %s",
		job.Annotations[batchv1.CronJobScheduledTimestampAnnotation], job.Name, message)
	return nil
}
