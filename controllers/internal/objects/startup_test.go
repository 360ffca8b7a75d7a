package objects_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/workload"
)

func TestRevisionOf_Owners(t *testing.T) {
	for _, c := range []struct{ kind, name, label, want string }{
		{"ReplicaSet", "web-shop-abc", "pod-template-hash", "web-shop"},
		{"ReplicaSet", "web-shop-abc", "rollouts-pod-template-hash", "web-shop"},
		{"ReplicaSet", "web-shop", "pod-template-hash", ""},
		{"ReplicaSet", "web-shop-abc", "app", ""},
		{"StatefulSet", "db", "controller-revision-hash", "db"},
		{"DaemonSet", "agent", "controller-revision-hash", "agent"},
		{"DaemonSet", "agent", "app", ""},
	} {
		got := workload.RevisionOf(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Labels:          map[string]string{c.label: "abc"},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: c.kind, Name: c.name, Controller: new(true)}},
		}})
		if got.Workload.Name != c.want || (got.Hash == "abc") != (c.want != "") {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

// Only the application's own probe counts, wherever a sidecar is.
func TestUnprobedApplication_Sidecars(t *testing.T) {
	probed := func(name string) corev1.Container {
		return corev1.Container{Name: name, ReadinessProbe: &corev1.Probe{}}
	}
	for name, c := range map[string]struct {
		containers      []corev1.Container
		annotated, want string
	}{
		"proxy last":        {[]corev1.Container{{Name: "main"}, probed("istio-proxy")}, "", "main"},
		"proxy first":       {[]corev1.Container{probed("linkerd-proxy"), {Name: "main"}}, "", "main"},
		"default container": {[]corev1.Container{probed("envoy"), {Name: "main"}}, "main", "main"},
		"only a proxy":      {[]corev1.Container{{Name: "sql-proxy"}}, "", "sql-proxy"},
		"unprobed sidecar":  {[]corev1.Container{probed("main"), {Name: "logs"}}, "", ""},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: c.containers}}
		pod.Annotations = map[string]string{"kubectl.kubernetes.io/default-container": c.annotated}
		if got := workload.UnprobedApplication(pod); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A crash loop in the status from before a reboot is no failure of the start after it.
func TestStartupPodOf_StaleFailure(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{
		InitContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "run first"}}}},
		ContainerStatuses:     []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}},
	}}
	for run, want := range map[string]bool{"first": true, "second": false} {
		if got := workload.StartupPodOf(pod, run).CrashLooping; got != want {
			t.Errorf("the %s start has failed: %t", run, got)
		}
	}
}
