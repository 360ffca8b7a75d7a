package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
)

// ServeAPI forwards the address of the kubernetes Service to the API server until this process exits, in place of
// kube-proxy.
func ServeAPI(ctx context.Context, c *cluster.Cluster) error {
	if out, err := exec.CommandContext(ctx, "ip", "address", "add", cluster.ServiceAddress+"/32", "dev", "lo").CombinedOutput(); err != nil {
		return fmt.Errorf("the address of Service kubernetes: %w: %s", err, out)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(cluster.ServiceAddress, "443"))
	if err != nil {
		return err
	}
	server := strings.TrimPrefix(c.Config().Host, "https://")
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(context.WithoutCancel(ctx), from, server)
		}
	}()
	return nil
}

// forward connects two connections until one of them closes.
func forward(ctx context.Context, from net.Conn, address string) {
	defer func() { _ = from.Close() }()
	to, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = to.Close() }()
	ended := make(chan struct{}, 2)
	for _, way := range [][2]net.Conn{{from, to}, {to, from}} {
		go func() {
			_, _ = io.Copy(way[0], way[1])
			ended <- struct{}{}
		}()
	}
	<-ended
}
