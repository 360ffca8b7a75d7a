// Package suite decides which tests run, and prepares test binaries that need a control plane.
//
// A test whose name ends in _Slow waits on real time, depends on machine speed or needs an
// extra tool. It runs in `make test-all`, or when -run selects it.
package suite

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// Prepare is for TestMain. It sets the default test flags, and installs a prebuilt control
// plane if there is none. If that fails, it prints the reason and exits the process.
//
// It never compiles Kubernetes, which can exceed the timeout of go test. Outside CI, the
// package's tests are skipped instead.
func Prepare(m *testing.M) {
	dir, err := assets.Ensure(context.Background(), assets.Options{From: []assets.Source{assets.FromDownload, assets.FromConda}})
	flag.Parse()
	if errors.Is(err, assets.ErrNone) && !inCI() {
		fmt.Printf("SKIP: run `make assets` to build the control plane that these tests need: %v\n", err)
		if err = flag.Set("test.run", "^$"); err == nil {
			os.Exit(m.Run()) // go test reports "no tests to run"
		}
	}
	if err == nil {
		// No test may reach a cluster that it did not start.
		err = errors.Join(setDefaults(flag.CommandLine), os.Setenv("KUBEBUILDER_ASSETS", dir), os.Unsetenv("KUBECONFIG"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "preparing the tests:", err)
		os.Exit(1)
	}
}

// setDefaults excludes slow tests, and raises the parallelism because integration tests
// mostly wait. Flags on the command line take precedence.
func setDefaults(flags *flag.FlagSet) (err error) {
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if !given["test.parallel"] {
		err = flags.Set("test.parallel", "8")
	}
	if !given["test.run"] && !given["test.skip"] {
		err = errors.Join(err, flags.Set("test.skip", "_Slow$"))
	}
	return err
}

// MissingTool fails the test if the environment variable CI is true, and otherwise skips it.
func MissingTool(tb testing.TB, tool, remedy string) {
	tb.Helper()
	end := tb.Skipf
	if inCI() {
		end = tb.Fatalf
	}
	end("this test needs %s: %s", tool, remedy)
}

func inCI() bool { return os.Getenv("CI") == "true" }
