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

// Every blocked request gets the status 409. The agent warns only if its own Job or run is what blocks the request.
func TestWarning_BlockedByOwnJob(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		cluster := locktest.New(t, "job", "busy", "block", "free")
		t.Setenv(v1alpha1.LockNameEnv, "job")
		t.Setenv(v1alpha1.TokenEnv, fmt.Sprint(cluster.Hold("job").Token()))
		cluster.Hold("busy")
		var log strings.Builder
		a := &Agent{Locks: cluster.Client(), Logf: func(format string, args ...any) { fmt.Fprintf(&log, format, args...) }}
		outer, err := a.Locks.Acquire(t.Context(), "block")
		fixture.Must(t, err)
		block := newHeld(outer, request{})
		a.holds.Store(block.id, block)
		within := `{"within":"` + block.id + `"}`

		for _, c := range []struct {
			names, body string
			warns       bool
		}{
			{names: "job", body: `{"waitSeconds":0}`, warns: true},
			{names: "job", warns: true},
			{names: "free,job", warns: true},
			{names: "job", body: within, warns: true},
			{names: "block", body: within},
			{names: "busy", body: `{"waitSeconds":0}`},
			{names: "busy", body: `{"waitSeconds":1}`},
		} {
			log.Reset()
			expectRejection(t, a, http.StatusConflict, c.names, c.body)
			if strings.HasPrefix(log.String(), "warning: the request for DistLock "+c.names+" ") != c.warns {
				t.Errorf("%s %s: logged %q, want a warning: %t", c.names, c.body, &log, c.warns)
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
