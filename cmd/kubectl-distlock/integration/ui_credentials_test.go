//go:build linux

package integration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// printExpiredCredentials makes client-go run the plugin for each request.
const printExpiredCredentials = `echo '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
	"status": {"token": "any", "expirationTimestamp": "2020-01-01T00:00:00Z"}}'`

// The page says what is wrong with the user's credentials, and does not blame the API server.
func TestUI_Credentials_Slow(t *testing.T) {
	uiCases(t, map[string]func(*testing.T, *browser.Browser){
		"the token expires": func(t *testing.T, b *browser.Browser) {
			const advice = "our credentials have expired or are invalid; sign in again, and then restart kubectl distlock"
			var hasExpired atomic.Bool
			forward := newForwarder(t)
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if hasExpired.Load() {
					w.WriteHeader(http.StatusUnauthorized)
					return
				}
				forward.ServeHTTP(w, r)
			}))
			t.Cleanup(server.Close)
			ns := newLedgerNamespace(t)
			kubeconfig := "--kubeconfig=" + kubeconfigOfProxy(t, server.URL, &clientcmdapi.AuthInfo{Token: "any"})
			p, _ := openUIIn(t, b, ns, kubeconfig)
			p.AwaitText(t, "ledger", "Live")
			hasExpired.Store(true)
			p.AwaitText(t, "Not up to date", advice)
			p.Capture(t, "expired-credentials")
			distlock(t, ns, kubeconfig, "list").expectExit(t, cli.ExitFailed, advice)
		},
		"a sign-in is pending": func(t *testing.T, b *browser.Browser) {
			const pending = `credential plugin "sh" has not returned; check whether it is waiting for you to sign in`
			kubeconfig, plugin := withCredentialPlugin(t, `while [ -e "$0.wait" ]; do sleep 0.1; done; `+printExpiredCredentials)
			fixture.Must(t, os.WriteFile(plugin+".wait", nil, 0o600))
			p, _ := openUIIn(t, b, newLedgerNamespace(t), kubeconfig)
			p.AwaitText(t, pending) // during the API discovery, which never times out
			fixture.Must(t, os.Remove(plugin+".wait"))
			openLink(t, p, "ledger")
			p.AwaitText(t, "The lock is free", "Live")
			fixture.Must(t, os.WriteFile(plugin+".wait", nil, 0o600))
			const partShows = "document.querySelector(%q).innerText.includes(%q)"
			p.Until(t, fmt.Sprintf(partShows, "#stale", pending))
			p.Until(t, fmt.Sprintf(partShows, "#details", "These details are "))
			p.Until(t, fmt.Sprintf(partShows, "#details", "The lock is free"))
			expectNoText(t, p, "API server has not responded")
			p.Capture(t, "sign-in")
			fixture.Must(t, os.Remove(plugin+".wait"))
			p.AwaitText(t, "Live")
		},
		"the plugin fails": func(t *testing.T, b *browser.Browser) {
			kubeconfig, plugin := withCredentialPlugin(t, `[ ! -e "$0.fail" ] && `+printExpiredCredentials)
			p, _ := openUIIn(t, b, newLedgerNamespace(t), kubeconfig)
			p.AwaitText(t, "ledger", "Live")
			fixture.Must(t, os.WriteFile(plugin+".fail", nil, 0o600))
			p.AwaitText(t, "Not up to date", `credential plugin "sh" failed`)
			fixture.Must(t, os.Remove(plugin+".fail"))
			p.AwaitText(t, "Live")
		},
	})
}
