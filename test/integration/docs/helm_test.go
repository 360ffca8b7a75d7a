package docs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const leaderPage = "docs/services/leader-election.md"

// helmIn returns a function that runs Helm in a namespace, and fails the test if Helm fails.
func helmIn(t *testing.T, ns string) func(args ...string) {
	t.Helper()
	helm := env.Helm(t, testEnv.Cluster)
	return func(args ...string) {
		t.Helper()
		_, err := helm(t.Context(), append(args, "--namespace", ns)...)
		fixture.Must(t, err)
	}
}

// A chart with the leader election page's manifest can be uninstalled and installed again while its lock is held.
func TestLeaderChart_Reinstall_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	chart := t.TempDir()
	manifest := firstManifest(t, env.ExpandedPage(t, leaderPage))
	fixture.Must(t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
	fixture.Must(t, os.WriteFile(filepath.Join(chart, "templates", "worker.yaml"), []byte(manifest), 0o600))
	fixture.Must(t, os.WriteFile(filepath.Join(chart, "Chart.yaml"), []byte("apiVersion: v2\nname: app\nversion: 1.0.0\n"), 0o600))
	ns := namespace(t)
	helm := helmIn(t, ns)
	helm("install", "app", chart)
	in := fixture.In(t, testEnv.Client(), ns)
	in.CreateClaim("leader", "worker")
	in.AwaitClaim("leader", v1alpha1.ReasonGranted)

	helm("uninstall", "app")
	helm("install", "app", chart)
}

// The example chart uses the documented lock, which survives an uninstall, and the next installation still migrates its empty database.
func TestMigrationChart_Reinstall_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	database := filepath.Join(t.TempDir(), "database")
	install := []string{"install", "app", path(t, "examples/helm-migration"), "--set=migration.command={touch," + database + "}"}
	ns := namespace(t)
	helm := helmIn(t, ns)
	shell(t, ns, env.Commands(t, "docs/jobs/integrations.md", "lock"))
	helm(install...)
	awaitOutput(t, ns, "kubectl get distlock database -o jsonpath={.status.holders}", "")
	helm("uninstall", "app")
	fixture.Must(t, os.Remove(database))

	helm(install...)
	if _, err := os.Stat(database); err != nil {
		t.Errorf("the migration was skipped: %v", err)
	}
}
