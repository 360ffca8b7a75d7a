package agent

import (
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
)

const (
	// SecretEnv has the secret that the agent shares with its clients.
	SecretEnv       = "DISTLOCK_AGENT_SECRET" //nolint:gosec // a variable name
	minSecretLength = 16
	// podEnv is set in every container.
	podEnv = "KUBERNETES_SERVICE_HOST"
	// hostNetworkHeader is how the kubelet begins /etc/hosts in a pod with hostNetwork.
	hostNetworkHeader = "# Kubernetes-managed hosts file (host network)."
)

// Secret returns the bearer token for a TCP listener. It is optional in a pod that has its own network, where no other
// user can connect.
func Secret() (string, error) {
	hosts, _ := os.ReadFile("/etc/hosts") // if it is missing, the kubelet has not written it
	return secretFor(string(hosts))
}

// secretFor is Secret for the given content of /etc/hosts.
func secretFor(hosts string) (string, error) {
	secret := os.Getenv(SecretEnv)
	switch {
	case secret == "" && os.Getenv(podEnv) == "":
		return "", fmt.Errorf("%s: missing: other users of this machine could use your locks. Set it for the agent and its clients, for example to $(openssl rand -hex 16)", SecretEnv)
	case secret == "" && strings.HasPrefix(hosts, hostNetworkHeader):
		return "", fmt.Errorf("%s: missing: this pod has hostNetwork, so every process of the node could use your locks. Set it from a Secret for the agent and its clients", SecretEnv)
	case secret != "" && len(secret) < minSecretLength:
		return "", fmt.Errorf("%s: has %d characters, so it can be guessed: use at least %d", SecretEnv, len(secret), minSecretLength)
	}
	return secret, nil
}

// guard rejects other local users, who lack the secret, and websites. Browsers send an Origin header,
// and DNS rebinding shows in the Host header.
func (a *Agent) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch origin := r.Header.Get("Origin"); {
		case !loopback.IsHost(r.Host):
			reject(w, http.StatusForbidden, "Host: %q: must be localhost or 127.0.0.1: use it in the URL", r.Host)
		case origin != "":
			reject(w, http.StatusForbidden, "Origin: %q: websites may not use the agent: remove the header", origin)
		case a.Secret != "" && !loopback.HasSecret(r, a.Secret):
			reject(w, http.StatusUnauthorized, "Authorization: must be Bearer and the %s with which the agent was started", SecretEnv)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
