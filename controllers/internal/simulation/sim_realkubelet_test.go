package simulation

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/workload"
)

// scriptedKubelet writes the status of the pods in one namespace of a real cluster. Their containers run until they are told to
// exit, or are deleted.
type scriptedKubelet struct {
	client.Client
	namespace string
	shape     jobShape
	// finishesAfter, unless it is zero, makes each pod with a greater token succeed by itself.
	finishesAfter *atomic.Int64
}

// terminatedPodLingers is how long a deleted pod stays visible after its containers have ended.
const terminatedPodLingers = 2 * time.Second

// run returns when ctx ends. It repeats a failed request in its next round.
func (k *scriptedKubelet) run(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		var pods corev1.PodList
		_ = k.List(ctx, &pods, client.InNamespace(k.namespace))
		for i := range pods.Items {
			_ = k.sync(ctx, &pods.Items[i])
		}
	}, 300*time.Millisecond)
}

func (k *scriptedKubelet) sync(ctx context.Context, p *corev1.Pod) error {
	isDeleted := p.DeletionTimestamp != nil
	lastToken := k.finishesAfter.Load()
	switch ended := endOfMain(p); {
	case ended != nil && !workload.IsTerminal(p) && time.Since(ended.FinishedAt.Time) >= k.shape.sidecarStop:
		p.Status.Phase = phaseAfter(ended.ExitCode)
		return k.Status().Update(ctx, p)
	case ended != nil && isDeleted && time.Since(ended.FinishedAt.Time) >= k.shape.sidecarStop+terminatedPodLingers:
		return k.Delete(ctx, p, client.GracePeriodSeconds(0))
	case ended != nil:
		return nil
	case isDeleted && k.shape.trapsSignal:
		return k.terminate(ctx, p, 0)
	case isDeleted:
		return k.terminate(ctx, p, 143)
	case p.Status.Phase == corev1.PodPending:
		p.Status.Phase = corev1.PodRunning
		p.Status.ContainerStatuses = runningStatus(0)
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		return k.Status().Update(ctx, p)
	case lastToken != 0 && tokenOf(p) > lastToken:
		return k.terminate(ctx, p, 0)
	}
	return nil
}

func endOfMain(p *corev1.Pod) *corev1.ContainerStateTerminated {
	if len(p.Status.ContainerStatuses) == 0 {
		return nil
	}
	return p.Status.ContainerStatuses[0].State.Terminated
}

// exit ends a pod's main container, or restarts it if its restart policy says so.
func (k *scriptedKubelet) exit(ctx context.Context, p *corev1.Pod, code int32) error {
	if code != 0 && p.Spec.RestartPolicy == corev1.RestartPolicyOnFailure {
		p.Status.ContainerStatuses = runningStatus(restartsOf(p) + 1)
		return k.Status().Update(ctx, p)
	}
	return k.terminate(ctx, p, code)
}

func (k *scriptedKubelet) terminate(ctx context.Context, p *corev1.Pod, code int32) error {
	p.Status.Conditions = nil
	p.Status.ContainerStatuses = exitedWith(code)
	if len(p.Spec.InitContainers) == 0 {
		p.Status.Phase = phaseAfter(code)
	}
	return k.Status().Update(ctx, p)
}
