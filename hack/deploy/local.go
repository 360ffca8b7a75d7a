package main

import (
	"context"
	"errors"
	"net/netip"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// loader is the tool that manages a local cluster and copies images to its nodes.
type loader struct {
	program string
	args    []string // followed by the path of an image archive
}

var (
	kindProviderID = regexp.MustCompile(`^kind://[^/]+/([^/]+)/`) // kind://PROVIDER/CLUSTER/NODE
	k3dServerName  = regexp.MustCompile(`^k3d-(.+)-server-\d+$`)
)

// loaderFor recognizes kind, minikube and k3d by their nodes, because a context can be renamed.
func loaderFor(nodes []node) (loader, bool) {
	for _, n := range nodes {
		if m := kindProviderID.FindStringSubmatch(n.Spec.ProviderID); m != nil {
			return loader{"kind", []string{"load", "image-archive", "--name", m[1]}}, true
		}
		if profile := n.Metadata.Labels["minikube.k8s.io/name"]; profile != "" {
			return loader{"minikube", []string{"image", "load", "--profile", profile}}, true
		}
		if m := k3dServerName.FindStringSubmatch(n.Metadata.Name); m != nil {
			return loader{"k3d", []string{"image", "import", "--cluster", m[1]}}, true
		}
	}
	return loader{}, false
}

// dockerDesktopCluster is the name of the kind cluster that Docker Desktop manages.
const dockerDesktopCluster = "desktop"

// checkDockerDesktop fails if the cluster is Docker Desktop's and kind cannot load an image into it. Docker Desktop does
// not install kind, and by default hides the nodes' containers from it.
func (l loader) checkDockerDesktop(ctx context.Context) error {
	if l.program != "kind" || !slices.Contains(l.args, dockerDesktopCluster) {
		return nil
	}
	nodes, err := output(exec.CommandContext(ctx, "kind", "get", "nodes", "--name", dockerDesktopCluster))
	if nodes != "" {
		return nil
	}
	return errors.Join(errors.New(`this is Docker Desktop's cluster, and kind cannot see its nodes: install kind and select `+
		`"Show system containers (advanced)" in Docker Desktop's Kubernetes settings, or set IMAGE to use a registry`), err)
}

// isLocal reports whether kind, minikube or k3d runs the cluster on this machine. A loopback address is not sufficient,
// because it can be a tunnel to any cluster.
func (c *cluster) isLocal() bool {
	l, recognized := loaderFor(c.nodes)
	server, err := url.Parse(c.server)
	if !recognized || err != nil {
		return false
	}
	address, err := netip.ParseAddr(server.Hostname())
	if err != nil {
		return strings.EqualFold(server.Hostname(), "localhost") || server.Hostname() == "host.docker.internal"
	}
	// k3d writes 0.0.0.0, and minikube the address of its virtual machine or container.
	isMinikubeNode := address.IsPrivate() && l.program == "minikube"
	return address.IsLoopback() || address.IsUnspecified() || isMinikubeNode
}
