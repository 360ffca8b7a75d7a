package podstart

import (
	"slices"
	"time"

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

// OfJob describes the start of a whole Job from all its pods.
func OfJob(job *batchv1.Job, pods []corev1.Pod) protocol.StartingPods {
	var current []*corev1.Pod
	var failure Failure
	for i := range pods {
		if pods[i].Status.Phase == corev1.PodFailed || pods[i].Status.Phase == corev1.PodSucceeded {
			continue
		}
		current = append(current, &pods[i])
		if BlockedContainer(&pods[i]) != nil {
			failure = FailureOf(&pods[i])
		}
	}
	start := protocol.StartingPods{
		Progress:    progressOf(job, pods, current),
		Detail:      failure.Detail,
		InitEnded:   lastInitEnd(current),
		HasEndedPod: len(current) < len(pods) || jobstate.Failures(job)+jobstate.Successes(job) > 0,
	}
	switch {
	case len(current) == 0:
		start.Trouble = protocol.NoPod
		start.Detail = "no pod was created"
	case failure.Cause != None && !slices.ContainsFunc(current, runsContainer):
		start.Trouble = protocol.FailingPod
	}
	return start
}

// progressOf judges a Job by all its pods. current are those that have not ended.
func progressOf(job *batchv1.Job, pods []corev1.Pod, current []*corev1.Pod) protocol.Progress {
	isRejected := len(pods) == 0 && jobstate.Of(job).MaxPods > 0
	isBlocked := slices.ContainsFunc(current, func(pod *corev1.Pod) bool { return BlockedContainer(pod) != nil })
	switch {
	case ShowsWork(job), slices.ContainsFunc(pods, hasStartedWork):
		return protocol.Working
	case int(jobstate.Failures(job)) > len(pods)-len(current):
		return protocol.Retrying
	case slices.ContainsFunc(current, isPreparing):
		return protocol.Preparing
	case isRejected, isBlocked && !failsIfSuspended(job, current):
		return protocol.Broken
	}
	return protocol.Pending
}

// BlockedContainer returns the state behind a pod's image or configuration failure, or nil if it has none.
func BlockedContainer(pod *corev1.Pod) *corev1.ContainerStateWaiting {
	cause := FailureOf(pod).Cause
	if cause != Image && cause != Configuration {
		return nil
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if c.State.Waiting != nil && waitingCauses[c.State.Waiting.Reason] == cause {
			return c.State.Waiting
		}
	}
	return nil
}

// lastInitEnd returns when an ordinary init container of these pods last succeeded, or the zero time.
func lastInitEnd(pods []*corev1.Pod) (last time.Time) {
	for _, pod := range pods {
		for _, c := range pod.Status.InitContainerStatuses {
			exit := c.State.Terminated
			succeeded := exit != nil && exit.ExitCode == 0 && !isSidecar(pod, c.Name)
			if succeeded && exit.FinishedAt.After(last) {
				last = exit.FinishedAt.Time
			}
		}
	}
	return last
}

// The kubelet reports this reason and exit code for a container that was still waiting when its pod was deleted.
const (
	neverRanReason = "ContainerStatusUnknown"
	neverRanCode   = 137
)

func hasStartedWork(pod corev1.Pod) bool {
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
	return len(pod.Spec.SchedulingGates) > 0 || runsInitContainer(pod)
}

// runsContainer reports whether a pod is running any container but a native sidecar.
func runsContainer(pod *corev1.Pod) bool {
	return runsInitContainer(pod) || slices.ContainsFunc(pod.Status.ContainerStatuses, isRunning)
}

func runsInitContainer(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.InitContainerStatuses, func(c corev1.ContainerStatus) bool {
		return isRunning(c) && !isSidecar(pod, c.Name)
	})
}

func isSidecar(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == name && ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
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
