package podstart

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ShowsWork reports whether a Job's status alone proves that it has started a regular container.
func ShowsWork(job *batchv1.Job) bool {
	return ptr.Deref(job.Status.Ready, 0) > 0 || jobstate.Successes(job) > 0
}

// ProgressOf judges a whole Job by all its pods. If the Job has not started, it also describes why.
func ProgressOf(job *batchv1.Job, pods []corev1.Pod) (protocol.Progress, string) {
	var failure Failure
	var pending []*corev1.Pod
	var failed int32
	for i := range pods {
		pod := &pods[i]
		switch {
		case hasStartedWork(pod):
			return protocol.Working, ""
		case pod.Status.Phase == corev1.PodFailed:
			failed++
		default:
			pending = append(pending, pod)
			if f := FailureOf(pod); f.Cause == Image || f.Cause == Configuration {
				failure = f
			}
		}
	}
	isRejected := len(pods) == 0 && jobstate.Of(job).MaxPods > 0
	switch {
	case ShowsWork(job):
		return protocol.Working, ""
	case jobstate.Failures(job) > failed:
		return protocol.Retrying, ""
	case slices.ContainsFunc(pending, isPreparing):
		return protocol.Preparing, ""
	case isRejected:
		return protocol.Broken, "no pod was created"
	case failure.Cause != None && !failsIfSuspended(job, pending):
		return protocol.Broken, failure.Detail
	}
	return protocol.Pending, failure.Detail
}

// The kubelet reports this reason and exit code for a container that was still waiting when its pod was deleted.
const (
	neverRanReason = "ContainerStatusUnknown"
	neverRanCode   = 137
)

func hasStartedWork(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodRunning || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		exited := c.State.Terminated != nil && c.State.Terminated.Reason != neverRanReason
		return exited || isRunning(c) || c.LastTerminationState.Terminated != nil
	})
}

func isRunning(c corev1.ContainerStatus) bool { return c.State.Running != nil }

// isPreparing reports whether a pod is running an ordinary init container, or would lose its place in another queue,
// such as Kueue's.
func isPreparing(pod *corev1.Pod) bool {
	return len(pod.Spec.SchedulingGates) > 0 || slices.ContainsFunc(pod.Status.InitContainerStatuses, func(status corev1.ContainerStatus) bool {
		isSidecar := slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
			return c.Name == status.Name && ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
		})
		return isRunning(status) && !isSidecar
	})
}

// failsIfSuspended reports whether a FailJob rule can match one of the pods that a suspension deletes.
func failsIfSuspended(job *batchv1.Job, pods []*corev1.Pod) bool {
	for _, rule := range ptr.Deref(job.Spec.PodFailurePolicy, batchv1.PodFailurePolicy{}).Rules {
		matches := func(pod *corev1.Pod) bool { return mayMatchDeleted(rule, pod) }
		if rule.Action == batchv1.PodFailurePolicyActionFailJob && slices.ContainsFunc(pods, matches) {
			return true
		}
	}
	return false
}

func mayMatchDeleted(rule batchv1.PodFailurePolicyRule, pod *corev1.Pod) bool {
	if codes := rule.OnExitCodes; codes != nil {
		matchesWaiting := slices.Contains(codes.Values, neverRanCode) == (codes.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn)
		return matchesWaiting || slices.ContainsFunc(pod.Status.InitContainerStatuses, func(sidecar corev1.ContainerStatus) bool {
			return isRunning(sidecar) && ptr.Deref(codes.ContainerName, sidecar.Name) == sidecar.Name // its exit code is unknown
		})
	}
	return slices.ContainsFunc(rule.OnPodConditions, func(wanted batchv1.PodFailurePolicyOnPodConditionsPattern) bool {
		return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == wanted.Type })
	})
}
