package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const migrationsPage = "docs/services/migration-job.md"

// The documented migration runs again only when the database needs it. Each run appends to a file. The control plane
// does not run Deployments, so the test waits for the record in place of the init container.
func TestMigrations_AfterFirstRelease(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	const install = "\nkubectl apply -f shop.yaml -f migrate.yaml\n"
	const await = "kubectl wait -f migrate.yaml --for=condition=Complete --timeout=2m\nkubectl distlock wait migrations --done=schema-42 --timeout=1m"
	page := env.ExpandedPage(t, migrationsPage)
	release := matches(page, `^\$ (sed -i.*)`, "$1")[0]
	uninstall := strings.Join(matches(section(t, page, "Clean up"), `^\$ (.*)`, "$1"), "\n")
	restore := "kubectl distlock run migrations --once schema-41 -- true\n" + env.Commands(t, migrationsPage, "restore") +
		"kubectl distlock wait migrations --done=schema-41 --timeout=1m\n" // which a rollback needs
	for _, tc := range []struct{ name, script, wantRuns string }{
		{name: "NewImage", script: release + install, wantRuns: "x"},
		{name: "RestoredDatabase", script: restore, wantRuns: "xx"},
		{name: "Reinstall", script: uninstall + install, wantRuns: "xx"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			dir := t.TempDir()
			log := filepath.Join(dir, "log")
			for _, block := range matches(page, "(?s)^```yaml\n# (.*?)^```", "$1") {
				file, manifest, _ := strings.Cut(block, "\n")
				manifest = strings.Replace(manifest, "[/shop, migrate]", `[sh, -c, "printf x >>`+log+`"]`, 1)
				fixture.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(manifest), 0o600))
			}
			testEnv.Shell(t, dir, ns, withPlugin(t, install+await))
			awaitOutput(t, ns, "kubectl get distlock migrations -o jsonpath={.status.holders}", "")

			testEnv.Shell(t, dir, ns, withPlugin(t, tc.script+await))
			if got := read(t, log); got != tc.wantRuns {
				t.Errorf("the migration ran %d times, want %d", len(got), len(tc.wantRuns))
			}
		})
	}
}

// The documented command puts one name in both manifests, and that name changes only with the migration files.
func TestMigrations_DerivedName(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	dir := t.TempDir()
	for _, block := range matches(env.ExpandedPage(t, migrationsPage), "(?s)^```yaml\n# (.*?)^```", "$1") {
		file, manifest, _ := strings.Cut(block, "\n")
		fixture.Must(t, os.WriteFile(filepath.Join(dir, file), []byte(manifest), 0o600))
	}
	nameAfter := func(change string) string {
		t.Helper()
		const commit = "\ngit add .\ngit -c user.name=test -c user.email=test@example.com -c commit.gpgSign=false commit -m release\n"
		testEnv.Shell(t, dir, ns, change+commit+env.Commands(t, migrationsPage, "derive"))
		name := testEnv.Shell(t, dir, ns, `kubectl create --dry-run=server -f migrate.yaml -o jsonpath='{.metadata.annotations.distlock\.dev/once}'`)
		if !strings.Contains(read(t, filepath.Join(dir, "shop.yaml")), "--done="+name+"]") {
			t.Fatalf("the pods do not wait for %q", name)
		}
		return name
	}

	first := nameAfter("git init; mkdir migrations; echo create >migrations/1.sql")
	if got := nameAfter("echo fix >main.go"); got != first {
		t.Errorf("without a new migration, the name changes from %s to %s", first, got)
	}
	if got := nameAfter("echo alter >migrations/2.sql"); got == first {
		t.Errorf("with a new migration, the name is still %s", got)
	}
	otherSpelling := "sed -i.old 's/schema-.*/v42/' migrate.yaml\n"
	if _, err := testEnv.TryShell(t.Context(), t, dir, ns, otherSpelling+env.Commands(t, migrationsPage, "derive")); err == nil {
		t.Error("the command succeeds although it cannot replace the Job's name")
	}
}
