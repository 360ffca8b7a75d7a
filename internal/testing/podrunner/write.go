package podrunner

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
)

const (
	maxResendDelay = 500 * time.Millisecond
	// maxCleanupTime is longer than the Job controller's one-second batch period, so that tests cover terminated pods
	// that it sees and ones that it misses.
	maxCleanupTime = 1500 * time.Millisecond
)

// persist retries a write until it succeeds, the pod is deleted or replaced, or the runner stops.
func (r *Runner) persist(running context.Context, pod *corev1.Pod, what string, write func(context.Context) error) {
	backoff := wait.Backoff{Duration: 50 * time.Millisecond, Factor: 1.5, Jitter: 0.2, Steps: 10, Cap: time.Second}
	told := ""
	_ = backoff.DelayFunc().Until(running, true, true, func(ctx context.Context) (bool, error) {
		err := write(ctx)
		if over := err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) || ctx.Err() != nil; over {
			return true, nil
		}
		if told != err.Error() {
			told = err.Error()
			_, _ = fmt.Fprintf(r.log, "pod runner: %s of %s/%s: %v\n", what, pod.Namespace, pod.Name, err)
		}
		return false, nil
	})
}

// report writes the pod's status. Like a kubelet, it resends its phase once if admission has changed it.
func (r *Runner) report(running context.Context, pod *corev1.Pod, status corev1.PodStatus) {
	if stored := r.patchStatus(running, pod, status); stored != "" && stored != status.Phase {
		r.pause(running, maxResendDelay)
		r.patchStatus(running, pod, status)
	}
}

// patchStatus returns the stored phase, or "" if the pod is gone. A UID precondition protects a new pod with the same
// name.
func (r *Runner) patchStatus(running context.Context, pod *corev1.Pod, status corev1.PodStatus) (stored corev1.PodPhase) {
	r.persist(running, pod, "status", func(ctx context.Context) error {
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"uid": pod.UID},
			"status":   status,
		})
		if err != nil {
			return err
		}
		patched, err := r.kubelet.CoreV1().Pods(pod.Namespace).
			Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
		if err == nil {
			stored = patched.Status.Phase
		}
		return err
	})
	return stored
}

// pause waits for a random time below limit, or until the runner stops.
func (r *Runner) pause(running context.Context, limit time.Duration) {
	r.mu.Lock()
	d := time.Duration(r.random.Int64N(int64(limit)))
	r.mu.Unlock()
	select {
	case <-running.Done():
	case <-time.After(d):
	}
}

// remove deletes a terminated pod after a simulated cleanup delay. Finalizers can keep the object.
func (r *Runner) remove(running context.Context, pod *corev1.Pod) {
	r.pause(running, maxCleanupTime)
	r.persist(running, pod, "deletion", func(ctx context.Context) error {
		return r.kubelet.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{
			GracePeriodSeconds: ptr.To(int64(0)),
			Preconditions:      &metav1.Preconditions{UID: &pod.UID},
		})
	})
}
