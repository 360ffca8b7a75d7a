// Package finish makes a Job that DistLock has ended look like any other finished Job. Argo CD
// and Flux check for suspension before they check the outcome, Helm 3 reads status.succeeded, and
// k8s-wait-for reads status.failed.
//
// It acts only after a Job is Complete or Failed. These conditions are irreversible, so resuming the
// Job starts no pod, and no controller version mistakes it for a Job running without its lock.
package finish

import (
	"context"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	clientevents "k8s.io/client-go/tools/events"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// AddTo adds the controller to a manager that caches gated Jobs. It runs on the leader.
func AddTo(mgr ctrl.Manager, recorder clientevents.EventRecorder) error {
	return ctrl.NewControllerManagedBy(mgr).
		Named("finished-jobs").
		For(&batchv1.Job{}, builder.WithPredicates(predicate.NewPredicateFuncs(func(o client.Object) bool { return IsDue(o.(*batchv1.Job)) }))).
		Complete(reconcile.AsReconciler(mgr.GetClient(), Reconciler{Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Events: recorder}))
}

// IsDue reports whether the Reconciler has to act on a Job: it has ended while suspended, or DistLock has failed it
// without a failed pod.
func IsDue(job *batchv1.Job) bool {
	outcome := workload.FinalCondition(job)
	if outcome == nil || job.DeletionTimestamp != nil {
		return false
	}
	failedByDistLock := outcome.Type == batchv1.JobFailed && protocol.EndingOf(outcome.Reason) != protocol.Released
	lacksFailure := failedByDistLock && job.Status.Failed == 0
	return lacksFailure || ptr.Deref(job.Spec.Suspend, false)
}

// Reconciler unsuspends finished Jobs.
type Reconciler struct {
	Client client.Client
	Live   client.Reader
	Events clientevents.EventRecorder
}

// Reconcile implements reconcile.ObjectReconciler.
func (f Reconciler) Reconcile(ctx context.Context, job *batchv1.Job) (reconcile.Result, error) {
	if objects.IsTruncated(job) {
		key := client.ObjectKeyFromObject(job)
		job = &batchv1.Job{}
		if err := f.Live.Get(ctx, key, job); err != nil {
			return reconcile.Result{}, notfound.IgnoreObject(err)
		}
	}
	if !IsDue(job) {
		return reconcile.Result{}, nil
	}
	if err := f.finish(ctx, job); notfound.IgnoreObject(err) != nil && !apierrors.IsConflict(err) { // the conflicting change triggers another reconcile
		return reconcile.Result{}, fmt.Errorf("unsuspending the finished Job: %w", err)
	}
	return reconcile.Result{}, nil
}

// finish clears spec.suspend last, because that field marks the Jobs that still need it.
func (f Reconciler) finish(ctx context.Context, job *batchv1.Job) error {
	changes := func() client.Patch {
		return client.MergeFromWithOptions(job.DeepCopy(), client.MergeFromWithOptimisticLock{})
	}
	patch := changes()
	job.Status.Conditions = slices.DeleteFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobSuspended })
	alreadyDone := slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Reason == v1alpha1.ReasonAlreadyDone })
	if alreadyDone {
		countAsSucceeded(job)
	}
	if workload.FinalCondition(job).Type == batchv1.JobFailed {
		job.Status.Failed = max(job.Status.Failed, 1)
	}
	if err := f.Client.Status().Patch(ctx, job, patch); apierrors.IsInvalid(err) { // a retry would fail too
		ctrl.LoggerFrom(ctx).Error(err, "Failed to update the status of the finished Job; unsuspending it anyway")
	} else if err != nil {
		return err
	}
	patch = changes()
	job.Spec.Suspend = new(false)
	if err := f.Client.Patch(ctx, job, patch); err != nil {
		return err
	}
	if alreadyDone { // the Job controller reports the reason of a failure, but not of a success
		f.Events.Eventf(job, nil, corev1.EventTypeNormal, events.AlreadyDone, "Complete",
			"Completed without running a pod: DistLock %s has already recorded the work %s", request.LockOf(job), workload.StateOf(job).Once)
	}
	return nil
}

func countAsSucceeded(job *batchv1.Job) {
	completions := ptr.Deref(job.Spec.Completions, 1)
	job.Status.Succeeded = max(job.Status.Succeeded, completions)
	if job.Status.FailedIndexes != nil { // from a run before a revocation; an index can't be both failed and completed
		job.Status.FailedIndexes = new("")
	}
	switch {
	case ptr.Deref(job.Spec.CompletionMode, "") != batchv1.IndexedCompletion:
	case completions == 1:
		job.Status.CompletedIndexes = "0"
	case completions > 1:
		job.Status.CompletedIndexes = fmt.Sprintf("0-%d", completions-1)
	}
}
