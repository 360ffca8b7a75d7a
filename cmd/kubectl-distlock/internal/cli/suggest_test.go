package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func TestSuggest_RepeatsFlags(t *testing.T) {
	p := New(genericiooptions.IOStreams{}, "")
	*p.KubectlFlags.Namespace, *p.KubectlFlags.Context, *p.KubectlFlags.BearerToken = "shop", "anna's lab", "secret"
	const context = `--context 'anna'\''s lab'`
	for got, want := range map[string]string{
		p.Suggest("release", "staging"):                "kubectl distlock release staging -n shop " + context,
		p.Qualify("Run kubectl distlock doctor"):       "Run kubectl distlock doctor -n shop " + context,
		p.Qualify("Run kubectl delete -n other job a"): "Run kubectl delete " + context + " -n other job a",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A pinned command names the context from the time of the connection, and none if the kubeconfig has none.
func TestSuggest_PinnedContext(t *testing.T) {
	const kubeconfig = `{clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}], current-context: %q,
  contexts: [{name: prod, context: {cluster: c}}, {name: lab, context: {cluster: c}}]}`
	for name, c := range map[string]struct{ current, flag, server, want string }{
		"the current context": {current: "prod", want: " --context prod"},
		"a flag":              {current: "prod", flag: "lab", want: " --context lab"},
		"no context":          {server: "https://127.0.0.1:1", want: " --server https://127.0.0.1:1"},
	} {
		file := filepath.Join(t.TempDir(), "config")
		t.Setenv("KUBECONFIG", file)
		fixture.Must(t, os.WriteFile(file, fmt.Appendf(nil, kubeconfig, c.current), 0o600))
		p := New(genericiooptions.IOStreams{}, "")
		*p.KubectlFlags.Context, *p.KubectlFlags.APIServer = c.flag, c.server
		_, _, err := p.readKubeconfig()
		fixture.Must(t, err)
		fixture.Must(t, os.WriteFile(file, fmt.Appendf(nil, kubeconfig, "lab"), 0o600))
		fixture.Must(t, p.PinContext())
		if got, want := p.Qualify("kubectl distlock doctor"), "kubectl distlock doctor"+c.want; got != want {
			t.Errorf("with %s: got %s, want %s", name, got, want)
		}
	}
}
