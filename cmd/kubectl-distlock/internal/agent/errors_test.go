package agent

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Only an error in the client's request is reported as a bad request.
func TestErrors_BadRequestOnlyForClientInput(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler()) // it gets no requests
	defer server.Close()
	locks, err := lock.NewClient(&rest.Config{Host: server.URL}, lock.Namespace("default"))
	fixture.Must(t, err)
	_, bad := locks.Acquire(t.Context(), "ledger", lock.Lease(1))
	for err, want := range map[error]int{
		bad:                                   http.StatusBadRequest,
		errors.New("namespaces is forbidden"): http.StatusBadGateway, // it begins like an error about a name
	} {
		w := httptest.NewRecorder()
		rejectAcquisition(w, err)
		if w.Code != want {
			t.Errorf("%v: %d, want %d", err, w.Code, want)
		}
	}
}
