package main

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// kubelet runs the pods of one namespace by writing their status.
type kubelet struct {
	*testbed
	namespace string
	versions  *versions
}

func newKubelet(ctx context.Context, s *testbed, namespace string) (*kubelet, error) {
	v, err := watchVersions(ctx, s.Client(), namespace)
	return &kubelet{s, namespace, v}, err
}

// runPod waits for a Job's pod and sets it running.
func (k *kubelet) runPod(ctx context.Context, j *batchv1.Job) (*corev1.Pod, error) {
	created, err := k.versions.first(ctx, "a resumed Job's pod", func(v version) bool {
		pod, ok := v.object.(*corev1.Pod)
		return ok && metav1.IsControlledBy(pod, j)
	})
	if err != nil {
		return nil, err
	}
	pod := created.object.(*corev1.Pod).DeepCopy()
	return pod, k.setPodStatus(ctx, pod, corev1.PodRunning, corev1.ConditionTrue)
}

// awaitReady waits until the Job controller has seen the Job's pod running.
func (k *kubelet) awaitReady(ctx context.Context, j *batchv1.Job) error {
	_, err := k.versions.first(ctx, "a Job to be ready", jobVersion(j, isReady))
	return err
}

// complete lets a Job's pod succeed. It returns when the pod ended, and when the Job became Complete.
func (k *kubelet) complete(ctx context.Context, j *batchv1.Job, pod *corev1.Pod) (ended, complete time.Time, err error) {
	if err := k.setPodStatus(ctx, pod, corev1.PodSucceeded, corev1.ConditionFalse); err != nil {
		return ended, complete, err
	}
	ended = time.Now()
	v, err := k.versions.first(ctx, "a Job to be Complete", jobVersion(j, isComplete))
	return ended, v.at, err
}

// inBackground makes the deletion of a Job also delete its pods.
var inBackground = client.PropagationPolicy(metav1.DeletePropagationBackground)

func (k *kubelet) setPodStatus(ctx context.Context, pod *corev1.Pod, phase corev1.PodPhase, ready corev1.ConditionStatus) error {
	patch, err := json.Marshal(map[string]any{"status": corev1.PodStatus{
		Phase:      phase,
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}},
	}})
	if err != nil {
		return err
	}
	return k.Client().Status().Patch(ctx, pod, client.RawPatch(types.StrategicMergePatchType, patch))
}

func isResumed(j *batchv1.Job) bool { return !ptr.Deref(j.Spec.Suspend, false) }

func isReady(j *batchv1.Job) bool { return ptr.Deref(j.Status.Ready, 0) == 1 }

func isComplete(j *batchv1.Job) bool { return hasCondition(j, batchv1.JobComplete) }

func isSuspended(j *batchv1.Job) bool { return hasCondition(j, batchv1.JobSuspended) }

func hasCondition(j *batchv1.Job, t batchv1.JobConditionType) bool {
	return slices.ContainsFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Type == t && c.Status == corev1.ConditionTrue
	})
}
