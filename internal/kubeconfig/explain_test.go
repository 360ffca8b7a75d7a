package kubeconfig

import (
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
)

// A pod is told to mount its token, unless it was given a kubeconfig.
func TestExplain_PodWithoutToken(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, c := range []struct{ host, variable, want string }{
		{"127.0.0.1", "", "automountServiceAccountToken"},
		{"127.0.0.1", missing, "set KUBECONFIG"},
		{"", "", "set KUBECONFIG"},
	} {
		t.Setenv("KUBERNETES_SERVICE_HOST", c.host)
		t.Setenv("KUBECONFIG", c.variable)
		err := Explain(&clientcmd.ClientConfigLoadingRules{Precedence: []string{missing}}, clientcmd.ErrEmptyConfig, "")
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
