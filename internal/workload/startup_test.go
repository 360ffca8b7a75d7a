package workload

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// A container that no manager owns is neither the application, nor its probe, nor later work.
func TestStartupPodOf_InjectedContainers(t *testing.T) {
	const (
		main     = `"k:{\"name\":\"main\"}": {"f:name": {}}`
		daprd    = `"k:{\"name\":\"daprd\"}": {"f:name": {}}`
		agent    = `"k:{\"name\":\"agent-init\"}": {"f:name": {}}`
		onlyMain = `{"f:spec": {"f:containers": {` + main + `}}}`
	)
	for name, c := range map[string]struct {
		managed          []string
		defaultContainer string
		probed, tooEarly bool
	}{
		"injected":                   {managed: []string{onlyMain}, tooEarly: true},
		"injected default container": {managed: []string{onlyMain}, defaultContainer: "daprd", tooEarly: true},
		"volume with the same name":  {managed: []string{onlyMain, `{"f:spec": {"f:volumes": {` + daprd + `}}}`}, tooEarly: true},
		"image was changed later":    {managed: []string{onlyMain, `{"f:spec": {"f:containers": {"k:{\"name\":\"daprd\"}": {"f:image": {}}}}}`}, tooEarly: true},
		"application with a probe":   {managed: []string{onlyMain}, probed: true},
		"probe in the manifest":      {managed: []string{`{"f:spec": {"f:containers": {` + main + `,` + daprd + `}}}`}},
		"work in the manifest":       {managed: []string{onlyMain, `{"f:spec": {"f:initContainers": {` + agent + `}}}`}},
		"no managed fields":          {},
		"only the status is managed": {managed: []string{`{"f:status": {"f:phase": {}}}`}},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{
			InitContainers: []corev1.Container{{Name: "acquire"}, {Name: "agent-init"}},
			Containers:     []corev1.Container{{Name: "daprd", ReadinessProbe: &corev1.Probe{}}, {Name: "main"}},
		}}
		if c.probed {
			pod.Spec.Containers[1].ReadinessProbe = &corev1.Probe{}
		}
		for _, fields := range c.managed {
			pod.ManagedFields = append(pod.ManagedFields, metav1.ManagedFieldsEntry{FieldsV1: metav1.NewFieldsV1(fields)})
		}
		pod.Annotations = map[string]string{defaultContainerAnnotation: c.defaultContainer}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "acquire", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "run 1"}}}}
		if got := StartupPodOf(pod, "run 1"); got.ReadyTooEarly != c.tooEarly || got.Ready == c.tooEarly {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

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
		got := RevisionOf(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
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
		if got := UnprobedApplication(pod); got != c.want {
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
		if got := StartupPodOf(pod, run).CrashLooping; got != want {
			t.Errorf("the %s start has failed: %t", run, got)
		}
	}
}
