package containers

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/registry"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	realnode "github.com/distlock-dev/distlock/test/framework/node"
)

// sandbox runs real nodes on this machine. They end with this process.
type localSite struct {
	*cluster.Cluster
	nodes    []*realnode.Node
	registry *httptest.Server
}

func startLocalSite(ctx context.Context, dir string) (site, error) {
	programs, err := assets.EnsureNode(ctx, assets.Options{Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	control, err := cluster.Start(ctx, cluster.Options{Dir: filepath.Join(dir, "cluster"), Scheduler: programs, Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	if err := realnode.ServeAPI(ctx, control); err != nil {
		return nil, err
	}
	e := &localSite{Cluster: control, registry: httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))}
	for number, taints := range [][]corev1.Taint{nil, {secondNodeTaint}} {
		n, err := realnode.Start(ctx, control, programs, number+1, taints...)
		if err != nil {
			return nil, err
		}
		e.nodes = append(e.nodes, n)
	}
	return e, nil
}

func (e *localSite) Load(ctx context.Context, archive string) error {
	for _, n := range e.nodes {
		if err := n.Load(ctx, archive); err != nil {
			return err
		}
	}
	return nil
}

func (e *localSite) DeployVariables() string {
	return "MAKEFLAGS=IMAGE=" + e.registry.Listener.Addr().String() + "/distlock"
}

// LoaderVariables labels the nodes as minikube does, and provides a stand-in for it that imports the archive with ctr.
func (e *localSite) LoaderVariables(ctx context.Context) (string, error) {
	script := "#!/bin/sh -e\ntest \"$1 $2 $3 $4\" = 'image load --profile e2e'\n"
	for _, n := range e.nodes {
		script += fmt.Sprintf("ctr --address /run/%s/containerd.sock --namespace k8s.io images import \"$5\"\n", n.Name())
	}
	if _, err := e.Kubectl(ctx, "label", "nodes", "--all", "minikube.k8s.io/name=e2e"); err != nil {
		return "", err
	}
	return "MAKEFLAGS= PATH=" + e.Dir() + ":$PATH", os.WriteFile(filepath.Join(e.Dir(), "minikube"), []byte(script), 0o700)
}

// Stop does nothing: everything ends quickly with the sandbox.
func (e *localSite) Stop() error { return nil }

func (e *localSite) Nodes() []node { return []node{e.nodes[0], e.nodes[1]} }
