package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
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
// until the Job can't replace them. It never uses force.
func (c *cluster) endPodsSoon(ctx context.Context, h v1alpha1.Hold) error {
	// The controller doesn't stop a Job while the sidecars of its finished pods are terminating.
	if err := c.endPods(ctx, h, jobstate.WorkHasEnded); err != nil {
		return err
	}
	slow := time.AfterFunc(answerIsLate, func() { c.say("waiting for the controller to stop Job/%s (timeout %s)", h.Ref.Name, suspendTime) })
	err := c.waitForStop(ctx, h)
	slow.Stop()
	if errors.Is(err, errNotSuspended) {
		return exitWith(exitFailed, "Job %q was not suspended within %s, so its pods were not deleted; the hold stays revoked. Run kubectl distlock doctor",
			h.Ref.Name, suspendTime)
	}
	if err != nil {
		return err
	}
	return c.endPods(ctx, h, func(*corev1.Pod) bool { return true })
}

// endPods shortens the grace period of the chosen pods of a hold. Pods of the Job's next hold are left alone.
func (c *cluster) endPods(ctx context.Context, h v1alpha1.Hold, chosen func(*corev1.Pod) bool) error {
	holder, err := c.inspector().Observe(ctx, c.namespace, h)
	if err != nil {
		return err
	}
	for i := range holder.Pods {
		pod := &holder.Pods[i]
		if token, _ := strconv.ParseInt(pod.Annotations[v1alpha1.TokenAnnotation], 10, 64); token > h.FencingToken || !chosen(pod) {
			continue
		}
		if err := c.endSoon(ctx, pod); err != nil {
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

// waitForStop waits until the Job of a revoked hold is suspended, decided or deleted, or has a later hold.
func (c *cluster) waitForStop(ctx context.Context, h v1alpha1.Hold) error {
	ctx, cancel := context.WithTimeoutCause(ctx, suspendTime, errNotSuspended)
	defer cancel()
	return c.follow(ctx, &batchv1.JobList{}, func(found runtime.Object) bool {
		job, there := found.(*batchv1.Job)
		if !there || job.UID != h.Ref.UID {
			return true
		}
		token, _ := strconv.ParseInt(job.Spec.Template.Annotations[v1alpha1.TokenAnnotation], 10, 64)
		outlook := jobstate.Verdict(job).Pods
		if outlook == protocol.StoppedUntilResumed {
			return request.FromJob(job).RevokedToken >= h.FencingToken
		}
		return outlook != protocol.MayStartPods || token > h.FencingToken
	}, c.only(h.Ref.Name))
}
