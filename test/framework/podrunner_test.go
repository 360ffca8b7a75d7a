package framework

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A command runs with its environment and succeeds.
func TestPodRunner_CommandSucceeds(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", `echo "$TOKEN $NAME $1"`, "sh"), func(p *corev1.Pod) {
		p.Annotations = map[string]string{"distlock.dev/fencing-token": "17"}
		c := &p.Spec.Containers[0]
		c.Args = []string{"lock-$(TOKEN)"}
		c.Env = []corev1.EnvVar{
			{Name: "TOKEN", ValueFrom: fieldRef("metadata.annotations['distlock.dev/fencing-token']")},
			{Name: "NAME", ValueFrom: fieldRef("metadata.name")},
		}
	})
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	if pod.Status.Phase != corev1.PodSucceeded || exitCode(pod) != 0 {
		t.Errorf("phase %s, exit code %d", pod.Status.Phase, exitCode(pod))
	}
	wantLog(t, pod, "17 "+pod.Name+" lock-17\n")
	for _, condition := range pod.Status.Conditions {
		if condition.Type == corev1.PodReady && (condition.Status != corev1.ConditionFalse || condition.Reason != "PodCompleted") {
			t.Errorf("condition Ready is %s for the reason %s", condition.Status, condition.Reason)
		}
	}
}

// A failed command reports its exit code.
func TestPodRunner_ExitCode(t *testing.T) {
	t.Parallel()
	pod := fixture.Await(t, shared.Client(), run(t, container("main", "sh", "-c", "exit 7")), "as expected", ended)
	if pod.Status.Phase != corev1.PodFailed || exitCode(pod) != 7 {
		t.Errorf("phase %s, exit code %d", pod.Status.Phase, exitCode(pod))
	}
}

// A missing program fails the pod.
func TestPodRunner_MissingProgram(t *testing.T) {
	t.Parallel()
	pod := fixture.Await(t, shared.Client(), run(t, container("main", "/no/such/program")), "as expected", ended)
	state := pod.Status.ContainerStatuses[0].State.Terminated
	if pod.Status.Phase != corev1.PodFailed || state.Reason != "StartError" || state.ExitCode != 128 {
		t.Errorf("phase %s, state %+v", pod.Status.Phase, state)
	}
}

// Init containers run first and in order.
func TestPodRunner_InitContainersInOrder(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "cat steps"), func(p *corev1.Pod) {
		p.Spec.InitContainers = []corev1.Container{
			container("first", "sh", "-c", "echo 1 >> steps"), container("image-only"), container("second", "sh", "-c", "echo 2 >> steps"),
		}
	})
	if pod = fixture.Await(t, shared.Client(), pod, "as expected", ended); pod.Status.Phase != corev1.PodSucceeded {
		t.Errorf("phase %s", pod.Status.Phase)
	}
	wantLog(t, pod, "1\n2\n")
}

// A failed init container fails the pod.
func TestPodRunner_InitContainerFails(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "echo ran"), func(p *corev1.Pod) {
		p.Spec.InitContainers = []corev1.Container{container("init", "false")}
	})
	if pod = fixture.Await(t, shared.Client(), pod, "as expected", ended); pod.Status.Phase != corev1.PodFailed {
		t.Errorf("phase %s", pod.Status.Phase)
	}
	if _, err := os.Stat(shared.Pods.LogFile(pod, "main")); !os.IsNotExist(err) {
		t.Errorf("the main container was started: %v", err)
	}
}

// The sidecar is restarted while the pod works, and its exit codes don't count.
func TestPodRunner_SidecarOutlivesContainers(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "until test -e again; do sleep 0.1; done; echo done"), func(p *corev1.Pod) {
		sidecar := container("sidecar", "sh", "-c", "test -e once || { touch once; exit 3; }; trap 'echo asked; exit 4' TERM; touch again; while :; do sleep 0.1; done")
		sidecar.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
		p.Spec.InitContainers = []corev1.Container{sidecar, container("init", "true")}
	})
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	status := pod.Status.InitContainerStatuses[0]
	if pod.Status.Phase != corev1.PodSucceeded || status.RestartCount != 1 || status.State.Terminated.ExitCode != 4 {
		t.Errorf("phase %s, sidecar %+v", pod.Status.Phase, status)
	}
	wantLog(t, pod, "done\n")
}

