package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// kubelet runs the pods of a testbed's namespace by writing their status. Unlike the pod runner, it starts no process
// and ends a pod at a chosen instant, so the figures are those of the control plane alone.
type kubelet struct {
	*testbed
	mu       sync.Mutex
	versions []version     // of Jobs and pods, in arrival order
	arrived  chan struct{} // closed when the next version arrives
}

// version is one stored version of an object, and the time when its event arrived here.
type version struct {
	watch.Event
	at time.Time
}

// newKubelet watches until ctx ends.
func newKubelet(ctx context.Context, s *testbed) (*kubelet, error) {
	k := &kubelet{testbed: s, arrived: make(chan struct{})}
	for _, list := range []client.ObjectList{&batchv1.JobList{}, &corev1.PodList{}} {
		w, err := s.watch(ctx, list)
		if err != nil {
			return nil, err
		}
		go func() {
			for e := range w.ResultChan() {
				k.add(e)
			}
		}()
	}
	return k, nil
}

// watch follows the namespace's objects from now on. It resumes the watch, because the API server closes one that
// falls behind a burst of writes.
func (s *testbed) watch(ctx context.Context, list client.ObjectList) (watch.Interface, error) {
	if err := s.Client().List(ctx, list, client.InNamespace(s.namespace), client.Limit(1)); err != nil {
		return nil, err
	}
	return watchtools.NewRetryWatcherWithContext(ctx, list.GetResourceVersion(), &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return s.Client().Watch(ctx, list, &client.ListOptions{Namespace: s.namespace, Raw: &o})
		},
	})
}

func (k *kubelet) add(e watch.Event) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.versions = append(k.versions, version{e, time.Now()})
	close(k.arrived)
	k.arrived = make(chan struct{})
}

// first returns the first matching version as soon as it arrives. The pauses of fixture.Poll are longer than a handover,
// so they would distort every figure for which the caller acts on a version.
func (k *kubelet) first(ctx context.Context, what string, match func(version) bool) (version, error) {
	ctx, cancel := context.WithTimeout(ctx, fixture.Timeout)
	defer cancel()
	for seen := 0; ; {
		k.mu.Lock()
		unseen := k.versions[seen:]
		arrived := k.arrived
		k.mu.Unlock()
		for _, v := range unseen {
			if v.Type == watch.Error {
				return version{}, fmt.Errorf("waiting for %s: %w", what, apierrors.FromObject(v.Object))
			}
			if match(v) {
				return v, nil
			}
		}
		seen += len(unseen)
		select {
		case <-arrived:
		case <-ctx.Done():
			return version{}, fmt.Errorf("waiting for %s: %w", what, ctx.Err())
		}
	}
}

// awaitJob returns when a Job first matched.
func (k *kubelet) awaitJob(ctx context.Context, j *batchv1.Job, what string, match func(*batchv1.Job) bool) (time.Time, error) {
	v, err := k.first(ctx, j.Name+" to be "+what, func(v version) bool {
		now, ok := v.Object.(*batchv1.Job)
		return ok && now.UID == j.UID && match(now)
	})
	return v.at, err
}

// runPod waits for a Job's pod and sets it running. It returns when the Job controller has seen that.
func (k *kubelet) runPod(ctx context.Context, j *batchv1.Job) (*corev1.Pod, error) {
	created, err := k.first(ctx, "the pod of "+j.Name, func(v version) bool {
		pod, ok := v.Object.(*corev1.Pod)
		return ok && metav1.IsControlledBy(pod, j)
	})
	if err != nil {
		return nil, err
	}
	pod := created.Object.(*corev1.Pod).DeepCopy()
	if err := k.setPodStatus(ctx, pod, corev1.PodRunning, corev1.ConditionTrue); err != nil {
		return nil, err
	}
	_, err = k.awaitJob(ctx, j, "running", fixture.Running)
	return pod, err
}

// complete lets a Job's pod succeed. It returns when the pod ended, and when the Job became Complete.
func (k *kubelet) complete(ctx context.Context, j *batchv1.Job, pod *corev1.Pod) (ended, complete time.Time, err error) {
	if err := k.setPodStatus(ctx, pod, corev1.PodSucceeded, corev1.ConditionFalse); err != nil {
		return ended, complete, err
	}
	ended = time.Now()
	complete, err = k.awaitJob(ctx, j, "Complete", fixture.Complete)
	return ended, complete, err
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
