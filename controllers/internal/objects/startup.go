package objects

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// StartupPodOf returns what one version of a pod shows about the start that followed a run of its init container.
func StartupPodOf(pod *corev1.Pod, run string) protocol.StartupPod {
	status := &pod.Status
	ran := slices.ContainsFunc(status.InitContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Terminated != nil && strings.Contains(c.State.Terminated.Message, run)
	})
	containers := slices.Concat(status.InitContainerStatuses, status.ContainerStatuses)
	running := slices.ContainsFunc(containers, func(c corev1.ContainerStatus) bool { return c.State.Running != nil })
	return protocol.StartupPod{
		Ready:       ran && diagnosis.ReadyCondition(pod).Status == corev1.ConditionTrue,
		Stopped:     IsTerminal(pod) && !running,
		Deleted:     pod.DeletionTimestamp != nil,
		GracePeriod: time.Duration(ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, 0)) * time.Second,
	}
}

// IsReadyAtOnce reports whether a pod is Ready as soon as its containers have started.
func IsReadyAtOnce(pod *corev1.Pod) bool {
	probed := func(c corev1.Container) bool { return c.ReadinessProbe != nil || c.StartupProbe != nil }
	return !slices.ContainsFunc(pod.Spec.Containers, probed) && len(pod.Spec.ReadinessGates) == 0
}
