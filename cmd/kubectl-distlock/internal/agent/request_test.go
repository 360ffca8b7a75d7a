package agent

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// What package lock judges is in the tests of the command.
func TestRequest_InvalidValues(t *testing.T) {
	for _, c := range []struct {
		method, path, body string
		want               int
		says               string
	}{
		{http.MethodPost, "/v1/locks/a", "[1]", http.StatusBadRequest, `body: \"[1]\": must be a JSON object, such as {\"waitSeconds\": 60}`},
		{http.MethodPost, "/v1/locks/a", `{"wait": "5m"}`, http.StatusBadRequest, `wait: \"5m\": unknown field: use one of aheadSeconds, key, leaseSeconds, `},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": "5"}`, http.StatusBadRequest, `waitSeconds: \"5\": must be a whole number, without quotes`},
		{http.MethodPost, "/v1/locks/a?waitSeconds=5", "", http.StatusBadRequest, "?waitSeconds=5: query parameters are not supported"},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": 0.5}`, http.StatusBadRequest, `waitSeconds: 0.5: must be a whole number`},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": 99999999999}`, http.StatusBadRequest, `waitSeconds: 99999999999: must be a whole number`},
		{http.MethodPost, "/v1/locks/a", `{"once": 42}`, http.StatusBadRequest, `once: 42: must be a string`},
		{http.MethodPost, "/v1/locks/a", `{"mode": "read"}`, http.StatusBadRequest, `mode: \"read\": must be Exclusive or Shared`},
		{http.MethodPost, "/v1/locks/a", strings.Repeat(" ", maxBody+1), http.StatusRequestEntityTooLarge, "body: more than 4096 bytes"},
		{http.MethodPost, "/v1/locks/a", `{"reason": 42}`, http.StatusBadRequest, `reason: 42: must be a string`},
		{http.MethodGet, "/v1/holds/none", "", http.StatusGone, `hold \"none\": has ended or is unknown: `},
		{http.MethodDelete, "/v1/holds/none?done=yes", "", http.StatusBadRequest, `done: \"yes\": must be true`},
		{http.MethodGet, "/v1/locks/a", "", http.StatusNotFound, "GET /v1/locks/a: unknown route: see GET /openapi.yaml"},
	} {
		r := httptest.NewRequest(c.method, c.path, strings.NewReader(c.body))
		r.Host = "localhost"
		w := httptest.NewRecorder()
		(&Agent{}).handler(t.Context()).ServeHTTP(w, r)
		if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s %s %.40s: %d: %s; want %d: %s", c.method, c.path, c.body, w.Code, w.Body, c.want, c.says)
		}
	}
}

func TestRequest_ReasonAndLink(t *testing.T) {
	r, err := parseRequest("a", []byte(`{"reason": "refund", "link": "https://example.com/42"}`))
	fixture.Must(t, err)
	s := locktest.New(t, "a")
	_, err = r.acquire(t.Context(), s.Client())
	fixture.Must(t, err)
	if got := s.Status("a").Attributions; len(got) != 1 || got[0].Reason != "refund" || got[0].Link != "https://example.com/42" {
		t.Errorf("got %+v", got)
	}
}
