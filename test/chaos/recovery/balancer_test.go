package recovery

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// server is an API server behind the balancer.
type server struct {
	*cluster.Component
	address string
	drained atomic.Bool // it gets no new connections
}

// balance forwards each TCP connection to the first server that accepts it, until the test ends. It returns its URL.
func balance(t *testing.T, servers ...*server) string {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(conn, servers)
		}
	}()
	return "https://" + listener.Addr().String()
}

func forward(client net.Conn, servers []*server) {
	defer func() { _ = client.Close() }()
	for _, s := range servers {
		if s.drained.Load() {
			continue
		}
		backend, err := net.Dial("tcp", s.address)
		if err != nil {
			continue
		}
		go func() {
			_, _ = io.Copy(backend, client)
			_ = backend.Close()
		}()
		_, _ = io.Copy(client, backend)
		return
	}
}
