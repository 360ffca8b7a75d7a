package node

import (
	"context"
	"embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/template"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// templates are rendered with a node's layout.
//
//go:embed containerd.toml kubelet.yaml network.json
var templates embed.FS

// layout holds the paths and addresses of one node in the sandbox.
type layout struct {
	Name   string
	Taints []corev1.Taint
	// Run is its in-memory directory, and Disk its directory for large files.
	Run, Disk string
	// Cgroup is the cgroup of its pods.
	Cgroup string
	// Address is the node's address on the bridge of its pods. Subnet has the addresses of
	// the pods.
	Address, Subnet string
	// Plugins is the directory of the network plugins, and Sandbox is the pause image.
	Plugins, Sandbox string
}

// newLayout creates directories, configuration, cgroup and bridge.
func newLayout(ctx context.Context, number int, taints []corev1.Taint) (*layout, error) {
	name := fmt.Sprintf("node-%d", number)
	p := &layout{
		Name: name, Taints: taints, Run: "/run/" + name, Disk: Disk + "/" + name, Cgroup: os.Getenv(sandboxEnv) + "/" + name,
		Address: fmt.Sprintf("10.244.%d.1", number), Subnet: fmt.Sprintf("10.244.%d.0/24", number),
		Sandbox: SandboxImage,
	}
	var err error
	if p.Plugins, err = plugins(); err != nil {
		return nil, err
	}
	for file, to := range map[string]string{"containerd.toml": "", "kubelet.yaml": "", "network.json": "network/10-pods.conflist"} {
		if to == "" {
			to = file
		}
		if err := p.write(file, filepath.Join(p.Run, to)); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(p.Disk, 0o755); err != nil {
		return nil, err
	}
	if err := createCgroup(p.Cgroup); err != nil {
		return nil, err
	}
	if err := p.createBridge(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *layout) write(name, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return template.Must(template.ParseFS(templates, name)).Execute(file, p)
}

// createBridge creates the bridge early, because the kubelet listens on its address. It gets a fixed MAC address,
// because one inherited from a pod would change and interrupt the network.
func (p *layout) createBridge(ctx context.Context) error {
	for _, command := range []string{
		"link add " + p.Name + " address 02:00:00:00:00:01 type bridge",
		"address add " + p.Address + "/24 dev " + p.Name,
		"link set " + p.Name + " up",
	} {
		if out, err := exec.CommandContext(ctx, "ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", command, err, out)
		}
	}
	return nil
}

// plugins returns the directory of the installed or unpacked network plugins.
func plugins() (string, error) {
	const installed = "/usr/lib/cni"
	if _, err := os.Stat(filepath.Join(installed, "bridge")); err == nil {
		return installed, nil
	}
	root, err := assets.Root()
	return filepath.Join(root, "bin", "containers", installed), err
}
