// Package podstart judges whether a pod has failed to start, from what its kubelet reports. Jobs, startup locks and
// the diagnosis all use it. It does no I/O.
package podstart

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Cause is the kind of a failed start.
type Cause string

// The values of Cause.
const (
	None          Cause = ""
	Image         Cause = "image"         // an image can't be pulled
	Configuration Cause = "configuration" // a container can't be created, for example because a Secret is missing
	Crash         Cause = "crash"         // a container keeps exiting
)

// Failure is a failed start. The zero value means that the pod has started or may only be slow.
type Failure struct {
	Cause Cause
	// Detail is the kubelet's reason and message, for people.
	Detail string
}

// waitingCauses classifies the reasons for which the kubelet keeps a container waiting.
var waitingCauses = map[string]Cause{
	"ErrImagePull":               Image,
	"ImagePullBackOff":           Image,
	"ErrImageNeverPull":          Image,
	"InvalidImageName":           Image,
	"ImageInspectError":          Image,
	"RegistryUnavailable":        Image,
	"SignatureValidationFailed":  Image,
	"CreateContainerConfigError": Configuration,
	"CreateContainerError":       Configuration,
	"RunContainerError":          Crash,
	"CrashLoopBackOff":           Crash,
}

// FailureOf returns the first failure among a pod's containers. The pod must have its full status.
func FailureOf(pod *corev1.Pod) Failure {
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if w := c.State.Waiting; w != nil && waitingCauses[w.Reason] != None {
			return Failure{Cause: waitingCauses[w.Reason], Detail: describe(w.Reason, w.Message)}
		}
	}
	return Failure{}
}

func describe(reason, message string) string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %.300s", reason, message), ": ")
}
