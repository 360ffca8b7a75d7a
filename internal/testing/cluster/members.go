package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// NewAPIServer returns one more API server, for the etcd at this URL, and the admin's
// configuration for it. The caller starts and stops it.
func (c *Cluster) NewAPIServer(ctx context.Context, name, etcd string) (*Component, *rest.Config, error) {
	ports, err := FreePorts(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	config := c.Config()
	config.Host = "https://" + net.JoinHostPort(loopback, strconv.Itoa(ports[0]))
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, nil, fmt.Errorf("a client of %s: %w", name, err)
	}
	ready := func(ctx context.Context) error {
		return client.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
	}
	return c.apiServer(name, ports[0], etcd, ready), config, nil
}
