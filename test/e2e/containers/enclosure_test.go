package containers

import (
	"context"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	realnode "github.com/distlock-dev/distlock/test/framework/node"
)

// enclosure is a site with real nodes, which end with this process.
type enclosure struct {
	*cluster.Cluster
	nodes []*realnode.Node
}

func startEnclosure(ctx context.Context, folder string) (site, error) {
	programs, err := assets.EnsureNode(ctx, assets.Options{Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	control, err := cluster.Start(ctx, cluster.Options{Dir: filepath.Join(folder, "cluster"), Scheduler: programs, Log: os.Stderr})
	if err != nil {
		return nil, err
	}
	if err := realnode.ServeAPI(ctx, control); err != nil {
		return nil, err
	}
	e := &enclosure{Cluster: control}
	for number, taints := range [][]corev1.Taint{nil, {mayBeLost}} {
		n, err := realnode.Start(ctx, control, programs, number+1, taints...)
		if err != nil {
			return nil, err
		}
		e.nodes = append(e.nodes, n)
	}
	return e, nil
}

func (e *enclosure) Load(ctx context.Context, archive string) error {
	for _, n := range e.nodes {
		if err := n.Load(ctx, archive); err != nil {
			return err
		}
	}
	return nil
}

// Stop does nothing: everything ends quickly with the enclosure.
func (e *enclosure) Stop() error { return nil }

func (e *enclosure) Nodes() []node { return []node{e.nodes[0], e.nodes[1]} }
