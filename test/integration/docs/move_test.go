package docs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// exportedMigrations is a lock whose migration has succeeded. It belongs to no Helm release.
const exportedMigrations = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLock", "metadata": {"name": "migrations"},
  "spec": {"remember": 10}, "status": {"fencingToken": 1000000000, "done": ["schema-42"]}}`

// migratingChart is a template with that lock and its migration, whose log is a value. With the value broken, a hook fails.
const migratingChart = `apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: migrations
  annotations: {%s}
spec: {remember: 20}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Values.job }}
  annotations: {distlock.dev/lock: migrations, distlock.dev/once: schema-42}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: busybox, command: [touch, {{ .Values.log | quote }}]}]
{{ if .Values.broken }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: smoke-test
  annotations: {helm.sh/hook: post-install}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: busybox, command: ["false"]}]
{{ end }}
`

// After an import, a failed first installation deletes the lock unless the chart has the move page's annotation. With that
// annotation or a repeated import, the next installation skips the migration, and the token stays raised.
func TestMove_FailedHelmInstallation_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	page := read(t, path(t, "docs/operations/move.md"))
	keep := regexp.MustCompile("helm.sh/resource-policy: [a-z]+").FindString(page)
	for name, c := range map[string]struct {
		annotation string
		isDeleted  bool
	}{
		"annotated":      {annotation: keep},
		"imported again": {isDeleted: true},
	} {
		t.Run("Helm 3 "+name, func(t *testing.T) {
			installAfterImport(t, env.Helm(t, testEnv.Cluster), "--atomic", c.annotation, c.isDeleted)
		})
		t.Run("Helm 4 "+name, func(t *testing.T) {
			installAfterImport(t, env.Helm4(t, testEnv.Cluster), "--rollback-on-failure", c.annotation, c.isDeleted)
		})
	}
}

func installAfterImport(t *testing.T, helm func(context.Context, ...string) (string, error), rollBack, annotation string, isDeleted bool) {
	t.Helper()
	ns, chart, log := namespace(t), t.TempDir(), filepath.Join(t.TempDir(), "log")
	fixture.Must(t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
	fixture.Must(t, os.WriteFile(filepath.Join(chart, "templates", "app.yaml"), fmt.Appendf(nil, migratingChart, annotation), 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(chart, "Chart.yaml"), []byte("apiVersion: v2\nname: app\nversion: 1.0.0\n"), 0o600))
	install := func(job string, flags ...string) (string, error) {
		return helm(t.Context(), append([]string{"install", "app", chart, "-n", ns, "--set=job=" + job + ",log=" + log}, flags...)...)
	}
	importLock := fmt.Sprintf("echo '%s' | '%s' import - -n %s", exportedMigrations, env.BuildPlugin(t), ns)
	shell(t, ns, importLock)

	if out, err := install("rejected"); err == nil || !strings.Contains(out, "invalid ownership metadata") {
		t.Fatalf("Helm has not rejected the existing lock: %s", out)
	}
	if out, err := install("failed", "--take-ownership", rollBack, "--set=broken=true"); err == nil || !strings.Contains(out, "has been uninstalled") {
		t.Fatalf("Helm has not undone the installation: %s", out)
	}
	if found := shell(t, ns, "kubectl get distlocks -o name"); (found == "") != isDeleted {
		t.Fatalf("the failed installation has left the locks %q", found)
	}
	if isDeleted {
		shell(t, ns, importLock)
	}
	_, err := install("migrate", "--take-ownership")
	fixture.Must(t, err)

	in := fixture.In(t, testEnv.Client(), ns)
	in.AwaitJob("migrate", "finished", fixture.Finished)
	if _, err := os.Stat(log); err == nil {
		t.Error("the migration has run again")
	}
	in.CreateClaim("next", "migrations")
	if token := in.AwaitClaim("next", v1alpha1.ReasonGranted).Status.FencingToken; token <= 1_000_000_000 {
		t.Errorf("the next token is %d", token)
	}
}
