package containers

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// said returns a container's log, or "" if there is none yet.
func (s *stage) said(p *corev1.Pod) string {
	s.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", testSite.Kubeconfig())
	s.must(err)
	pods, err := kubernetes.NewForConfig(config)
	s.must(err)
	text, err := pods.CoreV1().Pods(p.Namespace).GetLogs(p.Name, &corev1.PodLogOptions{}).DoRaw(s.Context())
	if err != nil {
		return "" // it has not started
	}
	return string(text)
}

func (s *stage) untilSaid(p *corev1.Pod, what string) {
	s.Helper()
	var said string
	if !s.eventually(func() bool {
		said = s.said(p)
		return strings.Contains(said, what)
	}) {
		s.Fatalf("%s never said %q, but %q", p.Name, what, said)
	}
}
