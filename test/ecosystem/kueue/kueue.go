// Package kueue runs the version of Kueue that hack/tools/kueue pins on a local control plane, with Kueue's own manifests,
// configuration and service account. It needs Linux with user namespaces.
package kueue

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// QueueLabel names the LocalQueue of a Job.
const QueueLabel = "kueue.x-k8s.io/queue-name"

// onLoopback is the format string of Kueue's configuration outside a pod. Its arguments are the webhook's port and
// certificate directory.
const onLoopback = `
namespace: kueue-system
health: {healthProbeBindAddress: "127.0.0.1:0"}
metrics: {bindAddress: "127.0.0.1:0"}
webhook: {host: 127.0.0.1, port: %d, certDir: %q}
internalCertManagement: {enable: false}
leaderElection: {leaderElect: false}
`

// Start installs Kueue and starts bin/kueue with its files in dir. The top-level keys of the YAML in overrides replace
// those of Kueue's configuration. The process ends with ctx, and its webhooks stay until RemoveWebhooks.
func Start(ctx context.Context, e *env.Env, dir, overrides string, log io.Writer) (*process.Process, error) {
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	program := filepath.Join(root, "bin", "kueue")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("run `make bin/kueue`: %w", err)
	}
	module, err := exec.CommandContext(ctx, "go", "list", "-C", filepath.Join(root, "hack", "tools", "kueue"), "-m", "-f", "{{.Dir}}", "sigs.k8s.io/kueue").Output()
	if err != nil {
		return nil, fmt.Errorf("finding Kueue's source: %w", err)
	}
	ports, err := cluster.FreePorts(ctx, 1)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(strings.TrimSpace(string(module)), "config")
	certificate, err := configure(config, dir, ports[0], overrides)
	if err != nil {
		return nil, fmt.Errorf("configuring Kueue: %w", err)
	}
	if err := install(ctx, e, config, fmt.Sprint("127.0.0.1:", ports[0]), certificate); err != nil {
		return nil, fmt.Errorf("installing Kueue: %w", err)
	}
	kubeconfig, err := e.ServiceAccountKubeconfig(ctx, "kueue-system", "kueue-controller-manager")
	if err != nil {
		return nil, err
	}
	// Kueue reads its metrics certificate from a fixed path, so it gets a private /etc.
	cmd := exec.CommandContext(ctx, "unshare", "--map-root-user", "--mount", "sh", "-c", `mount --bind "$0/etc" /etc && exec "$@"`, dir,
		program, "--config", filepath.Join(dir, "config.yaml"), "--feature-gates=VisibilityOnDemand=false", "--zap-log-level=error")
	cmd.Env, cmd.Stderr = append(os.Environ(), "KUBECONFIG="+kubeconfig), log
	return process.Start(cmd)
}

// RemoveWebhooks lets the cluster admit Jobs and pods again after Kueue has ended.
func RemoveWebhooks(ctx context.Context, e *env.Env) error {
	_, err := e.Kubectl(ctx, "delete", "mutatingwebhookconfiguration/kueue-mutating-webhook-configuration", "validatingwebhookconfiguration/kueue-validating-webhook-configuration")
	return err
}

// configure writes config.yaml and a key pair below dir, and returns the certificate.
func configure(config, dir string, port int, overrides string) ([]byte, error) {
	stock, err := os.ReadFile(filepath.Join(config, "components", "manager", "controller_manager_config.yaml"))
	if err != nil {
		return nil, err
	}
	certificates, settings := filepath.Join(dir, "etc", "kueue", "metrics", "certs"), map[string]any{}
	for _, layer := range [][]byte{stock, fmt.Appendf(nil, onLoopback+"%s", port, certificates, overrides)} {
		if err := yaml.Unmarshal(layer, &settings); err != nil {
			return nil, err
		}
	}
	merged, err := yaml.Marshal(settings)
	if err != nil {
		return nil, err
	}
	certificate, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	return certificate, errors.Join(err, os.MkdirAll(certificates, 0o700), os.WriteFile(filepath.Join(dir, "config.yaml"), merged, 0o600),
		os.WriteFile(filepath.Join(certificates, "tls.crt"), certificate, 0o600), os.WriteFile(filepath.Join(certificates, "tls.key"), key, 0o600))
}

func install(ctx context.Context, e *env.Env, config, address string, certificate []byte) error {
	manifests, err := e.Kubectl(ctx, "kustomize", filepath.Join(config, "default"))
	if err != nil {
		return err
	}
	for document := range strings.SplitSeq(string(manifests), "\n---\n") {
		o := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(document), o); err != nil {
			return err
		}
		if slices.Contains([]string{"Deployment", "Service", "APIService"}, o.GetKind()) {
			continue
		}
		redirect(o.Object, address, certificate)
		if err := e.Client().Apply(ctx, client.ApplyConfigurationFromUnstructured(o), client.FieldOwner("test"), client.ForceOwnership); err != nil {
			return err
		}
	}
	_, err = e.Kubectl(ctx, "wait", "--for=condition=Established", "--timeout=3m", "crd", "--all")
	return err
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
