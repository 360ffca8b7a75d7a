package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The documented patch and chart values both remove matchLabelKeys, and still spread the replicas.
func TestPlatforms_VCluster_Slow(t *testing.T) {
	t.Parallel()
	const page = "docs/operations/platforms.md"
	const constraints = " -o jsonpath='{.spec.template.spec.topologySpreadConstraints}'"
	helm := env.Helm(t, nil)
	ns := namespace(t)
	inNamespace := strings.NewReplacer("distlock-system", ns, "component: controller-manager", "component: copy") // hidden from doctor
	apply(t, ns, inNamespace.Replace(read(t, path(t, "config/manager/manager.yaml"))))
	shell(t, ns, inNamespace.Replace(env.Commands(t, page, "vcluster")))

	file := filepath.Join(t.TempDir(), "vcluster.yaml")
	values := firstManifest(t, section(t, read(t, path(t, page)), "vCluster"))
	fixture.Must(t, os.WriteFile(file, []byte(values), 0o600))
	rendered, err := helm(t.Context(), "template", "distlock", env.Chart(t), "-n", ns, "--kube-version=1.37.0", "-f", file, "-s", "templates/controller.yaml")
	fixture.Must(t, err)

	for method, script := range map[string]string{
		"patch": "kubectl get deployment distlock-controller-manager" + constraints,
		"chart": "kubectl create --dry-run=client -f -" + constraints + " <<'EOF'\n" + rendered + "\nEOF",
	} {
		got := shell(t, ns, script)
		if strings.Contains(got, "matchLabelKeys") || !strings.Contains(got, "kubernetes.io/hostname") {
			t.Errorf("with the %s, the constraints are %q", method, got)
		}
	}
}
