package workload

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// Readiness ends a startup only if something can delay it until the work is done.
func TestStartupPodOf_ReadyTooEarly(t *testing.T) {
	probe := &corev1.Probe{}
	with := func(c ...corev1.Container) func(*corev1.PodSpec) {
		return func(s *corev1.PodSpec) { s.Containers = c }
	}
	followedBy := func(c ...corev1.Container) func(*corev1.PodSpec) {
		return func(s *corev1.PodSpec) { s.InitContainers = append(s.InitContainers, c...) }
	}
	always := new(corev1.ContainerRestartPolicyAlways)
	for name, c := range map[string]struct {
		edit     func(*corev1.PodSpec)
		tooEarly bool
	}{
		"no probe":                   {edit: followedBy(), tooEarly: true},
		"only a proxy has a probe":   {edit: with(corev1.Container{Name: "mesh-proxy", ReadinessProbe: probe}, corev1.Container{Name: "main"}), tooEarly: true},
		"only a liveness probe":      {edit: with(corev1.Container{Name: "main", LivenessProbe: probe}), tooEarly: true},
		"later native sidecar":       {edit: followedBy(corev1.Container{Name: "logs", RestartPolicy: always, ReadinessProbe: probe}), tooEarly: true},
		"second startup lock":        {edit: followedBy(corev1.Container{Name: "second", Command: []string{"acquire", "--until-ready"}}), tooEarly: true},
		"second lock, in arguments":  {edit: followedBy(corev1.Container{Name: "second", Args: []string{"acquire", "--until-ready"}}), tooEarly: true},
		"init container of a proxy":  {edit: followedBy(corev1.Container{Name: "mesh-init"}, corev1.Container{Name: "mesh-proxy", RestartPolicy: always}), tooEarly: true},
		"later init container":       {edit: followedBy(corev1.Container{Name: "db-init"})},
		"readiness probe":            {edit: with(corev1.Container{Name: "main", ReadinessProbe: probe})},
		"startup probe":              {edit: with(corev1.Container{Name: "main", StartupProbe: probe})},
		"another container's probe":  {edit: with(corev1.Container{Name: "logs"}, corev1.Container{Name: "main", ReadinessProbe: probe})},
		"the application is a proxy": {edit: with(corev1.Container{Name: "auth-proxy", ReadinessProbe: probe})},
		"readiness gate":             {edit: func(s *corev1.PodSpec) { s.ReadinessGates = make([]corev1.PodReadinessGate, 1) }},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{InitContainers: []corev1.Container{{Name: "earlier"}, {Name: "acquire"}}, Containers: []corev1.Container{{Name: "main"}}}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "acquire", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "run 1"}}}}
		c.edit(&pod.Spec)
		if got := StartupPodOf(pod, "run 1"); got.ReadyTooEarly != c.tooEarly || got.Ready == c.tooEarly {
			t.Errorf("%s: got %+v", name, got)
		}
		if got := StartupPodOf(pod, "run 2"); got.ReadyTooEarly || got.Ready {
			t.Errorf("%s: before the next run has ended, got %+v", name, got)
		}
	}
}
