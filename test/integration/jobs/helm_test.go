package jobs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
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

// The example chart migrates for every release, and never after a rollback.
func TestHelm_ExampleChartMigratesEachRelease_Slow(t *testing.T) {
	withEachHelm(t, func(t *testing.T, ns string, deploy func(...string) error) {
		fixture.In(t, admin, ns).CreateLock("database")
		log := filepath.Join(t.TempDir(), "log")
		migrate := func(version int, flags ...string) error {
			return deploy(append(flags, filepath.Join(env.Root(t), "examples", "helm-migration"),
				fmt.Sprintf("--set=migration.command={sh,-c,printf %d >>%s}", version, log))...)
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
		if got, err := os.ReadFile(log); string(got) != "113" {
			t.Errorf("the migrations %q ran, want 1, 1 and 3 (%v)", got, err)
		}
	})
}

// A chart whose lock is a hook fails instead of discarding a record. Without that template, it upgrades, uninstalls and installs
// again, and the stored lock keeps the record.
func TestHelm_HookKeepsRecords_Slow(t *testing.T) {
	for _, program := range []string{"helm", "helm4"} {
		t.Run(program, func(t *testing.T) {
			ns, dir := withLedger(t), t.TempDir()
			fixture.Must(t, os.CopyFS(filepath.Join(dir, "chart"), os.DirFS(filepath.Join(env.Root(t), "examples", "helm-migration"))))
			setup := fmt.Sprintf(`export HELM_CACHE_HOME=$PWD HELM_CONFIG_HOME=$PWD HELM_DATA_HOME=$PWD; helm() { '%s' "$@"; }; `, env.Tool(t, program))
			awaitFree := func() {
				fixture.AwaitAny(t, admin, ns, "free", func(l *v1alpha1.DistLock) bool { return l.Name == "database" && len(l.Status.Holders) == 0 })
			}
			const hook = `# A lock that is a hook
{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: database, annotations: {helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-weight: "-1"}}}`
			fixture.Must(t, os.WriteFile(filepath.Join(dir, "chart", "templates", "lock.yaml"), []byte(hook), 0o600))
			testEnv.Shell(t, dir, ns, setup+"helm install app ./chart")
			awaitFree()
			testEnv.Shell(t, dir, ns, `
				kubectl patch distlock database --type=merge -p '{"spec": {"remember": 10}}'
				kubectl patch distlock database --type=merge --subresource=status -p '{"status": {"done": ["seed"]}}'`)
			if out, err := testEnv.TryShell(t.Context(), t, dir, ns, setup+"helm upgrade app ./chart"); err == nil || !strings.Contains(out, "this lock is a hook") {
				t.Errorf("error %v: %s", err, out)
			}

			testEnv.Shell(t, dir, ns, setup+`
				rm chart/templates/lock.yaml
				helm upgrade app ./chart
				helm uninstall app
				helm install app ./chart`)
			if got := testEnv.Shell(t, dir, ns, "kubectl get distlock database -o jsonpath={.status.done[0]}"); got != "seed" {
				t.Errorf("the lock has the record %q, want seed", got)
			}
		})
	}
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

const replacingCronJob = `apiVersion: batch/v1
kind: CronJob
metadata: {name: backup}
spec:
  schedule: "{{.Release.Revision}} 3 1 1 *"
  concurrencyPolicy: "Replace"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/backup}]}}}}
`

// With the documented post-renderer, a chart that sets Replace keeps its lock through upgrades. Without it, Helm fails.
func TestHelm_ChartWithReplace_Slow(t *testing.T) {
	for program, block := range map[string]string{"helm": "sed", "helm4": "forbid"} {
		t.Run(program, func(t *testing.T) {
			ns, dir := withLedger(t), t.TempDir()
			fixture.Must(t, os.MkdirAll(filepath.Join(dir, "chart", "templates"), 0o700))
			fixture.Must(t, os.WriteFile(filepath.Join(dir, "chart", "templates", "cronjob.yaml"), []byte(replacingCronJob), 0o600))
			fixture.Must(t, os.WriteFile(filepath.Join(dir, "chart", "Chart.yaml"), []byte("apiVersion: v2\nname: app\nversion: 1.0.0\n"), 0o600))
			fixture.Must(t, os.Symlink(filepath.Join(env.Root(t), "examples"), filepath.Join(dir, "examples")))
			setup := fmt.Sprintf(`export HELM_CACHE_HOME=$PWD HELM_CONFIG_HOME=$PWD HELM_DATA_HOME=$PWD; helm() { '%s' "$@"; }; `, env.Tool(t, program))
			documented := env.Commands(t, "docs/jobs/integrations.md", block)
			upgrade := documented[strings.LastIndex(documented, "helm upgrade"):]

			testEnv.Shell(t, dir, ns, setup+"helm install app ./chart\n"+documented+"kubectl annotate cronjob backup distlock.dev/lock=ledger\n"+upgrade)
			for _, command := range []string{"helm upgrade app ./chart", "helm rollback app 1"} {
				if out, err := testEnv.TryShell(t.Context(), t, dir, ns, setup+command); err == nil || !strings.Contains(out, "Replace would delete") {
					t.Errorf("%s: error %v: %s", command, err, out)
				}
			}
			testEnv.Shell(t, dir, ns, setup+upgrade)
			got := testEnv.Shell(t, dir, ns, `kubectl get cronjob backup -o jsonpath='{.spec.schedule} {.spec.concurrencyPolicy} {.metadata.annotations.distlock\.dev/lock}'`)
			if want := "6 3 1 1 * Forbid ledger"; got != want {
				t.Errorf("the CronJob has %q, want %q", got, want)
			}
		})
	}
}
