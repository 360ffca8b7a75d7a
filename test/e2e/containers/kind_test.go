package containers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/distlock-dev/distlock/internal/testing/caretaker"
)

// kindVersion is a version of kind whose default Kubernetes is new enough.
const kindVersion = "v0.33.0"

// kind is a site whose nodes are Docker containers.
type kind struct {
	dir string
	// alive is open while this process is running. See deleteOnExit.
	alive io.Closer
}

// kindCluster is the name of the cluster. There is only one at a time on a machine.
const kindCluster = "distlock-e2e"

func startKind(ctx context.Context, dir string) (site, error) {
	k := &kind{dir: dir}
	download := exec.CommandContext(ctx, "go", "install", "sigs.k8s.io/kind@"+kindVersion)
	download.Env = append(os.Environ(), "GOBIN="+dir)
	if out, err := download.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("installing kind: %w: %s", err, out)
	}
	// Each node has its own /var. File locks work across a common mount, because the nodes share a kernel.
	shared := filepath.Join(dir, "shared")
	if err := os.Mkdir(shared, 0o755); err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "kind.yaml")
	err := os.WriteFile(config, fmt.Appendf(nil, `
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
- role: worker
  extraMounts: [{hostPath: %[1]q, containerPath: %[2]q}]
- role: worker
  extraMounts: [{hostPath: %[1]q, containerPath: %[2]q}]
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration:
      taints: [{key: %[3]s, effect: %[4]s}]
`, shared, sharedDir, secondNodeTaint.Key, secondNodeTaint.Effect), 0o600)
	if err != nil {
		return nil, err
	}
	if err := k.run(ctx, "delete", "cluster"); err != nil { // this one was left by a killed run
		return nil, err
	}
	if k.alive, err = deleteOnExit(); err != nil {
		return nil, err
	}
	if err := k.run(ctx, "create", "cluster", "--config", config, "--wait", "5m"); err != nil {
		return nil, errors.Join(err, k.run(context.WithoutCancel(ctx), "delete", "cluster"))
	}
	return k, nil
}

// deleteOnExit starts a shell that deletes the nodes when the returned pipe is closed. That also happens after a panic
// or a timeout, which skip Stop. It uses docker, because kind is removed with its temporary directory.
func deleteOnExit() (io.Closer, error) {
	const script = `read -r _; docker rm --force --volumes $(docker ps --all --quiet --filter "label=io.x-k8s.kind.cluster=$0")`
	cmd := exec.Command("sh", "-c", script, kindCluster)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return entry == caretaker.Mark() })
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a Ctrl-C must not reach it
	alive, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return alive, cmd.Start()
}

func (k *kind) Kubeconfig() string { return filepath.Join(k.dir, "kubeconfig") }

func (k *kind) Load(ctx context.Context, archive string) error {
	return k.run(ctx, "load", "image-archive", archive)
}

func (k *kind) DeployVariables() string { return "MAKEFLAGS= PATH='" + k.dir + "':$PATH" }

func (k *kind) LoaderVariables(context.Context) (string, error) { return k.DeployVariables(), nil }

func (k *kind) Nodes() []node {
	return []node{kindNode(kindCluster + "-worker"), kindNode(kindCluster + "-worker2")}
}

func (k *kind) Stop() error { return k.run(context.Background(), "delete", "cluster") }

func (k *kind) run(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(k.dir, "kind"), args...)
	cmd.Env = append(os.Environ(), "KIND_CLUSTER_NAME="+kindCluster, "KUBECONFIG="+k.Kubeconfig())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kind %s: %w: %s", args, err, out)
	}
	return nil
}

// kindNode is the name of a node, and of its container.
type kindNode string

func (n kindNode) Name() string { return string(n) }

func (n kindNode) Shell(ctx context.Context, script string) (string, error) {
	cmd := exec.CommandContext(ctx, "docker", "exec", n.Name(), "sh", "-euc", script)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s on %s: %w: %s", script, n, err, stderr.Bytes())
	}
	return string(out), nil
}

func (n kindNode) Disconnect(ctx context.Context) error {
	_, err := n.Shell(ctx, "systemctl stop kubelet containerd")
	return err
}

func (n kindNode) Reconnect(ctx context.Context) error {
	_, err := n.Shell(ctx, "systemctl start containerd kubelet")
	return err
}
