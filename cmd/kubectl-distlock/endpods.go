package main

import (
	"context"
	"errors"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

const (
	// suspendTime is how long the controller, and then the Job controller, may take to suspend a
	// Job whose hold was revoked.
	suspendTime = time.Minute
	// shortGrace is the grace period in seconds for pods that have to end now. It is not 0: that
	// would remove the pod from the API while it still runs.
	shortGrace = 1
)

var errNotSuspended = errors.New("the Job was not suspended")

// endPodsSoon shortens the grace period of the pods of a Job whose hold was revoked. It waits
// until the Job is suspended or failing, so that no other pod takes their place. It never uses force.
func (c *cluster) endPodsSoon(ctx context.Context, h v1alpha1.Hold) error {
	slow := time.AfterFunc(answerIsLate, func() { c.say("waiting for the controller to stop Job/%s (timeout %s)", h.Ref.Name, suspendTime) })
	suspended, err := c.waitForSuspension(ctx, h)
	slow.Stop()
	switch {
	case errors.Is(err, errNotSuspended):
		return exitWith(exitFailed, "Job %q was not suspended within %s, so its pods were not deleted; the hold stays revoked. Run kubectl distlock doctor",
			h.Ref.Name, suspendTime)
	case err != nil:
		return err
	case !suspended:
		c.say("Job %q has finished or was deleted", h.Ref.Name)
		return nil
	}
	holder, err := c.inspector().Observe(ctx, c.namespace, h)
	if err != nil {
		return err
	}
	for i := range holder.Pods {
		if err := c.endSoon(ctx, &holder.Pods[i]); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) endSoon(ctx context.Context, pod *corev1.Pod) error {
	if g := pod.DeletionGracePeriodSeconds; g != nil && *g <= shortGrace {
		return nil
	}
	err := c.Delete(ctx, pod, client.GracePeriodSeconds(shortGrace), client.Preconditions{UID: ptr.To(pod.UID)})
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	return c.print("pod/%s: grace period reduced to %d s (node %s)", pod.Name, shortGrace, orNone(pod.Spec.NodeName))
}

// waitForSuspension waits until the Job of a revoked hold is suspended, and its Job controller
// knows, so that no pod of it is under way. It reports false for a Job that is gone or has ended.
func (c *cluster) waitForSuspension(ctx context.Context, h v1alpha1.Hold) (suspended bool, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, suspendTime, errNotSuspended)
	defer cancel()
	err = c.follow(ctx, &batchv1.JobList{}, func(found runtime.Object) bool {
		job, there := found.(*batchv1.Job)
		if !there || job.UID != h.Ref.UID || !diagnosis.IsActive(job) {
			return true
		}
		suspended = isSuspendedFor(job, h) || diagnosis.Condition(job, batchv1.JobFailureTarget) != nil
		return suspended
	}, c.only(h.Ref.Name))
	return suspended, err
}

func isSuspendedFor(job *batchv1.Job, h v1alpha1.Hold) bool {
	return job.Annotations[v1alpha1.RevokedTokenAnnotation] == tokenText(h) && ptr.Deref(job.Spec.Suspend, false) &&
		(job.Status.StartTime == nil || diagnosis.Condition(job, batchv1.JobSuspended) != nil)
}
