package docs

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// buildPlugin returns the path of the kubectl plugin, which it builds once for all tests.
func buildPlugin(t *testing.T) string {
	t.Helper()
	plugin, err := builtPlugin()
	fixture.Must(t, err)
	return plugin
}

var builtPlugin = sync.OnceValues(func() (string, error) {
	root, err := assets.Root()
	if err != nil {
		return "", err
	}
	folder, err := temporary.New("distlock-plugin-") // removed when the process ends
	if err != nil {
		return "", err
	}
	plugin := filepath.Join(folder.Path, "kubectl-distlock")
	build := exec.CommandContext(context.Background(), "go", "build", "-C", root, "-ldflags=-s -w", "-o", plugin, "./cmd/kubectl-distlock")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the plugin: %w\n%s", err, out)
	}
	return plugin, nil
})
