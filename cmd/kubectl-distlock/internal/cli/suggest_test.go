package cli

import (
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"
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
