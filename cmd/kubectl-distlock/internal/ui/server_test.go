package ui

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const secret = "a secret of this test"

// nothing is a cluster without locks.
type nothing struct{ Source }

func (nothing) Changed() <-chan struct{} { return nil }
func (nothing) View(Query) View          { return View{Server: "https://cluster"} }
func (nothing) Details(context.Context, string, string, string) (*Details, error) {
	return nil, errors.New("there is no such lock")
}
func (nothing) Revoke(_ context.Context, h HoldRef) (Advice, error) {
	return Advice{Text: "revoked " + h.Owner}, nil
}

// Only a page with the secret gets data.
func TestServer_RequiresSecret(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop() // so a view is sent once
	handler := (&Server{Source: nothing{}, Secret: secret}).handler(stopped)
	const own, bearer = "127.0.0.1:4711", "Bearer " + secret
	for _, c := range []struct {
		name, request, host, origin, authorization string
		want                                       int
		says                                       string
	}{
		{"the page itself needs none", "GET /", own, "", "", http.StatusOK, "<title>DistLock</title>"},
		{"a view", "GET /view?from=0", own, "", bearer, http.StatusOK, `"server":"https://cluster"`},
		{"over SSH, on another port", "GET /view?from=0", "localhost:8080", "http://localhost:8080", bearer, http.StatusOK, "cluster"},
		{"an invalid view", "GET /view?from=-1", own, "", bearer, http.StatusBadRequest, `from: "-1"`},
		{"a lock", "GET /lock?lock=ledger", own, "", bearer, http.StatusBadGateway, "there is no such lock"},
		{"a revocation", "POST /revoke", own, "http://" + own, bearer, http.StatusOK, "revoked job/first"},
		{"a view without the secret", "GET /view?from=0", own, "", "", http.StatusUnauthorized, "open the complete URL"},
		{"a lock without the secret", "GET /lock", own, "", "", http.StatusUnauthorized, "open the complete URL"},
		{"a revocation without the secret", "POST /revoke", own, "", "", http.StatusUnauthorized, "open the complete URL"},
		{"another secret", "GET /view?from=0", own, "", "Bearer another", http.StatusUnauthorized, "open the complete URL"},
		{"another website", "POST /revoke", own, "https://example.com", bearer, http.StatusForbidden, `Origin: "https://example.com"`},
		{"another server on this machine", "POST /revoke", own, "http://127.0.0.1:4712", bearer, http.StatusForbidden, "Origin: "},
		{"a website without a name", "POST /revoke", own, "null", bearer, http.StatusForbidden, "Origin: "},
		{"a name that leads here", "GET /", "example.com:4711", "", "", http.StatusForbidden, `Host: "example.com:4711"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			method, path, _ := strings.Cut(c.request, " ")
			r := httptest.NewRequest(method, path, strings.NewReader(`{"owner": "job/first"}`))
			r.Host = c.host
			for name, value := range map[string]string{"Origin": c.origin, "Authorization": c.authorization} {
				if value != "" {
					r.Header.Set(name, value)
				}
			}
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("%d: %s; want %d: %s", w.Code, w.Body, c.want, c.says)
			}
			if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || w.Header().Get("Referrer-Policy") != "no-referrer" {
				t.Errorf("headers: %v", w.Header())
			}
		})
	}
}
