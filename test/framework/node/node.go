// Package node runs real Kubernetes nodes for a control plane of package cluster. Each has
// a kubelet, a containerd and real containers. It needs Linux and root, but no container
// engine.
//
// A node modifies its host, so it must be started in a sandbox (see RunInSandbox).
package node

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// SandboxImage is the image with package pause, as /pause. Load it before a node runs a
// pod.
const SandboxImage = "distlock.dev/pause:local"

// Node is a kubelet and a containerd.
type Node struct {
	kubelet, containerd *cluster.Component

	layout  *layout
	client  kubernetes.Interface
	started time.Time // the kubelet
	lost    bool      // lost, or not started yet
}

// Start creates the nth node of a cluster with the given taints, and waits until it is Ready. programs is the
// directory of the kubelet (assets.EnsureNode). The node ends with its sandbox.
func Start(ctx context.Context, c *cluster.Cluster, programs string, n int, taints ...corev1.Taint) (*Node, error) {
	layout, err := newLayout(ctx, n, taints)
	if err != nil {
		return nil, fmt.Errorf("making node %d: %w", n, err)
	}
	node := &Node{layout: layout, lost: true}
	if err := node.prepare(c, programs); err != nil {
		return nil, fmt.Errorf("making %s: %w", node.Name(), err)
	}
	if err := node.Reconnect(ctx); err != nil {
		return nil, err
	}
	return node, nil
}

func (n *Node) prepare(c *cluster.Cluster, programs string) (err error) {
	if n.client, err = kubernetes.NewForConfig(c.Config()); err != nil {
		return err
	}
	kubeconfig, err := c.UserKubeconfig("system:node:"+n.Name(), "system:nodes")
	if err != nil {
		return err
	}
	containerd, err := exec.LookPath("containerd")
	if err != nil {
		return err
	}
	n.containerd = cluster.NewComponent(containerd, n.layout.Disk+"/containerd.log", n.isContainerdReady,
		"--config", n.layout.Run+"/containerd.toml")
	n.kubelet = cluster.NewComponent(filepath.Join(programs, "kubelet"), n.layout.Disk+"/kubelet.log", n.isReady,
		"--config", n.layout.Run+"/kubelet.yaml", "--kubeconfig", kubeconfig, "--root-dir", n.layout.Disk+"/kubelet",
		"--hostname-override", n.Name(), "--node-ip", n.layout.Address)
	return nil
}

// Name returns the name of the Node object.
func (n *Node) Name() string { return n.layout.Name }

// Shell runs a script as root, and returns what it prints. It sees every process of the
// sandbox.
func (n *Node) Shell(ctx context.Context, script string) (string, error) {
	cmd := exec.CommandContext(ctx, "sh", "-euc", script)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s on %s: %w: %s", script, n.Name(), err, stderr.Bytes())
	}
	return string(out), nil
}

// Disconnect kills the kubelet and containerd. Containers keep running.
func (n *Node) Disconnect(context.Context) error {
	n.kubelet.Kill()
	n.containerd.Kill()
	n.lost = true
	return nil
}

// Reconnect restarts what Lose has killed, and waits until the node is Ready. Without a preceding Lose it does nothing,
// because a new kubelet would not report for minutes.
func (n *Node) Reconnect(ctx context.Context) error {
	if !n.lost {
		return nil
	}
	if err := n.containerd.Start(ctx); err != nil {
		return err
	}
	n.started = time.Now().Truncate(time.Second) // the API has whole seconds
	// A kubelet exits if containerd has not loaded its state yet, so restart it as systemd would.
	err := fixture.Retry(ctx, n.kubelet.Start)
	n.lost = err != nil
	return err
}

// isReady checks that the current kubelet has reported the node as Ready.
func (n *Node) isReady(ctx context.Context) error {
	node, err := n.client.CoreV1().Nodes().Get(ctx, n.Name(), metav1.GetOptions{})
	if err != nil {
		return err
	}
	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue && !c.LastHeartbeatTime.Time.Before(n.started) {
			return nil
		}
	}
	return fmt.Errorf("node %s is not Ready: %+v", n.Name(), node.Status.Conditions)
}

// Load copies an image archive, as `docker save` writes one, to the node.
func (n *Node) Load(ctx context.Context, archive string) error {
	return n.ctr(ctx, "images", "import", archive)
}

func (n *Node) isContainerdReady(ctx context.Context) error {
	return n.ctr(ctx, "version")
}

func (n *Node) ctr(ctx context.Context, args ...string) error {
	args = append([]string{"--address", n.layout.Run + "/containerd.sock", "--namespace", "k8s.io"}, args...)
	if out, err := exec.CommandContext(ctx, "ctr", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: ctr %s: %w: %s", n.Name(), args[4], err, out)
	}
	return nil
}
