// Package monitoring tests the metrics as an operator uses them: the endpoint of the real
// manager, the alerts, the dashboard, and the table in the docs.
package monitoring

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// read reads a file of the source tree.
func read(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(inTree(t, path...))
	fixture.Must(t, err)
	return content
}

func inTree(t *testing.T, path ...string) string {
	t.Helper()
	tree, err := assets.Root()
	fixture.Must(t, err)
	return filepath.Join(append([]string{tree}, path...)...)
}
