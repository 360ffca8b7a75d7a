package ecosystem

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// kueueConfiguration takes the webhook's port and certificate directory, and the arguments of startKueue.
const kueueConfiguration = `
apiVersion: config.kueue.x-k8s.io/v1beta2
kind: Configuration
namespace: kueue-system
health: {healthProbeBindAddress: "127.0.0.1:0"}
metrics: {bindAddress: "127.0.0.1:0"}
webhook: {host: 127.0.0.1, port: %d, certDir: %q}
internalCertManagement: {enable: false}
leaderElection: {leaderElect: false}
integrations: {frameworks: [%s]}
manageJobsWithoutQueueName: %t
managedJobsNamespaceSelector:
  matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kueue-system, distlock-system]}]
`

// startKueue runs Kueue on loopback with its own manifests and service account, until the test ends.
func startKueue(t *testing.T, frameworks string, managesAllJobs bool) {
	t.Helper()
	program, dir := env.Tool(t, "kueue"), t.TempDir()
	certificates := filepath.Join(dir, "etc", "kueue", "metrics", "certs")
	certificate, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	fixture.Must(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	address, configuration := listener.Addr().(*net.TCPAddr), filepath.Join(dir, "config.yaml")
	fixture.Must(t, errors.Join(listener.Close(), os.MkdirAll(certificates, 0o700),
		os.WriteFile(filepath.Join(certificates, "tls.crt"), certificate, 0o600), os.WriteFile(filepath.Join(certificates, "tls.key"), key, 0o600),
		os.WriteFile(configuration, fmt.Appendf(nil, kueueConfiguration, address.Port, certificates, frameworks, managesAllJobs), 0o600)))
	installKueue(t, address.String(), certificate)
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), "kueue-system", "kueue-controller-manager")
	fixture.Must(t, err)

	// Kueue reads its metrics certificate from a fixed path, so it gets a private /etc.
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind "$0/etc" /etc && exec "$@"`, dir,
		program, "--config", configuration, "--feature-gates=VisibilityOnDemand=false", "--zap-log-level=error")
	cmd.Env, cmd.Stderr = append(os.Environ(), "KUBECONFIG="+kubeconfig), t.Output()
	kueue, err := process.Start(cmd)
	fixture.Must(t, err)
	t.Cleanup(func() { kueue.ExitCode() })
}

func installKueue(t *testing.T, address string, certificate []byte) {
	t.Helper()
	source, err := exec.CommandContext(t.Context(), "go", "list", "-C", filepath.Join(env.Root(t), "hack", "tools", "kueue"), "-m", "-f", "{{.Dir}}", "sigs.k8s.io/kueue").Output()
	fixture.Must(t, err)
	manifests, err := testEnv.Kubectl(t.Context(), "kustomize", filepath.Join(strings.TrimSpace(string(source)), "config", "default"))
	fixture.Must(t, err)
	for document := range strings.SplitSeq(string(manifests), "\n---\n") {
		o := &unstructured.Unstructured{}
		fixture.Must(t, yaml.Unmarshal([]byte(document), o))
		if slices.Contains([]string{"Deployment", "Service", "APIService"}, o.GetKind()) {
			continue
		}
		redirect(o.Object, address, certificate)
		fixture.Must(t, testEnv.Client().Apply(t.Context(), client.ApplyConfigurationFromUnstructured(o), client.FieldOwner("test"), client.ForceOwnership))
		if strings.HasSuffix(o.GetKind(), "WebhookConfiguration") {
			t.Cleanup(func() { fixture.Must(t, testEnv.Client().Delete(context.WithoutCancel(t.Context()), o)) })
		}
	}
	_, err = testEnv.Kubectl(t.Context(), "wait", "--for=condition=Established", "--timeout=3m", "crd", "--all")
	fixture.Must(t, err)
}

// redirect points every webhook in a manifest at an address.
func redirect(node any, address string, certificate []byte) {
	switch node := node.(type) {
	case []any:
		for _, item := range node {
			redirect(item, address, certificate)
		}
	case map[string]any:
		if path, found, _ := unstructured.NestedString(node, "clientConfig", "service", "path"); found {
			node["clientConfig"] = map[string]any{"url": "https://" + address + path, "caBundle": base64.StdEncoding.EncodeToString(certificate)}
		}
		for _, value := range node {
			redirect(value, address, certificate)
		}
	}
}
