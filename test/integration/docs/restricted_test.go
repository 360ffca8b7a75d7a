package docs

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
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

// Every workload in examples/ is admitted under the restricted Pod Security Standard, including those of a chart.
func TestExamples_Restricted_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	shell(t, ns, "kubectl label namespace "+ns+" pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted")
	helm := env.Helm(t, testEnv.Cluster)
	checked := 0
	check := func(file, manifest string) {
		if !strings.Contains(manifest, "containers:") {
			return
		}
		checked++
		out := shell(t, ns, "kubectl create --dry-run=server -f - 2>&1 <<'EOF'\n"+manifest+"\nEOF")
		if strings.Contains(out, "PodSecurity") { // a workload other than a pod gets only a warning
			t.Errorf("%s: %s", file, out)
		}
	}
	fixture.Must(t, filepath.WalkDir(path(t, "examples"), func(file string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case filepath.Base(file) == "Chart.yaml":
			manifest, err := helm(t.Context(), "template", "app", filepath.Dir(file), "--namespace", ns)
			check(file, manifest)
			return err
		case filepath.Ext(file) == ".yaml" && filepath.Base(filepath.Dir(file)) != "templates":
			check(file, read(t, file))
		}
		return nil
	}))
	if checked == 0 {
		t.Error("no workloads found")
	}
}
