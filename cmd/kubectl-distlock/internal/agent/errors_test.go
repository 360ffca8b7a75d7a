package agent

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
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

// expectRejection makes a request that must fail with a status, and returns the response's body.
func expectRejection(t *testing.T, a *Agent, status int, names, body string) string {
	t.Helper()
	req, err := parseRequest(names, []byte(body))
	fixture.Must(t, err)
	a.stopping = t.Context()
	w := httptest.NewRecorder()
	a.serveRequest(t.Context(), w, req)
	if w.Code != status {
		t.Fatalf("%s %s: %d %s, want %d", names, body, w.Code, w.Body, status)
	}
	return w.Body.String()
}

// A request that the agent's own Job or run blocks is invalid, because clients skip their work on the status 409.
func TestErrors_BlockedByOwnJob(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		cluster := locktest.New(t, "job", "busy", "block", "free")
		t.Setenv(v1alpha1.LockNameEnv, "job")
		t.Setenv(v1alpha1.TokenEnv, fmt.Sprint(cluster.Hold("job").Token()))
		cluster.Hold("busy")
		a := &Agent{Locks: cluster.Client(), Logf: t.Logf}
		outer, err := a.Locks.Acquire(t.Context(), "block")
		fixture.Must(t, err)
		block := newHeld(outer, request{}, nil)
		a.holds.Store(block.id, block)
		within := `{"waitSeconds":1,"within":"` + block.id + `"}`

		for _, c := range []struct {
			names, body string
			status      int
			nested      bool
		}{
			{names: "job", body: `{"waitSeconds":0}`, status: http.StatusBadRequest},
			{names: "job", status: http.StatusBadRequest},
			{names: "free,job", status: http.StatusBadRequest},
			{names: "job", body: within, status: http.StatusBadRequest},
			{names: "block", body: within, status: http.StatusConflict, nested: true},
			{names: "busy", body: within, status: http.StatusConflict},
			{names: "busy", body: `{"waitSeconds":0}`, status: http.StatusConflict},
		} {
			body := expectRejection(t, a, c.status, c.names, c.body)
			if strings.Contains(body, `"nested":true`) != c.nested {
				t.Errorf("%s %s: got %s, want nested: %t", c.names, c.body, body, c.nested)
			}
		}
	})
}

// A request for a key of a missing parent advises creating the parent.
func TestErrors_MissingParent(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		a := &Agent{Locks: locktest.New(t, "customers").Client(), Logf: t.Logf}
		for _, names := range []string{"orders", "customers,orders"} {
			if body := expectRejection(t, a, http.StatusNotFound, names, `{"key":"4711"}`); !strings.Contains(body, " orders --per-key") {
				t.Errorf("%s: got %s", names, body)
			}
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
