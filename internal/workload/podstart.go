package workload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// FailureCause is the kind of a failed start.
type FailureCause string

// The values of FailureCause.
const (
	NoFailure            FailureCause = ""
	ImageFailure         FailureCause = "image"         // an image can't be pulled
	ConfigurationFailure FailureCause = "configuration" // a container can't be created, for example because a Secret is missing
	CrashLoop            FailureCause = "crash"         // a container keeps exiting
)

// blocksContainer reports whether a cause keeps a container from ever running.
func (c FailureCause) blocksContainer() bool { return c == ImageFailure || c == ConfigurationFailure }

// StartFailure is a failed start. The zero value means that the pod has started or may only be slow.
type StartFailure struct {
	Cause FailureCause
	// Detail is the kubelet's reason and message, for people.
	Detail string
}

// waitingCauses classifies the reasons for which the kubelet keeps a container waiting.
var waitingCauses = map[string]FailureCause{
	"ErrImagePull":               ImageFailure,
	"ImagePullBackOff":           ImageFailure,
	"ErrImageNeverPull":          ImageFailure,
	"InvalidImageName":           ImageFailure,
	"ImageInspectError":          ImageFailure,
	"RegistryUnavailable":        ImageFailure,
	"SignatureValidationFailed":  ImageFailure,
	"CreateContainerConfigError": ConfigurationFailure,
	"CreateContainerError":       ConfigurationFailure,
	"PreCreateHookError":         ConfigurationFailure,
	"PreStartHookError":          CrashLoop,
	"PostStartHookError":         CrashLoop,
	"RunContainerError":          CrashLoop,
	"CrashLoopBackOff":           CrashLoop,
}

// StartFailureOf returns the first failure among a pod's containers. The pod must have its full status.
//
// A crash loop begins with a container's second exit, because the kubelet retries the first without a delay. The
// kubelet then reports the container as terminated, as waiting with CrashLoopBackOff, or as running. All three count,
// until the container is ready. A running init container does not count, because it has no readiness to show a recovery.
func StartFailureOf(pod *corev1.Pod) StartFailure {
	for i, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		isInit := i < len(pod.Status.InitContainerStatuses)
		if failure := containerFailure(pod, c, isInit); failure.Cause != NoFailure {
			return failure
		}
	}
	return StartFailure{}
}

// CrashLoopingContainers returns the containers of a pod that are in a crash loop, as StartFailureOf defines it.
func CrashLoopingContainers(pod *corev1.Pod) (found []corev1.ContainerStatus) {
	for i, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		isInit := i < len(pod.Status.InitContainerStatuses)
		if containerFailure(pod, c, isInit).Cause == CrashLoop {
			found = append(found, c)
		}
	}
	return found
}

func containerFailure(pod *corev1.Pod, c corev1.ContainerStatus, isInit bool) StartFailure {
	if w := c.State.Waiting; w != nil && waitingCauses[w.Reason] != NoFailure {
		return StartFailure{Cause: waitingCauses[w.Reason], Detail: describe(w.Reason, w.Message)}
	}
	exit := repeatedExit(c, isInit)
	if exit == nil || exit.FinishedAt.Time.Before(initializedSince(pod)) || pod.DeletionTimestamp != nil {
		return StartFailure{}
	}
	mustKeepRunning := !isInit && pod.Spec.RestartPolicy == corev1.RestartPolicyAlways
	if exit.ExitCode != 0 || mustKeepRunning {
		message := fmt.Sprintf("container %s keeps exiting, last with code %d", c.Name, exit.ExitCode)
		return StartFailure{Cause: CrashLoop, Detail: describe(cmp.Or(exit.Reason, "Error"), message)}
	}
	return StartFailure{}
}

// repeatedExit returns the last exit of a container that has exited at least twice and has not recovered, or nil.
func repeatedExit(c corev1.ContainerStatus, isInit bool) *corev1.ContainerStateTerminated {
	switch {
	case c.State.Terminated != nil && c.RestartCount >= 1:
		return c.State.Terminated
	case c.State.Running != nil && c.RestartCount >= 2 && !c.Ready && !isInit:
		return c.LastTerminationState.Terminated
	}
	return nil
}

// initializedSince returns when the first of the completed init containers started, or the zero time. They run again
// after a reboot, so an earlier exit belongs to an earlier start of the pod.
func initializedSince(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.InitContainerStatuses {
		if t := c.State.Terminated; t != nil && t.ExitCode == 0 {
			return t.StartedAt.Time
		}
	}
	return time.Time{}
}

// Obstacle returns the scheduler's or kubelet's reason why a pod is not running, or "". Besides a failure, that can be
// a wait for a node, or a reason that this package does not know and so does not count as a failure.
func Obstacle(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if isUnscheduled(c) {
			return describe(c.Reason, c.Message)
		}
	}
	if failure := StartFailureOf(pod); failure.Cause != NoFailure {
		return failure.Detail
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if w := c.State.Waiting; w != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, w.Reason) {
			return describe(w.Reason, w.Message)
		}
	}
	return ""
}

// PodProblem returns the scheduler's or kubelet's reason why a pod can't run, or "". A pod whose status
// is reduced to its phase, with the result as its reason, gives the same result.
func PodProblem(pod *corev1.Pod) string {
	if IsTerminal(pod) {
		return ""
	}
	return cmp.Or(Obstacle(pod), pod.Status.Reason)
}

// HasSchedulingGates reports whether a pod's status shows scheduling gates. The pod may be reduced as for PodProblem.
func HasSchedulingGates(pod corev1.Pod) bool {
	return strings.HasPrefix(PodProblem(&pod), corev1.PodReasonSchedulingGated)
}

func describe(reason, message string) string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %.300s", reason, message), ": ")
}
