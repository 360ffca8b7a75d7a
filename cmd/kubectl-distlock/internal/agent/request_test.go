package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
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
		{http.MethodPost, "/v1/locks/a", `{"wait": "5m"}`, http.StatusBadRequest, `wait: \"5m\": unknown field: use one of aheadSeconds, key, keys, leaseSeconds, `},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": "5"}`, http.StatusBadRequest, `waitSeconds: \"5\": must be a whole number, without quotes`},
		{http.MethodPost, "/v1/locks/a?waitSeconds=5", "", http.StatusBadRequest, "?waitSeconds=5: query parameters are not supported"},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": 0.5}`, http.StatusBadRequest, `waitSeconds: 0.5: must be a whole number`},
		{http.MethodPost, "/v1/locks/a", `{"waitSeconds": 99999999999}`, http.StatusBadRequest, `waitSeconds: 99999999999: must be a whole number`},
		{http.MethodPost, "/v1/locks/a", `{"once": 42}`, http.StatusBadRequest, `once: 42: must be a string`},
		{http.MethodPost, "/v1/locks/a", `{"mode": "read"}`, http.StatusBadRequest, `mode: \"read\": must be Exclusive or Shared`},
		{http.MethodPost, "/v1/locks/a", strings.Repeat(" ", maxBody+1), http.StatusRequestEntityTooLarge, "body: more than 65536 bytes"},
		{http.MethodPost, "/v1/locks/a", `{"reason": 42}`, http.StatusBadRequest, `reason: 42: must be a string`},
		{http.MethodPost, "/v1/locks/a", `{"keys": []}`, http.StatusBadRequest, `keys: []: must not be empty`},
		{http.MethodPost, "/v1/locks/a", `{"keys": null}`, http.StatusBadRequest, `keys: null: must be a list of strings`},
		{http.MethodPost, "/v1/locks/a", `{"keys": "x"}`, http.StatusBadRequest, `keys: \"x\": must be a list of strings`},
		{http.MethodPost, "/v1/locks/a", `{"keys": ["x", 7]}`, http.StatusBadRequest, `keys: [\"x\", 7]: must be a list of strings`},
		{http.MethodPost, "/v1/locks/a", `{"keys": ["x", null]}`, http.StatusBadRequest, `keys[1]: null: must be a string`},
		{http.MethodPost, "/v1/locks/a", `{"keys": ["x"], "key": "y"}`, http.StatusBadRequest, `key: \"y\": cannot be combined with keys`},
		{http.MethodPost, "/v1/locks/a,b", `{"keys": ["x"]}`, http.StatusBadRequest, `lock names \"a,b\": keys takes one parent`},
		{http.MethodPost, "/v1/locks/a", `{"keys": ["x", "y"], "waitSeconds": 0}`, http.StatusBadRequest, `waitSeconds: 0: a multi-lock acquisition must wait`},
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

// The field keys equals a list of the encoded names in the given order, in which a repeated key counts once.
func TestRequest_KeysKeepTheirOrder(t *testing.T) {
	r, err := parseRequest("a", []byte(`{"keys": ["z", "Acct_1", "z", "", "x,y"]}`))
	fixture.Must(t, err)
	want := []string{"a.z", lock.Key("a", "Acct_1"), lock.Key("a", ""), lock.Key("a", "x,y")}
	if !slices.Equal(r.names, want) {
		t.Errorf("got %q, want %q", r.names, want)
	}
}

// Several distinct keys are a multi-lock request, with its restrictions. One repeated key is a request for a single lock.
func TestRequest_KeysAreMultiLock(t *testing.T) {
	serve(t, func(s *served) {
		for _, rejected := range []string{
			`{"keys": ["A", "B"], "once": "work"}`,
			`{"keys": ["A", "B"], "permits": 1, "mode": "Shared"}`,
			`{"keys": ["1", "2", "3", "4", "5", "6", "7", "8", "9"]}`,
		} {
			s.want(http.StatusBadRequest, "POST /v1/locks/a", rejected)
		}
		both := s.want(http.StatusOK, "POST /v1/locks/a", `{"keys": ["A", "B"]}`)
		s.want(http.StatusConflict, "POST /v1/locks/a", `{"key": "A", "waitSeconds": 0}`)
		s.want(http.StatusConflict, "POST /v1/locks/a", `{"keys": ["B", "B"], "waitSeconds": 0}`)
		s.want(http.StatusNoContent, "DELETE /v1/holds/"+both.ID, "")
		s.want(http.StatusOK, "POST /v1/locks/a", `{"keys": ["B", "B"], "once": "work", "waitSeconds": 5}`)
	})
}

// A long reason is cut, up to the limit of the body. JSON escapes take six bytes for each of these characters.
func TestRequest_LongReason(t *testing.T) {
	serve(t, func(s *served) {
		body := `{"reason": "` + strings.Repeat(`\ud55c`, 700) + `"}`
		largest := body + strings.Repeat(" ", 64<<10-len(body))
		s.want(http.StatusRequestEntityTooLarge, "POST /v1/locks/a", largest+" ")
		s.want(http.StatusOK, "POST /v1/locks/a", largest)
		reason := s.Status("a").Attributions[0].Reason
		if !strings.HasPrefix(reason, "한한") || utf8.RuneCountInString(reason) != 200 {
			s.t.Errorf("stored the reason %q", reason)
		}
	})
}

// A request lasts as long as its wait and its hold, so its size must not depend on the size of its body.
func TestRequest_LongValuesAreNotKept(t *testing.T) {
	const requests, valueBytes = 200, 20_000
	body := fmt.Appendf(nil, `{"key": "%[1]s", "reason": "%[1]s", "link": "https://example.com/%[1]s"}`, strings.Repeat("x", valueBytes))
	before := liveHeapBytes()
	parsed := make([]request, requests)
	for i := range parsed {
		var err error
		parsed[i], err = parseRequest("a", body)
		fixture.Must(t, err)
	}
	if each := (liveHeapBytes() - before) / requests; each > valueBytes/2 {
		t.Errorf("each request keeps %d bytes", each)
	}
	runtime.KeepAlive(parsed)
}

func liveHeapBytes() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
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

// A request with a partial body times out.
func TestRequest_PartialBodyTimesOut(t *testing.T) {
	serve(t, func(s *served) { s.wantOn(s.dial(partialBody), 408, "POST") })
}
