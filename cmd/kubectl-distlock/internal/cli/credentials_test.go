//go:build unix

package cli

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/credentials"
)

// One failure of a credential plugin does not fail the next request, which may be the withdrawal of a claim.
func TestNewHTTPClient_PluginFailsOnce(t *testing.T) {
	const failOnce = `mkdir "$0" 2>/dev/null && exit 1
		echo '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "any"}}'`
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	config := &rest.Config{Host: server.URL, TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
	config.ExecProvider = &clientcmdapi.ExecConfig{
		APIVersion: "client.authentication.k8s.io/v1", InteractiveMode: clientcmdapi.NeverExecInteractiveMode,
		Command: "sh", Args: []string{"-c", failOnce, filepath.Join(t.TempDir(), "failed")},
	}
	httpClient, _, err := NewHTTPClient(config)
	if err != nil {
		t.Fatal(err)
	}
	send := func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, http.NoBody)
		if err != nil {
			return err
		}
		response, err := httpClient.Do(req)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	err = send()
	if _, isPlugin := errors.AsType[*credentials.PluginError](err); !isPlugin {
		t.Fatalf("the first request: got %v, want a failure of the plugin", err)
	}
	if err := send(); err != nil {
		t.Errorf("the second request: %v", err)
	}
}
