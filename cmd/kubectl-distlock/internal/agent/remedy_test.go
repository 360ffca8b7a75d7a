package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/locktest"
)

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
		block := newHeld(outer, request{})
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
