package framework

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Service addresses are on loopback. Otherwise the API server could call webhooks on another machine.
func TestCluster_ServicesHaveLocalAddresses(t *testing.T) {
	service, err := clientset.CoreV1().Services(metav1.NamespaceDefault).Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "webhook-"}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 443}}},
	}, metav1.CreateOptions{})
	fixture.Must(t, err)
	if ip := net.ParseIP(service.Spec.ClusterIP); !ip.IsLoopback() {
		t.Errorf("a Service has the address %s", service.Spec.ClusterIP)
	}
}

// A failed start reports the reason and leaves nothing behind.
func TestCluster_FailedStart(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	_, err := cluster.Start(t.Context(), cluster.Options{APIServerArgs: []string{"--no-such-flag"}})
	if err == nil || !strings.Contains(err.Error(), "no-such-flag") {
		t.Errorf("got error %v, want one that names the flag", err)
	}
	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "*")); left != nil {
		t.Errorf("left behind: %v", left)
	}
	if _, err := cluster.Start(t.Context(), cluster.Options{Assets: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "kube-apiserver") {
		t.Errorf("with an empty directory of assets: got error %v", err)
	}
}
