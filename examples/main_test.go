// Package examples runs the examples, as processes on a local control plane.
package examples

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

var (
	testEnv  *env.Env
	programs string // the directory of the examples' binaries
)

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	os.Exit(env.Main(m, func(ctx context.Context, e *env.Env) error {
		testEnv, programs = e, filepath.Join(e.Dir(), "programs")
		if err := build(ctx, ".", programs+"/", "./..."); err != nil {
			return err
		}
		if err := build(ctx, "..", filepath.Join(programs, "kubectl-distlock"), "./cmd/kubectl-distlock"); err != nil {
			return err
		}
		if err := addToPath(programs, "container"); err != nil { // where pods find their programs
			return err
		}
		return startController(ctx)
	}, env.Pods))
}

func build(ctx context.Context, dir, to, what string) error {
	if err := os.MkdirAll(programs, 0o755); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-ldflags=-s -w", "-o", to, what)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stderr, os.Stderr
	return cmd.Run()
}

func addToPath(dirs ...string) error {
	path := filepath.SplitList(os.Getenv("PATH"))
	for _, dir := range dirs {
		absolute, err := filepath.Abs(dir)
		if err != nil {
			return err
		}
		path = append(path, absolute)
	}
	return os.Setenv("PATH", strings.Join(path, string(os.PathListSeparator)))
}

func startController(ctx context.Context) error {
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return err
	}
	controller, err := env.BuiltController()
	if err != nil {
		return err
	}
	cmd := exec.Command(controller, "--health-probe-bind-address=0")
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	_, err = process.Start(cmd)
	return err
}

// in returns a command that acts in a namespace, as kubectl does there.
func in(t *testing.T, ns, name string, args ...string) *exec.Cmd {
	t.Helper()
	dir, err := assets.Find(t.Context())
	fixture.Must(t, err)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	fixture.Must(t, testEnv.KubeconfigIn(ns, kubeconfig))
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig, "PATH="+dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.WaitDelay = 30 * time.Second // its children may outlive it
	return cmd
}

// namespace is one with what a file has in it.
func namespace(t *testing.T, file string) string {
	t.Helper()
	ns := testEnv.Namespace(t)
	out, err := testEnv.Kubectl(t.Context(), "apply", "-n", ns, "-f", file)
	if err != nil {
		t.Fatal(err, string(out))
	}
	return ns
}
