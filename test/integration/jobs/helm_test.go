package jobs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// withEachHelm runs a test with `helm upgrade --install` of Helm 3 and Helm 4.
func withEachHelm(t *testing.T, test func(t *testing.T, ns string, deploy func(args ...string) error)) {
	t.Helper()
	run := func(t *testing.T, helm func(context.Context, ...string) (string, error), rollBack string) {
		ns := withLedger(t)
		test(t, ns, func(args ...string) error {
			_, err := helm(t.Context(), append([]string{"upgrade", "--install", "app", "-n", ns, "--timeout=1m", rollBack}, args...)...)
			return err
		})
	}
	t.Run("Helm 3", func(t *testing.T) { run(t, env.Helm(t, testEnv.Cluster), "--atomic") })
	t.Run("Helm 4", func(t *testing.T) { run(t, env.Helm4(t, testEnv.Cluster), "--rollback-on-failure") })
}

// The example chart migrates once per version, and never after a rollback.
func TestHelm_ExampleChartMigratesOnce_Slow(t *testing.T) {
	withEachHelm(t, func(t *testing.T, ns string, deploy func(...string) error) {
		log := filepath.Join(t.TempDir(), "log")
		migrate := func(version int, flags ...string) error {
			return deploy(append(flags, filepath.Join(env.Root(t), "examples", "helm-migration"),
				fmt.Sprintf("--set=migration.schemaVersion=%d,migration.command={sh,-c,printf %[1]d >>%s}", version, log))...)
		}
		fixture.Must(t, migrate(1))
		fixture.Must(t, migrate(1))
		for _, timeout := range []string{"--timeout=2s", "--set=migration.waitTimeout=1s"} {
			release := hold(t, ns, "database")
			if migrate(2, timeout) == nil {
				t.Errorf("%s: the upgrade succeeded without its migration", timeout)
			}
			release()
			hold(t, ns, "database")() // a leftover hook would run first
		}
		fixture.Must(t, migrate(3))
		if got, err := os.ReadFile(log); string(got) != "13" {
			t.Errorf("the migrations %q ran, want 1 and 3 (%v)", got, err)
		}
	})
}

// Helm does not wait for a Job whose work is already done.
func TestHelm_AlreadyDoneJob_Slow(t *testing.T) {
	withEachHelm(t, func(t *testing.T, ns string, deploy func(...string) error) {
		chart, job := t.TempDir(), newJob(ns, "migration-{{.Release.Revision}}", "true")
		job.APIVersion, job.Kind, job.Annotations[v1alpha1.OnceAnnotation] = "batch/v1", "Job", "schema-42"
		manifest, err := yaml.Marshal(job)
		fixture.Must(t, err)
		fixture.Must(t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
		fixture.Must(t, os.WriteFile(filepath.Join(chart, "templates", "job.yaml"), manifest, 0o600))
		fixture.Must(t, os.WriteFile(filepath.Join(chart, "Chart.yaml"), []byte("apiVersion: v2\nname: app\nversion: 1.0.0\n"), 0o600))
		for range 2 {
			fixture.Must(t, deploy(chart, "--wait", "--wait-for-jobs"))
		}
	})
}
