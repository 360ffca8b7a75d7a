package env

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// Chart returns the directory of the Helm chart.
func Chart(t *testing.T) string {
	t.Helper()
	return filepath.Join(Root(t), "charts", "distlock")
}

// Helm returns a function that runs helm, as the admin of a control plane if there is one. It
// returns what helm prints. The test is skipped if there is no helm.
func Helm(t *testing.T, c *cluster.Cluster) func(ctx context.Context, args ...string) (string, error) {
	t.Helper()
	program := filepath.Join(Root(t), "bin", "helm")
	if _, err := os.Stat(program); err != nil {
		if program, err = exec.LookPath("helm"); err != nil {
			suite.MissingTool(t, "helm", "run `make test-tools`")
		}
	}
	return helmRunner(t, c, program)
}

// Helm4 is like Helm, for Helm 4.
func Helm4(t *testing.T, c *cluster.Cluster) func(ctx context.Context, args ...string) (string, error) {
	t.Helper()
	return helmRunner(t, c, Tool(t, "helm4"))
}

// Tool returns the path of a program that `make test-tools` installs in bin/, or skips the test.
func Tool(t *testing.T, name string) string {
	t.Helper()
	program := filepath.Join(Root(t), "bin", name)
	if _, err := os.Stat(program); err != nil {
		suite.MissingTool(t, "bin/"+name, "run `make test-tools`")
	}
	return program
}

func helmRunner(t *testing.T, c *cluster.Cluster, program string) func(ctx context.Context, args ...string) (string, error) {
	t.Helper()
	home := t.TempDir()
	variables := append(os.Environ(), "HELM_CACHE_HOME="+home, "HELM_CONFIG_HOME="+home, "HELM_DATA_HOME="+home)
	if c != nil {
		variables = append(variables, "KUBECONFIG="+c.Kubeconfig())
	}
	return func(ctx context.Context, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = variables
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("helm %s: %w: %s", args[0], err, out)
		}
		return string(out), err
	}
}