// In a deleted pod, a sidecar is terminated after the other containers.
func TestPodRunner_SidecarTerminatedLast(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "trap 'sleep 1; touch ended; exit 0' TERM; until test -e trapped; do sleep 0.1; done; echo ready; while :; do sleep 0.1; done"), keepObject, func(p *corev1.Pod) {
		sidecar := container("sidecar", "sh", "-c", "trap 'test -e ended && exit 6' TERM; touch trapped; while :; do sleep 0.1; done")
		sidecar.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
		p.Spec.InitContainers = []corev1.Container{sidecar}
	})
	untilLog(t, pod, "ready\n")
	deletePod(t, pod, 60)
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	if code := pod.Status.InitContainerStatuses[0].State.Terminated.ExitCode; code != 6 {
		t.Errorf("the sidecar's exit code is %d", code)
	}
	releaseObject(t, pod)
}

// With the restart policy OnFailure, a container restarts until it succeeds.
func TestPodRunner_RestartOnFailure(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "test -e again || { touch again; exit 3; }"), func(p *corev1.Pod) {
		p.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	})
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	status := pod.Status.ContainerStatuses[0]
	if pod.Status.Phase != corev1.PodSucceeded || status.RestartCount != 1 || status.LastTerminationState.Terminated.ExitCode != 3 {
		t.Errorf("phase %s, status %+v", pod.Status.Phase, status)
	}
}

// A deleted pod is terminated gracefully.
func TestPodRunner_GracefulDeletion(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "trap 'echo bye; exit 5' TERM; echo ready; while :; do sleep 0.1; done"), keepObject)
	untilLog(t, pod, "ready\n")
	deletePod(t, pod, 60)
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	if pod.DeletionTimestamp == nil || pod.Status.Phase != corev1.PodFailed || exitCode(pod) != 5 {
		t.Errorf("deleted %v, phase %s, exit code %d", pod.DeletionTimestamp, pod.Status.Phase, exitCode(pod))
	}
	untilLog(t, pod, "bye\n")
	// The object is removed after its final status, unless a finalizer keeps it.
	pod = fixture.Await(t, shared.Client(), pod, "as expected", func(p *corev1.Pod) bool { return ptr.Deref(p.DeletionGracePeriodSeconds, -1) == 0 })
	releaseObject(t, pod)
	fixture.AwaitGone(t, shared.Client(), pod)
}

// A pod that ignores SIGTERM is killed after its grace period.
func TestPodRunner_KilledAfterGracePeriod(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "trap '' TERM; echo ready; while :; do sleep 0.1; done"), keepObject)
	untilLog(t, pod, "ready\n")
	asked := time.Now()
	deletePod(t, pod, 2)
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	if took := time.Since(asked); took < 2*time.Second {
		t.Errorf("killed after %s, within its grace period", took)
	}
	if pod.Status.Phase != corev1.PodFailed || exitCode(pod) != 137 {
		t.Errorf("phase %s, exit code %d", pod.Status.Phase, exitCode(pod))
	}
	releaseObject(t, pod)
}

// A second deletion shortens the grace period.
func TestPodRunner_SecondDeletionShortensGrace(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "trap '' TERM; echo ready; while :; do sleep 0.1; done"))
	untilLog(t, pod, "ready\n")
	deletePod(t, pod, 3600)
	deletePod(t, pod, 1)
	fixture.AwaitGone(t, shared.Client(), pod)
}

// A force-deleted pod is killed.
func TestPodRunner_ForceDeletion(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "trap 'echo asked' TERM; echo ready; while :; do sleep 600 & wait; done"))
	untilLog(t, pod, "ready\n")
	deletePod(t, pod, 0)
	fixture.AwaitGone(t, shared.Client(), pod)
	untilLog(t, pod, "asked\n")
}

