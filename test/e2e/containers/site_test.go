// Package containers runs DistLock in the same way as its users: from its image, on real nodes,
// with real containers. `make e2e` runs it.
package containers

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

// site is the environment that provides the nodes: this machine, or kind.
type site interface {
	// Kubeconfig returns the path of the admin's kubeconfig.
	Kubeconfig() string
	// Load copies an image archive, as `docker save` writes one, to every node.
	Load(ctx context.Context, archive string) error
	// DeployVariables returns the shell assignments that make deploy needs on this site. MAKEFLAGS carries its arguments.
	DeployVariables() string
	// LoaderVariables is like DeployVariables, but makes it load the image instead of pushing it.
	LoaderVariables(ctx context.Context) (string, error)
	// Nodes returns two nodes. The controller runs on the first. The second is tainted, because tests may disconnect it.
	Nodes() []node
	// Stop removes everything that the site has installed on this machine.
	Stop() error
}

type node interface {
	Name() string
	// Shell runs a script as root on the node, and returns what it prints. It sees every
	// process of the node's containers.
	Shell(ctx context.Context, script string) (string, error)
	// Disconnect stops the kubelet and containerd, while containers keep running. Return restarts both.
	Disconnect(ctx context.Context) error
	Reconnect(ctx context.Context) error
}

// sharedDir is the same directory on both nodes, so that package guard detects an overlap between them.
const sharedDir = "/var/tmp/distlock-e2e"

// secondNodeTaint is the taint of the second node. Only pods that tolerate it run there.
var secondNodeTaint = corev1.Taint{Key: "distlock.dev/may-be-lost", Effect: corev1.TaintEffectNoSchedule}
