package agent

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Only a pod with its own network can do without a secret.
func TestSecret_HostNetwork(t *testing.T) {
	const (
		ownNetwork  = "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n"
		hostNetwork = "# Kubernetes-managed hosts file (host network).\n127.0.0.1\tlocalhost\n"
		secret      = "a secret of this test"
	)
	t.Setenv(podEnv, "127.0.0.1")
	t.Setenv(SecretEnv, "")
	if _, err := secretFor(ownNetwork); err != nil {
		t.Errorf("in an ordinary pod: %v", err)
	}
	_, err := secretFor(hostNetwork)
	if err == nil || !strings.Contains(err.Error(), "hostNetwork") {
		t.Fatalf("without a secret: got %v, want an error about hostNetwork", err)
	}
	if strings.Contains(err.Error(), "--socket") {
		t.Errorf("%q advises a socket, which the clients cannot use", err)
	}
	t.Setenv(SecretEnv, secret)
	if got, err := secretFor(hostNetwork); got != secret {
		t.Errorf("with a secret: got %q, %v", got, err)
	}
}

// Only local clients that know the secret are admitted.
func TestGuard_HostOriginAndSecret(t *testing.T) {
	const secret = "a secret of this test"
	guarded, inPod := (&Agent{Secret: secret}).handler(t.Context()), (&Agent{}).handler(t.Context())
	for _, c := range []struct {
		name                        string
		handler                     http.Handler
		host, origin, authorization string
		want                        int
		says                        string
	}{
		{"a program", guarded, "127.0.0.1:7717", "", "Bearer " + secret, http.StatusOK, "ok"},
		{"by name", guarded, "localhost", "", "Bearer " + secret, http.StatusOK, "ok"},
		{"by IPv6", guarded, "[::1]:7717", "", "Bearer " + secret, http.StatusOK, "ok"},
		{"without the secret", guarded, "127.0.0.1:7717", "", "", http.StatusUnauthorized, "Authorization: must be Bearer and the DISTLOCK_AGENT_SECRET"},
		{"with another secret", guarded, "127.0.0.1:7717", "", "Bearer another", http.StatusUnauthorized, "Authorization: "},
		{"in a pod", inPod, "127.0.0.1:7717", "", "", http.StatusOK, "ok"},
		{"a website", inPod, "127.0.0.1:7717", "https://example.com", "", http.StatusForbidden, `Origin: \"https://example.com\": `},
		{"a website without a name", inPod, "127.0.0.1:7717", "null", "", http.StatusForbidden, `Origin: \"null\": `},
		{"a name that leads here", inPod, "example.com:7717", "", "", http.StatusForbidden, `Host: \"example.com:7717\": must be localhost`},
		{"a name that begins like an address", inPod, "127.0.0.1.example.com", "", "", http.StatusForbidden, "Host: "},
		{"no name", inPod, "", "", "", http.StatusForbidden, "Host: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "/healthz", http.NoBody)
			r.Host = c.host
			for name, value := range map[string]string{"Origin": c.origin, "Authorization": c.authorization} {
				if value != "" {
					r.Header.Set(name, value)
				}
			}
			w := httptest.NewRecorder()
			c.handler.ServeHTTP(w, r)
			if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("%d: %s; want %d: %s", w.Code, w.Body, c.want, c.says)
			}
		})
	}
}
