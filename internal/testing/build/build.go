// Package build compiles the programs that the tests, the demo and the benchmark run.
package build

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// prebuiltVariable is the environment variable with a directory that has the controller and the plugin. hack/test.sh
// sets it, so that they are linked once for all packages.
const prebuiltVariable = "DISTLOCK_TEST_PROGRAMS"

// Options configures Program.
type Options struct {
	// Flags are the last arguments of go build, and Env is added to its environment.
	Flags, Env []string
}

// Program compiles the main package in a directory to a file, without symbols. The error has the compiler's output.
func Program(ctx context.Context, dir, file string, o Options) error {
	args := append([]string{"build", "-C", dir, "-ldflags=-s -w", "-o", file}, o.Flags...)
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), o.Env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", dir, err, out)
	}
	return nil
}

// Controller builds this tree's controller once per process, and returns its path.
var Controller = once(".", "manager")

// Plugin builds this tree's kubectl plugin once per process, and returns its path.
var Plugin = once("cmd/kubectl-distlock", "kubectl-distlock")

func once(pkg, name string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		if prebuilt := os.Getenv(prebuiltVariable); prebuilt != "" {
			return filepath.Join(prebuilt, name), nil
		}
		root, err := assets.Root()
		if err != nil {
			return "", err
		}
		dir, err := temporary.New("distlock-build-") // removed when the process exits
		if err != nil {
			return "", err
		}
		file := filepath.Join(dir.Path, name)
		return file, Program(context.Background(), filepath.Join(root, pkg), file, Options{})
	})
}
