package apply

import (
	"context"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/tell"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// giveUp ends a request that doesn't wait for its lock any longer.
func (a *Applier) giveUp(ctx context.Context, g *gather.Facts, r protocol.Request) error {
	job, claim := g.Jobs[r.Ref.UID], g.Claims[r.Ref.UID]
	if job == nil && claim == nil {
		return nil
	}
	if err := a.proveUnchanged(ctx, g); err != nil {
		return err
	}
	reason := protocol.State{Status: g.Lock.Status}.GiveUpReason(r)
	var err error
	if claim != nil {
		err = a.refuseClaim(ctx, claim, reason, whyClaimGaveUp(g, claim, r, reason))
	} else {
		err = a.jobGivesUp(ctx, g, job, reason, whyJobGaveUp(g, job, r, reason))
	}
	if err == nil {
		a.noteGaveUp(g, r, reason)
	}
	return err
}

func (a *Applier) noteGaveUp(g *gather.Facts, r protocol.Request, reason string) {
	a.Contenders.NotWaiting(g.Key, r.Ref.UID) // the watch may lag
	a.Metrics.CountGivenUp(g.Lock, reason)
}

func whyClaimGaveUp(g *gather.Facts, claim *v1alpha1.LockClaim, r protocol.Request, reason string) string {
	switch reason {
	case v1alpha1.ReasonAlreadyDone:
		return "skipped: the lock records that " + r.Once + " has succeeded"
	case v1alpha1.ReasonLockHeld:
		return "skipped instead of waiting for DistLock " + claim.Spec.LockName + ": " + tell.WhyNotGranted(*g, r)
	}
	return fmt.Sprintf("waited %.0f seconds for DistLock %s: %s", request.FromClaim(claim).Timeout.Seconds(), claim.Spec.LockName, tell.WhyNotGranted(*g, r))
}

func whyJobGaveUp(g *gather.Facts, job *batchv1.Job, r protocol.Request, reason string) string {
	switch reason {
	case v1alpha1.ReasonAlreadyDone:
		return fmt.Sprintf("skipped: DistLock %s records that %s has succeeded", g.Key.Name, r.Once)
	case v1alpha1.ReasonLockHeld:
		return "skipped instead of waiting for DistLock " + request.LockOf(job) + ": " + tell.WhyNotGranted(*g, r)
	}
	return fmt.Sprintf("waited %s for DistLock %s: %s", job.Annotations[v1alpha1.WaitTimeoutAnnotation], request.LockOf(job), tell.WhyNotGranted(*g, r))
}

// jobGivesUp ends a Job that has no pod and gets none. A scheduled run is deleted, as if its CronJob had
// skipped it. Any other Job fails, or succeeds if its work is already done. So does a scheduled run whose
// deletion a policy rejects.
func (a *Applier) jobGivesUp(ctx context.Context, g *gather.Facts, job *batchv1.Job, reason, message string) error {
	_, holds := g.State.Hold(objects.JobOwner(job)) // only the Job can show that this hold was never used
	if reason != v1alpha1.ReasonWaitTimeout && isNewTick(job) && !holds {
		if err := a.deleteTick(ctx, g, job, message); !IsRejection(err) {
			return err
		}
	}
	if reason == v1alpha1.ReasonAlreadyDone {
		return a.endJob(ctx, job, batchv1.JobSuccessCriteriaMet, reason, message)
	}
	return a.endJob(ctx, job, batchv1.JobFailureTarget, reason, message)
}

// proveUnchanged makes sure that the lock is still as it was when the decision was made, unless
// the decision was written: the cache may show a hold that has just ended.
func (a *Applier) proveUnchanged(ctx context.Context, g *gather.Facts) error {
	if g.Written {
		return nil
	}
	lock := &v1alpha1.DistLock{}
	if err := a.Live.Get(ctx, g.Key, lock); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("reading DistLock %s: %w", g.Key, err)
	}
	if lock.ResourceVersion != g.Lock.ResourceVersion {
		return gather.ErrChanged
	}
	return nil
}

// isNewTick reports whether a CronJob has made the Job at a scheduled time, and the Job has
// never held its lock. A run by hand has no scheduled time.
func isNewTick(job *batchv1.Job) bool {
	owner := metav1.GetControllerOfNoCopy(job)
	return owner != nil && owner.Kind == "CronJob" && job.Annotations[batchv1.CronJobScheduledTimestampAnnotation] != "" &&
		job.Status.StartTime == nil && job.Spec.Template.Annotations[v1alpha1.TokenAnnotation] == ""
}

// deleteTick deletes a Job, and tells this in an event on its CronJob. The deletion fails if
// the Job has changed since it was read.
func (a *Applier) deleteTick(ctx context.Context, g *gather.Facts, job *batchv1.Job, message string) error {
	err := a.Client.Delete(ctx, job.DeepCopy(), client.PropagationPolicy(metav1.DeletePropagationBackground),
		client.Preconditions{UID: &job.UID, ResourceVersion: &job.ResourceVersion})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return gather.ErrChanged
	}
	if err != nil {
		return fmt.Errorf("deleting Job %s/%s: %w", job.Namespace, job.Name, err)
	}
	owner := metav1.GetControllerOfNoCopy(job)
	cron := &corev1.ObjectReference{APIVersion: owner.APIVersion, Kind: owner.Kind, Namespace: job.Namespace, Name: owner.Name, UID: owner.UID}
	a.Events.Eventf(cron, g.Lock, corev1.EventTypeNormal, events.Skipped, "Skip", "Skipped the run at %s: Job %s was %s",
		job.Annotations[batchv1.CronJobScheduledTimestampAnnotation], job.Name, message)
	return nil
}

// endJob makes the Job controller end a Job, as Failed or as Complete. The Job
// controller does this only if the Job has a start time. It creates no pod, even if somebody
// resumes the Job now.
func (a *Applier) endJob(ctx context.Context, job *batchv1.Job, how batchv1.JobConditionType, reason, message string) error {
	serverTime, err := a.Server.Time(ctx) // a Job that starts after it has ended never ends
	if err != nil {
		return err
	}
	now := metav1.NewTime(serverTime)
	ending := batchv1.JobCondition{
		Type: how, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastProbeTime: now, LastTransitionTime: now,
	}
	patch := append(objects.Unchanged(job, objects.FactsOf(job).Suspended), objects.TestConditions(job), objects.Set("/status/conditions", append(slices.Clone(job.Status.Conditions), ending)))
	if job.Status.StartTime == nil {
		patch = append(patch, objects.Set("/status/startTime", now))
	}
	return a.patchJobStatus(ctx, job, patch)
}
