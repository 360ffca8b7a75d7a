package workload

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
		want               FailureCause
	}{
		"being created":            {status: status{State: waiting("ContainerCreating")}},
		"first pull failed":        {status: status{State: waiting("ErrImagePull")}, want: ImageFailure},
		"between pulls":            {status: status{State: waiting("ImagePullBackOff")}, want: ImageFailure},
		"missing Secret":           {status: status{State: waiting("CreateContainerConfigError")}, want: ConfigurationFailure},
		"first exit":               {status: status{State: crashed}},
		"first retry":              {status: status{State: running, LastTerminationState: crashed, RestartCount: 1}},
		"second exit":              {status: status{State: crashed, RestartCount: 1}, want: CrashLoop},
		"backoff":                  {status: status{State: waiting("CrashLoopBackOff"), RestartCount: 1}, want: CrashLoop},
		"second retry":             {status: status{State: running, LastTerminationState: crashed, RestartCount: 2}, want: CrashLoop},
		"recovered":                {status: status{State: running, LastTerminationState: crashed, RestartCount: 2, Ready: true}},
		"after a reboot":           {status: status{State: running, LastTerminationState: exitedAt(5, 255), RestartCount: 7}},
		"stopped by its deletion":  {status: status{State: crashed, RestartCount: 1}, deleted: true},
		"server keeps exiting":     {status: status{State: exitedAt(20, 0), RestartCount: 1}, want: CrashLoop},
		"Job succeeds on a retry":  {status: status{State: exitedAt(20, 0), RestartCount: 1}, job: true},
		"init keeps exiting":       {status: status{State: crashed, RestartCount: 1}, init: true, want: CrashLoop},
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
		if got := StartFailureOf(pod); got.Cause != c.want || Obstacle(pod) != got.Detail {
			t.Errorf("%s: %+v with the obstacle %q, want the cause %q", name, got, Obstacle(pod), c.want)
		}
	}
}

// A reason that a later kubelet may add is shown, but ends no hold.
func TestObstacle_UnknownReason(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "New"}}}}
	if StartFailureOf(pod).Cause != NoFailure || Obstacle(pod) != "New" {
		t.Errorf("the failure is %+v, and the obstacle %q", StartFailureOf(pod), Obstacle(pod))
	}
}
