package agent

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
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
