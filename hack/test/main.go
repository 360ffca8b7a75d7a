// Command test runs all tests of all modules. It runs several packages at a time, because
// most of them wait most of the time. The arguments after its flags are the folders of
// packages; by default, it runs all.
//
// It compiles everything first. On a busy machine, tests would renew their leases too late.
// If it is interrupted, it leaves nothing behind.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/caretaker"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

var (
	only    = flag.String("run", "", "a pattern, as for go test: only the tests that match")
	race    = flag.Bool("race", false, "look for data races too, which takes a C compiler")
	slowest = flag.Int("slowest", 0, "how many of a package's tests to name with the time they took, the slowest first")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	begun := time.Now()
	passed, err := run(ctx, flag.Args())
	took := time.Since(begun).Round(time.Second)
	if err != nil {
		fmt.Printf("test: FAIL after %s: %v\n", took, err)
		os.Exit(1) //nolint:gocritic // exitAfterDefer: the process ends here, and its signal handler with it
	}
	fmt.Printf("test: PASS: %d packages in %s\n", passed, took)
}

func run(ctx context.Context, wanted []string) (passed int, err error) {
	if err := errors.Join(process.EndWithParent(), caretaker.Watch()); err != nil {
		return 0, err
	}
	folder, err := temporary.New("distlock-tests-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, folder.Remove()) }()
	if err := prepare(ctx, folder.Path); err != nil {
		return 0, err
	}
	begun := time.Now()
	controller, err := faults.BuildController(ctx, folder.Path, "-ldflags=-s -w")
	if err != nil {
		return 0, err
	}
	packages, err := list(ctx, wanted, filepath.Join(folder.Path, "binaries"))
	if err != nil {
		return 0, err
	}
	if err := compile(ctx, packages); err != nil {
		return 0, err
	}
	say("compiled in %s", time.Since(begun).Round(time.Second))
	if err := os.Setenv(env.ControllerProgram, controller); err != nil {
		return 0, err
	}
	return runAll(ctx, packages)
}

// prepare sets the environment for everything that follows.
func prepare(ctx context.Context, folder string) error {
	programs, err := assets.Ensure(ctx, assets.Options{Log: os.Stderr})
	if err != nil {
		return err
	}
	say("the control plane is in %s", programs)
	root, err := assets.Root()
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(root, "bin", "promtool")); err != nil {
		say("no bin/promtool (make promtool): the alerts are not tested unless one is installed")
	}
	return errors.Join(
		os.Setenv("TMPDIR", folder),
		os.Setenv("GOGC", "300"), // for all processes, because there is more memory than processor time
		os.Setenv("KUBEBUILDER_ASSETS", programs),
		os.Unsetenv("KUBECONFIG"), // no test may reach a cluster that is not its own
	)
}

func say(format string, args ...any) { fmt.Fprintf(os.Stderr, "test: "+format+"\n", args...) }
