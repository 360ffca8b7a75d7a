package agent

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Otherwise any local process could exhaust the connections.
func TestRequest_Incomplete_Slow(t *testing.T) {
	t.Parallel()
	listener, err := loopback.Listen(t.Context(), 0)
	fixture.Must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- (&Agent{Secret: "a secret of this test"}).Serve(ctx, listener) }()
	answers := map[string]string{
		"GET /healthz HTTP/1.1\r\n": "",
		"POST /v1/locks/ledger HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{": "HTTP/1.1 401 ",
	}
	connections := map[string]net.Conn{}
	for sent := range answers {
		c, err := net.Dial("tcp", listener.Addr().String())
		fixture.Must(t, err)
		if _, err := c.Write([]byte(sent)); err != nil {
			t.Fatal(err)
		}
		connections[sent] = c
	}
	for sent, c := range connections {
		_ = c.SetReadDeadline(time.Now().Add(10 * readTimeout))
		if answer, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(answer), answers[sent]) {
			t.Errorf("%q: response %q, error %v", sent, answer, err)
		}
		_ = c.Close()
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
