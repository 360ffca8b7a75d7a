package suite

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// Promtool returns promtool from the PATH or from bin/. Without it, the test ends as in MissingTool.
func Promtool(tb testing.TB) string {
	tb.Helper()
	root, err := assets.Root()
	if err != nil {
		tb.Fatal(err)
	}
	for _, name := range []string{"promtool", filepath.Join(root, "bin", "promtool")} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	MissingTool(tb, "promtool", "run `make test-tools`")
	return ""
}
