package lock

import (
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A client determines its default namespace.
func TestNewClient_DefaultNamespace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	k := clientcmdapi.NewConfig()
	k.Clusters["c"] = &clientcmdapi.Cluster{Server: "http://127.0.0.1:1"}
	k.Contexts["c"] = &clientcmdapi.Context{Cluster: "c", Namespace: "of-the-context"}
	k.CurrentContext = "c"
	fixture.Must(t, clientcmd.WriteToFile(*k, path))
	t.Setenv("KUBECONFIG", path)
	for want, c := range map[string]struct {
		config  *rest.Config
		options []ClientOption
		env     string
	}{
		"of-the-context": {nil, nil, ""},
		"named":          {nil, []ClientOption{Namespace("named")}, "of-the-pod"},
		"of-the-pod":     {&rest.Config{Host: "http://127.0.0.1:1"}, nil, "of-the-pod"},
	} {
		t.Setenv("POD_NAMESPACE", c.env)
		client, err := NewClient(c.config, c.options...)
		fixture.Must(t, err)
		if client.config.Namespace != want {
			t.Errorf("got %q, want %q", client.config.Namespace, want)
		}
		if err := client.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
	missing := filepath.Join(t.TempDir(), "none")
	t.Setenv("KUBECONFIG", missing)
	if _, err := NewClient(nil, Namespace("named")); err == nil || !strings.Contains(err.Error(), "no kubeconfig found: looked for "+missing) {
		t.Errorf("without a kubeconfig: %v", err)
	}
}
