// Package suite decides which tests run, and prepares test binaries that need a control plane.
//
// A test whose name ends in _Slow waits on real time, depends on machine speed or needs an
// extra tool. It runs in `make test-slow`. A test whose name ends in _Weekly is a longer variant
// of another, and runs in `make test-weekly`. Both also run when -run selects them.
package suite

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

const installControlPlane = "run `make assets` to build the control plane"

// prepare returns an error that wraps assets.ErrNone if there is no control plane.
var prepare = sync.OnceValue(func() error {
	dir, err := assets.Ensure(context.Background(), assets.Options{From: []assets.Source{assets.FromDownload, assets.FromConda}})
	flag.Parse()
	IgnoreSurroundings()
	// No test may reach a cluster that it did not start.
	return errors.Join(err, setDefaults(flag.CommandLine), os.Setenv("KUBEBUILDER_ASSETS", dir), os.Unsetenv("KUBECONFIG"))
})

// IgnoreSurroundings makes tests behave alike on every machine. It turns off the developer's kuberc file, and unsets the
// variables by which the plugin recognizes a pipeline and its job. Prepare calls it.
func IgnoreSurroundings() {
	_ = os.Setenv("KUBERC", "off") // it fails only for an invalid name
	for _, name := range []string{"GITHUB_ACTIONS", "GITHUB_JOB", "GITLAB_CI", "CI_JOB_NAME", "BUILD_TAG", "STAGE_NAME", "TEKTON_PIPELINE_RUN"} {
		_ = os.Unsetenv(name)
	}
}

// skipped counts the tests that NeedControlPlane skips. It is nil if there is a control plane.
var skipped *atomic.Int32

// Prepare is for TestMain. It sets the default test flags, and installs a prebuilt control plane if there is none. It
// never compiles Kubernetes, which can exceed the timeout of go test. On failure, it exits the process with code 1.
func Prepare() {
	if err := prepare(); err != nil {
		fmt.Printf("FAIL: no test ran: %s: %v\n", installControlPlane, err)
		os.Exit(1)
	}
}

// RunIfNoControlPlane precedes Prepare in a package that also has tests that need no control plane. If there is none, it
// runs those and exits the process. The package fails if any other test was selected, because go test hides a skip.
func RunIfNoControlPlane(m *testing.M) {
	err := prepare()
	if !errors.Is(err, assets.ErrNone) {
		return
	}
	skipped = new(atomic.Int32)
	code := m.Run()
	if n := skipped.Load(); n > 0 {
		fmt.Printf("FAIL: %d tests did not run: %s: %v\n", n, installControlPlane, err)
		code = 1
	}
	os.Exit(code)
}

// NeedControlPlane skips a test under RunIfNoControlPlane. Call it before using what TestMain sets up.
func NeedControlPlane(tb testing.TB) {
	tb.Helper()
	if skipped != nil {
		skipped.Add(1)
		tb.Skip(installControlPlane)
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
		fmt.Println("SKIP: the tests whose names end in _Slow or _Weekly: select them with -run, or run `make test-slow` or `make test-weekly`")
		err = errors.Join(err, flags.Set("test.skip", "_(Slow|Weekly)$"))
	}
	return err
}

// MissingTool fails the test if the environment variable CI is true, and otherwise skips it.
func MissingTool(tb testing.TB, tool, remedy string) {
	tb.Helper()
	end := tb.Skipf
	if os.Getenv("CI") == "true" {
		end = tb.Fatalf
	}
	end("this test needs %s: %s", tool, remedy)
}
