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

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

var (
	testEnv  *env.Env
	programs string // the directory of the examples' binaries
)

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	suite.RunIfNoControlPlane(m)
	os.Exit(env.Main(m, func(ctx context.Context, e *env.Env) error {
		testEnv, programs = e, filepath.Join(e.Dir(), "programs")
		if err := build.Program(ctx, ".", programs+"/", build.Options{Flags: []string{"./..."}}); err != nil {
			return err
		}
		plugin, err := build.Plugin()
		if err != nil {
			return err
		}
		if err := os.Symlink(plugin, filepath.Join(programs, "kubectl-distlock")); err != nil {
			return err
		}
		if err := addToPath(programs, "container"); err != nil { // where pods find their programs
			return err
		}
		return startController(ctx)
	}, env.Pods))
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
	r, err := faults.NewReplica(ctx, testEnv.Cluster, faults.ReplicaOptions{Once: true, Flags: []string{"--leader-elect=false"}})
	if err != nil {
		return err
	}
	return r.Start(ctx) // it ends with this process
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
