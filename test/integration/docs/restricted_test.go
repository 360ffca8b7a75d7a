package docs

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// Each complete manifest that runs the plugin meets the restricted Pod Security Standard, and requests resources.
func TestPluginManifests_RestrictedWithRequests(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	shell(t, ns, "kubectl create serviceaccount reindex; kubectl label namespace "+ns+" pod-security.kubernetes.io/warn=restricted")
	checked := 0
	for _, page := range pages(t) {
		for _, manifest := range matches(env.ExpandedPage(t, strings.TrimPrefix(page, env.Root(t))), "(?s)^```yaml\n(.*?)^```", "$1") {
			if !strings.Contains(manifest, "apiVersion:") || !strings.Contains(manifest, "kubectl-distlock") {
				continue
			}
			checked++
			out := shell(t, ns, "kubectl create --dry-run=server -f - 2>&1 <<'EOF'\n"+manifest+"\nEOF")
			if strings.Contains(out, "PodSecurity") {
				t.Errorf("%s: %s", page, out)
			}
			if !strings.Contains(manifest, "requests:") {
				t.Errorf("%s: a manifest requests no resources for the plugin", page)
			}
		}
	}
	if checked == 0 {
		t.Error("no manifests found")
	}
}
