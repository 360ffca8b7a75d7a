package reconciler

// This file sends the patches that adopt, start, suspend or supersede a Job, or move it in the queue. It distinguishes a
// stale patch, after which the controller reads and decides again, from a rejection by admission, which it reports on the
// Job. Otherwise, an ordinary race would look like a rejection, and a Job that a policy blocks would wait without a reason.

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// JobPatcher patches Jobs, and reports the patches that admission rejects.
type JobPatcher struct {
	Cluster *Cluster
	Metrics *metrics.Collector
	Replica *ReplicaState
}

// Patch patches a Job. It returns ErrStale if the Job is gone, has changed, or can't be changed yet. It records an
// event if admission rejects the patch.
func (p *JobPatcher) Patch(ctx context.Context, job *batchv1.Job, ops objects.JobPatch) error {
	return p.handleError(ctx, job, p.Cluster.Client.Patch(ctx, job.DeepCopy(), ops, patchOptions(job)))
}

// patchStatus is like Patch for the status subresource.
func (p *JobPatcher) patchStatus(ctx context.Context, job *batchv1.Job, ops objects.JobPatch) error {
	return p.handleError(ctx, job, p.Cluster.Client.Status().Patch(ctx, job.DeepCopy(), ops, &client.SubResourcePatchOptions{PatchOptions: *patchOptions(job)}))
}

// patchOptions returns the options for a patch. An ungated Job is never cached, so the client must not wait for it.
func patchOptions(job *batchv1.Job) *client.PatchOptions {
	return &client.PatchOptions{DisableReadYourWritesConsistency: job.Labels[v1alpha1.GatedLabel] == ""}
}

// errJobUpdate marks a failed patch of a Job, whose rejection is reported on the Job instead of the lock.
var errJobUpdate = errors.New("changing Job")

// isRejectedUpdate reports whether admission has rejected a patch that was not stale.
func isRejectedUpdate(err error) bool { return errors.Is(err, errJobUpdate) && IsRejection(err) }

// handleError classifies the error of a patch.
func (p *JobPatcher) handleError(ctx context.Context, job *batchv1.Job, err error) error {
	if apierrors.IsInvalid(err) {
		// The API server reports a failed test and an admission rejection in the same way.
		live, readErr := liveJob(ctx, p.Cluster.Live, protocol.JobRef(job.Name, job.UID), job.Namespace)
		unchanged := readErr == nil && live != nil && objects.SameForPatch(live, job)
		if !unchanged {
			return noteStaleWrite(p.Replica.Tracker, job, err)
		}
		if isTemplateStillImmutable(job, err) {
			return staleError{err}
		}
	}
	if notfound.IsObject(err) {
		return noteStaleWrite(p.Replica.Tracker, job, err)
	}
	if err != nil {
		p.reportRejection(job, err)
		return fmt.Errorf("%w %s/%s: %w", errJobUpdate, job.Namespace, job.Name, err)
	}
	return nil
}

// isTemplateStillImmutable reports whether a pod template update was rejected because the Job is not fully suspended:
// it lacks the Suspended condition or still has pods. Kubernetes 1.36.0 and 1.36.1 also reject it for a Job that has
// never run.
func isTemplateStillImmutable(job *batchv1.Job, err error) bool {
	var refused apierrors.APIStatus
	stopped := workload.HasCondition(job, batchv1.JobSuspended) && job.Status.Active == 0
	if !errors.As(err, &refused) || refused.Status().Details == nil || stopped {
		return false
	}
	return slices.ContainsFunc(refused.Status().Details.Causes, func(c metav1.StatusCause) bool { return c.Field == "spec.template" })
}

// reportRejection counts an admission rejection of a Job update, and records an event.
func (p *JobPatcher) reportRejection(job *batchv1.Job, err error) {
	if !IsRejection(err) {
		return
	}
	p.Metrics.CountRejection()
	if p.Replica.Reported.MarkIfNew(job.UID, events.UpdateRejected) {
		p.Cluster.Events.Eventf(job, nil, corev1.EventTypeWarning, events.UpdateRejected, "Update", "Cannot be started or suspended: %s", err.Error())
	}
}

// IsRejection reports whether validation, a policy or a webhook has denied a request. A webhook
// chooses its own status code, which defaults to 400.
func IsRejection(err error) bool {
	deniedByWebhook := err != nil && webhookDenial.MatchString(err.Error())
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || deniedByWebhook
}

var webhookDenial = regexp.MustCompile(`admission webhook ".*" denied the request`)
