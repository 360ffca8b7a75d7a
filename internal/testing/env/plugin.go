package env

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// BuildPlugin builds the kubectl plugin once, and returns its path.
func BuildPlugin(t *testing.T) string {
	t.Helper()
	plugin, err := builtPlugin()
	if err != nil {
		t.Fatal(err)
	}
	return plugin
}

var builtPlugin = sync.OnceValues(func() (string, error) {
	root, err := assets.Root()
	if err != nil {
		return "", err
	}
	temp, err := temporary.New("distlock-plugin-") // removed when the process ends
	if err != nil {
		return "", err
	}
	plugin := filepath.Join(temp.Path, "kubectl-distlock")
	build := exec.CommandContext(context.Background(), "go", "build", "-C", root, "-ldflags=-s -w", "-o", plugin, "./cmd/kubectl-distlock")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the plugin: %w\n%s", err, out)
	}
	return plugin, nil
})
