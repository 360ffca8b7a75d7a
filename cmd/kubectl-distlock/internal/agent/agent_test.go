package agent

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/locktest"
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

// At ten times a lock's capacity, the excess gets 409 without joining the queue, and the rest is served.
func TestAgent_Overload(t *testing.T) {
	serve(t, func(s *served) {
		const body, work, period = `{"waitSeconds": 2}`, 50 * time.Millisecond, 6 * time.Second
		var granted atomic.Int64
		var calls sync.WaitGroup
		defer calls.Wait()
		for began := time.Now(); time.Since(began) < period; <-time.After(work / 10) {
			calls.Go(func() {
				conn := s.dial(fmt.Sprintf("POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
				defer func() { _ = conn.Close() }()
				switch response, err := http.ReadResponse(bufio.NewReader(conn), nil); { //nolint:bodyclose // the connection is the hold
				case err != nil:
					s.t.Error(err)
				case response.StatusCode == http.StatusOK:
					granted.Add(1)
					<-time.After(work)
				case response.StatusCode != http.StatusConflict:
					s.t.Errorf("status %d", response.StatusCode)
				}
			})
		}
		waiting := s.Status("a").Waiting
		if granted.Load() < int64(period/work)*8/10 || time.Duration(waiting)*work > 2*time.Second {
			s.t.Errorf("%d sections in %s, and %d waiters", granted.Load(), period, waiting)
		}
	})
}

// A shutdown keeps a hold for as long as its client needs, and lets that client reenter it, but grants nothing new.
func TestServe_ShutdownKeepsHolds(t *testing.T) {
	serve(t, func(s *served) {
		outer := s.want(http.StatusOK, "POST /v1/locks/a", "")
		inner := s.want(http.StatusOK, "POST /v1/locks/a.1", `{"within": "`+outer.ID+`"}`)
		s.shutDown()
		<-time.After(10 * time.Minute)
		reentrant := `{"reentrant": true, "within": "` + inner.ID + `"}`
		s.want(http.StatusServiceUnavailable, "POST /v1/locks/b", "")
		s.want(http.StatusServiceUnavailable, "POST /v1/locks/b", reentrant)
		if shared := s.want(http.StatusOK, "POST /v1/locks/a", reentrant); shared.Token != outer.Token || !s.Held("a") {
			s.t.Errorf("reentered with token %s, want %s; held: %t", shared.Token, outer.Token, s.Held("a"))
		}
		s.want(http.StatusNoContent, "DELETE /v1/holds/"+inner.ID, "")
		s.want(http.StatusNoContent, "DELETE /v1/holds/"+outer.ID, "")
		released := time.Now()
		<-s.ended
		if took := time.Since(released); took > closeTimeout || s.Held("a") {
			s.t.Errorf("the agent ended %s after the last release; held: %t", took, s.Held("a"))
		}
	})
}

// A holder that is told to stop keeps its lock for stopTimeout, and cannot delay the shutdown beyond that.
func TestServe_StopHolders(t *testing.T) {
	serve(t, func(s *served) {
		s.want(http.StatusOK, "POST /v1/locks/a", "")
		s.shutDown()
		<-time.After(time.Minute)
		s.stopHolders()
		told := time.Now()
		<-time.After(stopTimeout)
		if !s.Held("a") {
			s.t.Error("the lock was free before the holder had to stop")
		}
		<-s.ended
		if took := time.Since(told); took > closeTimeout || s.Held("a") {
			s.t.Errorf("the agent ended after %s; held: %t", took, s.Held("a"))
		}
	})
}

// served is an agent on an in-memory cluster and network, on virtual time.
type served struct {
	*locktest.Server
	t       *testing.T
	backlog chan net.Conn
	closed  chan struct{}

	// shutDown and stopHolders are the first and the second signal.
	shutDown, stopHolders context.CancelFunc
	ended                 chan struct{} // closed when Serve has returned
}

func (s *served) Addr() net.Addr { return &net.UnixAddr{} }
func (s *served) Close() error   { close(s.closed); return nil }

func (s *served) Accept() (net.Conn, error) {
	select {
	case c := <-s.backlog:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func serve(t *testing.T, test func(*served)) {
	t.Parallel()
	virtualtime.Run(t, func(t *testing.T) {
		second, stopHolders := context.WithCancel(t.Context())
		first, shutDown := context.WithCancel(second)
		s := &served{
			Server: locktest.New(t, "a", "b"), t: t, backlog: make(chan net.Conn, 2*maxConnections), closed: make(chan struct{}),
			shutDown: shutDown, stopHolders: stopHolders, ended: make(chan struct{}),
		}
		go func() {
			defer close(s.ended)
			if err := (&Agent{Locks: s.Client(), Logf: t.Logf, StopHolders: second.Done()}).Serve(first, s); err != nil {
				t.Error(err)
			}
		}()
		t.Cleanup(func() { <-s.ended })
		test(s)
	})
}

func (s *served) dial(sent string) net.Conn {
	client, server := net.Pipe()
	s.t.Cleanup(func() { _ = client.Close() })
	s.backlog <- server
	go func() { _, _ = io.WriteString(client, sent) }()
	return client
}

// want sends a request, checks its status against the expected one and the OpenAPI file, and returns
// the first line. The connection stays open.
func (s *served) want(status int, route, body string) line {
	s.t.Helper()
	return s.wantOn(s.dial(fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", route, len(body), body)), status, route)
}

func (s *served) wantOn(conn net.Conn, status int, route string) (first line) {
	s.t.Helper()
	_ = conn.SetReadDeadline(time.Now().Add(time.Hour))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is the hold
	if err != nil {
		s.t.Fatalf("%s: %v", route, err)
	}
	text, _ := bufio.NewReader(response.Body).ReadBytes('\n')
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	if response.StatusCode != status {
		s.t.Fatalf("%s: %d %s, want %d", route, response.StatusCode, text, status)
	}
	type operation struct{ Responses map[int]any }
	var spec struct {
		Paths map[string]struct{ Post, Delete operation }
	}
	_ = yaml.Unmarshal(openapi, &spec)
	documented := spec.Paths["/v1/holds/{id}"].Delete
	if strings.HasPrefix(route, "POST") {
		documented = spec.Paths["/v1/locks/{name}"].Post
	}
	if documented.Responses[status] == nil {
		s.t.Errorf("%s: status %d is not documented", route, status)
	}
	_ = json.Unmarshal(text, &first)
	return first
}

const partialBody = "POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n{}"
