package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each package installs without a registry, has its types, and runs the manual's example once its source is gone.
func TestPackages_InstallAndUse(t *testing.T) {
	root := env.Root(t)
	page, err := os.ReadFile(filepath.Join(root, "docs", "tasks", "agent.md"))
	fixture.Must(t, err)
	for _, c := range []struct {
		name, codeBlock, types string
		install, program       []string
	}{
		{
			name: "python", codeBlock: "python", types: "distlock/py.typed",
			install: []string{filepath.Join(root, "bin", "pip"), "install", "--no-index", "--no-build-isolation", "--disable-pip-version-check", "--target", "."},
			program: []string{"python3", "main.py"},
		},
		{
			name: "node", codeBlock: "js", types: "node_modules/distlock/distlock.d.mts",
			install: []string{"npm", "install", "--offline", "--no-audit", "--prefix", ".", "--install-links"},
			program: []string{"node", "main.mjs"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			requireProgram(t, c.install[0])
			requireProgram(t, c.program[0])
			source, project := filepath.Join(t.TempDir(), c.name), t.TempDir()
			fixture.Must(t, os.CopyFS(source, os.DirFS(filepath.Join(root, "clients", c.name)))) // pip writes into it
			run(t, project, nil, append(c.install, source)...)
			fixture.Must(t, os.RemoveAll(source))
			_, err := os.Stat(filepath.Join(project, c.types))
			fixture.Must(t, err)

			example := regexp.MustCompile("(?s)```" + c.codeBlock + "\n(.*?)```").FindSubmatch(page)
			if example == nil {
				t.Fatal("the page has no example")
			}
			fixture.Must(t, os.WriteFile(filepath.Join(project, c.program[1]), example[1], 0o600))
			s := newScene(t, nil, v1alpha1.DistLockSpec{})
			out := run(t, project, []string{secret, "DISTLOCK_AGENT=" + s.address}, c.program...)
			if !regexp.MustCompile(`^booking rent with token \d+\nbooking power with token \d+\n$`).MatchString(out) {
				t.Errorf("printed %q", out)
			}
		})
	}
}