// A pod without a command runs until it is ended externally.
func TestPodRunner_NoCommand(t *testing.T) {
	t.Parallel()
	pod := fixture.Await(t, shared.Client(), run(t, container("main")), "as expected", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	setPhase(t, pod, corev1.PodSucceeded)
	pod = fixture.Await(t, shared.Client(), pod, "as expected", ended)
	deletePod(t, pod, 30)
	fixture.AwaitGone(t, shared.Client(), pod)

	deleted := fixture.Await(t, shared.Client(), run(t, container("main"), keepObject), "as expected", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	deletePod(t, deleted, 3600)
	if deleted = fixture.Await(t, shared.Client(), deleted, "as expected", ended); deleted.Status.Phase != corev1.PodFailed || exitCode(deleted) != 143 {
		t.Errorf("phase %s, exit code %d", deleted.Status.Phase, exitCode(deleted))
	}
	releaseObject(t, deleted)
}

// kubectl logs shows and follows a container's output.
func TestPodRunner_Logs(t *testing.T) {
	t.Parallel()
	pod := run(t, container("main", "sh", "-c", "echo one; echo two; while ! test -e go; do sleep 0.1; done; echo three"))
	untilLog(t, pod, "two\n")
	out, err := shared.Kubectl(t.Context(), "logs", pod.Name, "--tail=1")
	if err != nil || string(out) != "two\n" {
		t.Errorf("the last line: %q, error %v", out, err)
	}
	followed := make(chan string)
	go func() {
		out, err := shared.Kubectl(t.Context(), "logs", "-f", pod.Name)
		followed <- fmt.Sprint(string(out), err)
	}()
	fixture.Must(t, os.WriteFile(filepath.Join(filepath.Dir(shared.Pods.LogFile(pod, "main")), "go"), nil, 0o600))
	if got := <-followed; got != "one\ntwo\nthree\n<nil>" {
		t.Errorf("followed: %q", got)
	}
	if out, err := shared.Kubectl(t.Context(), "logs", pod.Name, "-c", "none"); err == nil {
		t.Errorf("for a missing container: %q", out)
	}
}

func container(name string, command ...string) corev1.Container {
	return corev1.Container{Name: name, Image: "example.com/image", Command: command}
}

func fieldRef(path string) *corev1.EnvVarSource {
	return &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}
}

// run creates a pod with one container.
func run(t *testing.T, c corev1.Container, change ...func(*corev1.Pod)) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "pod-", Namespace: "default"},
		Spec:       corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{c}},
	}
	for _, f := range change {
		f(pod)
	}
	pod, err := clientset.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{})
	fixture.Must(t, err)
	return pod
}

// keepObject keeps the pod's object until releaseObject is called, as the Job controller
// does.
func keepObject(p *corev1.Pod) { p.Finalizers = []string{"example.com/keep"} }

func releaseObject(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	patch(t, pod, map[string]any{"metadata": map[string]any{"finalizers": nil}})
}

func setPhase(t *testing.T, pod *corev1.Pod, phase corev1.PodPhase) {
	t.Helper()
	patch(t, pod, map[string]any{"status": map[string]any{"phase": phase}}, "status")
}

func patch(t *testing.T, pod *corev1.Pod, change map[string]any, subresources ...string) {
	t.Helper()
	raw, err := json.Marshal(change)
	fixture.Must(t, err)
	if _, err := clientset.CoreV1().Pods(pod.Namespace).Patch(t.Context(), pod.Name, types.MergePatchType, raw, metav1.PatchOptions{}, subresources...); err != nil {
		t.Fatal(err)
	}
}

func deletePod(t *testing.T, pod *corev1.Pod, grace int64) {
	t.Helper()
	fixture.Must(t, clientset.CoreV1().Pods(pod.Namespace).Delete(t.Context(), pod.Name, metav1.DeleteOptions{GracePeriodSeconds: &grace}))
}

func ended(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

func exitCode(p *corev1.Pod) int32 { return p.Status.ContainerStatuses[0].State.Terminated.ExitCode }

func untilLog(t *testing.T, pod *corev1.Pod, words string) {
	t.Helper()
	fixture.Until(t, fmt.Sprintf("the log contains %q", words), func() bool {
		content, err := os.ReadFile(shared.Pods.LogFile(pod, "main"))
		return err == nil && strings.Contains(string(content), words)
	})
}

func wantLog(t *testing.T, pod *corev1.Pod, want string) {
	t.Helper()
	got, err := os.ReadFile(shared.Pods.LogFile(pod, "main"))
	if err != nil || string(got) != want {
		t.Errorf("log %q, want %q (error %v)", got, want, err)
	}
}
