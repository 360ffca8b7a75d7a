package agent

import (
	"bufio"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/distlock-dev/distlock/lock"
)

// Otherwise waiters could take the connection that the holder needs for its release.
func TestRelease_NotBlockedByConnectionLimit(t *testing.T) {
	t.Parallel()
	a := &Agent{}
	a.handler(t.Context())
	if !a.capacity.TryAcquire(maxLocks) {
		t.Fatal("a request occupies a slot")
	}
	answer := httptest.NewRecorder()
	a.withBody(a.acquire)(answer, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/locks/ledger", http.NoBody))
	if answer.Code != http.StatusServiceUnavailable || !strings.Contains(answer.Body.String(), "start another agent") || a.capacity.TryAcquire(1) {
		t.Errorf("%d %s", answer.Code, answer.Body)
	}
	if maxLocks >= maxConnections {
		t.Error("holders and waiters can use up all connections")
	}
}

// An unreadable body is not reported as too large.
func TestRequest_UnreadableBody(t *testing.T) {
	t.Parallel()
	a := &Agent{}
	a.handler(t.Context())
	answer := httptest.NewRecorder()
	a.withBody(a.acquire)(answer, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/locks/ledger", iotest.ErrReader(errors.New("malformed chunk"))))
	if answer.Code != http.StatusBadRequest || !strings.Contains(answer.Body.String(), "body: cannot be read: malformed chunk") {
		t.Errorf("%d %s", answer.Code, answer.Body)
	}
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
