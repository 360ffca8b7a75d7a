package agent

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// served is an agent on an in-memory cluster and network, on virtual time.
type served struct {
	*locktest.Server
	t       *testing.T
	backlog chan net.Conn
	closed  chan struct{}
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
		s := &served{locktest.New(t, "a", "b"), t, make(chan net.Conn, 2*maxConnections), make(chan struct{})}
		ended := make(chan error)
		go func() { ended <- (&Agent{Locks: s.Client(), Logf: t.Logf}).Serve(t.Context(), s) }()
		t.Cleanup(func() {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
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

// A release either records run-once work or fails.
func TestRunOnce_ReleaseRecordsOrFails(t *testing.T) {
	serve(t, func(s *served) {
		for i, done := range [][2]string{{"?done=true"}, {"?done"}, {"", `{"done":true}`}, {"", "\uFEFF{\"done\": true}\r\n"}} {
			once := fmt.Sprintf(`{"once":"w%d"}`, i)
			s.want(204, "DELETE /v1/holds/"+s.want(200, "POST /v1/locks/a", once).ID, `{"done":false}`)
			release := "DELETE /v1/holds/" + s.want(200, "POST /v1/locks/a", once).ID
			for _, typo := range [][2]string{{"?Done=true"}, {"?done="}, {"?done=true;"}, {"", "done=true"}, {"", `{"done":"true"}`}, {"", `{"Done":true}`}} {
				s.want(400, release+typo[0], typo[1])
			}
			s.want(204, release+done[0], done[1])
			s.want(204, "POST /v1/locks/a", once)
		}
		s.want(204, "DELETE /v1/holds/"+s.want(200, "POST /v1/locks/a", "").ID+"?cache=1", "ignored without once")
	})
}

// Without chunks, Python's requests would deliver no line until it has 512 bytes, and so report a loss too late.
func TestStream_ChunkedForHTTP11(t *testing.T) {
	serve(t, func(s *served) {
		conn := s.dial("POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is the hold
		if err != nil {
			s.t.Fatal(err)
		}
		if !slices.Equal(response.TransferEncoding, []string{"chunked"}) {
			s.t.Errorf("the transfer encoding is %q", response.TransferEncoding)
		}
	})
}

// Only a held lock is reported as a conflict.
func TestErrors_Status409OnlyIfLockIsHeld(t *testing.T) {
	serve(t, func(s *served) {
		const briefly = `{"waitSeconds":1}`
		h := s.want(200, "POST /v1/locks/a", "")
		s.want(409, "POST /v1/locks/a,b", briefly)
		restore := s.Outage()
		s.want(502, "DELETE /v1/holds/"+h.ID, "")
		s.want(502, "POST /v1/locks/a", briefly)
		s.want(502, "POST /v1/locks/a,b", briefly)
		restore()
		s.want(204, "DELETE /v1/holds/"+h.ID, "")
		s.StopController()
		s.want(503, "POST /v1/locks/a.new", briefly)
		s.want(503, "POST /v1/locks/a,b", briefly)
	})
}

// A nested request for a key fails, or shares the enclosing hold if it is reentrant.
func TestNested_PerKey(t *testing.T) {
	serve(t, func(s *served) {
		outer := s.want(200, "POST /v1/locks/a", `{"key":"user:42"}`)
		nested := `{"key":"user:42","within":"` + outer.ID + `"`
		s.want(409, "POST /v1/locks/a", nested+"}")
		inner := s.want(200, "POST /v1/locks/a", nested+`,"reentrant":true}`)
		s.want(204, "DELETE /v1/holds/"+inner.ID, "")
		if inner.Token != outer.Token || !s.Held(lock.Key("a", "user:42")) {
			s.t.Errorf("outer %+v, inner %+v", outer, inner)
		}
		s.want(204, "DELETE /v1/holds/"+outer.ID, "")
		s.want(410, "POST /v1/locks/a", nested+"}")
		s.want(400, "POST /v1/locks/a", `{"key":null}`)
		s.want(400, "POST /v1/locks/a", "{\"key\":\"caf\xe9\"}")
	})
}

const partialBody = "POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n{}"

// A request with a partial body times out.
func TestRequest_PartialBodyTimesOut(t *testing.T) {
	serve(t, func(s *served) { s.wantOn(s.dial(partialBody), 408, "POST") })
}

// Idle connections do not delay a release.
func TestRelease_NotDelayedByIdleConnections(t *testing.T) {
	serve(t, func(s *served) {
		s.want(200, "POST /v1/locks/b", "")
		for _, sent := range []string{"", partialBody, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
			h := s.want(200, "POST /v1/locks/a", "")
			for range maxConnections {
				go func() { _, _ = io.Copy(io.Discard, s.dial(sent)) }()
			}
			synctest.Wait()
			began := time.Now()
			s.want(204, "DELETE /v1/holds/"+h.ID, "")
			if time.Since(began) > time.Second || !s.Held("b") {
				s.t.Errorf("%q: released after %s; other hold kept: %v", sent, time.Since(began), s.Held("b"))
			}
		}
	})
}
