package podstart

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestStartup_CrashLoopIsFailedThroughout, in test/e2e/containers, checks the crash loop against a real kubelet.
func TestFailureOf_ContainerStates(t *testing.T) {
	type status = corev1.ContainerStatus
	exitedAt := func(second int64, code int32) corev1.ContainerState {
		at := metav1.Unix(second, 0)
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, StartedAt: at, FinishedAt: at}}
	}
	waiting := func(reason string) corev1.ContainerState {
		return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
	}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	crashed := exitedAt(20, 1)
	for name, c := range map[string]struct {
		status             status
		init, job, deleted bool
		want               Cause
	}{
		"being created":            {status: status{State: waiting("ContainerCreating")}},
		"first pull failed":        {status: status{State: waiting("ErrImagePull")}, want: Image},
		"between pulls":            {status: status{State: waiting("ImagePullBackOff")}, want: Image},
		"missing Secret":           {status: status{State: waiting("CreateContainerConfigError")}, want: Configuration},
		"first exit":               {status: status{State: crashed}},
		"first retry":              {status: status{State: running, LastTerminationState: crashed, RestartCount: 1}},
		"second exit":              {status: status{State: crashed, RestartCount: 1}, want: Crash},
		"backoff":                  {status: status{State: waiting("CrashLoopBackOff"), RestartCount: 1}, want: Crash},
		"second retry":             {status: status{State: running, LastTerminationState: crashed, RestartCount: 2}, want: Crash},
		"recovered":                {status: status{State: running, LastTerminationState: crashed, RestartCount: 2, Ready: true}},
		"after a reboot":           {status: status{State: running, LastTerminationState: exitedAt(5, 255), RestartCount: 7}},
		"stopped by its deletion":  {status: status{State: crashed, RestartCount: 1}, deleted: true},
		"server keeps exiting":     {status: status{State: exitedAt(20, 0), RestartCount: 1}, want: Crash},
		"Job succeeds on a retry":  {status: status{State: exitedAt(20, 0), RestartCount: 1}, job: true},
		"init keeps exiting":       {status: status{State: crashed, RestartCount: 1}, init: true, want: Crash},
		"init is retrying":         {status: status{State: running, LastTerminationState: crashed, RestartCount: 2}, init: true},
		"init succeeds on a retry": {status: status{State: exitedAt(20, 0), RestartCount: 3}, init: true},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{RestartPolicy: corev1.RestartPolicyAlways}}
		pod.Status.InitContainerStatuses = []status{{State: exitedAt(10, 0)}}
		if c.init {
			pod.Status.InitContainerStatuses = append(pod.Status.InitContainerStatuses, c.status)
		} else {
			pod.Status.ContainerStatuses = []status{c.status}
		}
		if c.job {
			pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
		}
		if c.deleted {
			pod.DeletionTimestamp = &metav1.Time{}
		}
		if got := FailureOf(pod); got.Cause != c.want || Obstacle(pod) != got.Detail {
			t.Errorf("%s: %+v with the obstacle %q, want the cause %q", name, got, Obstacle(pod), c.want)
		}
	}
}

// A reason that a later kubelet may add is shown, but ends no hold.
func TestObstacle_UnknownReason(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "New"}}}}
	if FailureOf(pod).Cause != None || Obstacle(pod) != "New" {
		t.Errorf("the failure is %+v, and the obstacle %q", FailureOf(pod), Obstacle(pod))
	}
}
