// Package clients runs the Python, Node and Java clients against the real agent.
package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/go-logr/logr"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// pythonWithLibraries is an interpreter that has Django, FastAPI, psycopg2 and freezegun.
const pythonWithLibraries = "../../../bin/python-libraries/bin/python"

var (
	testEnv *env.Env
	plugin  string
)

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	os.Exit(env.Main(m, func(ctx context.Context, e *env.Env) (err error) {
		testEnv = e
		plugin, err = build.Plugin()
		if err != nil {
			return err
		}
		controller, err := faults.NewReplica(ctx, e.Cluster, faults.ReplicaOptions{Once: true, Flags: []string{"--leader-elect=false"}})
		if err != nil {
			return err
		}
		return controller.Start(ctx) // it ends with this process
	}))
}

func requireProgram(t *testing.T, program string) {
	t.Helper()
	_, err := exec.LookPath(program)
	if err != nil {
		suite.MissingTool(t, program, "run make test-tools")
	}
}

// readFile returns the text of a file, whose path is relative to the repository's root.
func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(env.Root(t), path))
	fixture.Must(t, err)
	return string(text)
}

// javaClasses returns a class path, and a function that compiles the client and sources into it on its first call.
func javaClasses(t *testing.T, sources ...string) (classes string, compile func(*testing.T)) {
	classes = t.TempDir()
	javac := exec.CommandContext(t.Context(), "javac", append([]string{"-d", classes, "../../../clients/java/DistLock.java"}, sources...)...)
	once := sync.OnceValues(javac.CombinedOutput)
	return classes, func(t *testing.T) {
		t.Helper()
		requireProgram(t, "javac")
		out, err := once()
		if err != nil {
			t.Fatalf("javac: %v\n%s", err, out)
		}
	}
}

// run returns the output of a command, which must succeed.
func run(t *testing.T, dir string, environment []string, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Timeout) // a client can deadlock
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), environment...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", command, err, out)
	}
	return string(out)
}

// javaCommand returns the command for a JVM that starts quickly. It has no file of performance data, because JVMs that start
// together can lock each other's, and then print a warning among the output that a test compares.
func javaCommand(program, classPath string, arguments ...string) []string {
	return append([]string{program, "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", classPath}, arguments...)
}
