package lock

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// useContextIn selects a kubeconfig whose current context sets the namespace, unless that is empty.
func useContextIn(t *testing.T, namespace string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	k := clientcmdapi.NewConfig()
	k.Clusters["c"] = &clientcmdapi.Cluster{Server: "http://127.0.0.1:1"}
	k.Contexts["c"] = &clientcmdapi.Context{Cluster: "c", Namespace: namespace}
	k.Contexts["unused"] = &clientcmdapi.Context{Cluster: "c", Namespace: "of-another-context"}
	k.CurrentContext = "c"
	fixture.Must(t, clientcmd.WriteToFile(*k, path))
	t.Setenv("KUBECONFIG", path)
}

// In a pod, a client does not choose between the pod's namespace and another that its context sets.
func TestNewClient_ContextInPod(t *testing.T) {
	t.Setenv("POD_NAMESPACE", "payments")
	useContextIn(t, "billing")
	_, err := NewClient(nil)
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `"payments"`) || !strings.Contains(err.Error(), `"billing"`) {
		t.Errorf("got %v, want ErrInvalid with both namespaces", err)
	}
	for _, ofContext := range []string{"", "payments"} {
		useContextIn(t, ofContext)
		client, err := NewClient(nil)
		fixture.Must(t, err)
		if client.config.Namespace != "payments" {
			t.Errorf("with a context in %q, got the namespace %q", ofContext, client.config.Namespace)
		}
		fixture.Must(t, client.Close(t.Context()))
	}
}

// A client determines its default namespace.
func TestNewClient_DefaultNamespace(t *testing.T) {
	useContextIn(t, "of-the-context")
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
