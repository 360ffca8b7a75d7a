package containers

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// containerLog returns a container's log, or "" if there is none yet.
func (s *nodeFixture) containerLog(p *corev1.Pod) string {
	s.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", testSite.Kubeconfig())
	fixture.Must(s, err)
	pods, err := kubernetes.NewForConfig(config)
	fixture.Must(s, err)
	text, err := pods.CoreV1().Pods(p.Namespace).GetLogs(p.Name, &corev1.PodLogOptions{}).DoRaw(s.Context())
	if err != nil {
		return "" // it has not started
	}
	return string(text)
}

func (s *nodeFixture) awaitLog(p *corev1.Pod, what string) {
	s.Helper()
	var containerLog string
	if !fixture.Eventually(s, func() bool {
		containerLog = s.containerLog(p)
		return strings.Contains(containerLog, what)
	}) {
		s.Fatalf("%s never printed %q, but %q", p.Name, what, containerLog)
	}
}
