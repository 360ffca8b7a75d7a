// Package pipelines runs the scripts in pipelines/ as their CI systems would, and the guide to locking an environment.
package pipelines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

const (
	waitTimeout = 2 * time.Minute
	// shortTTL replaces the default time after which a killed runner's hold ends. A job is stopped if an extension is late
	// by just under half of it, so a shorter one does not survive a busy machine.
	shortTTL = "30s"
	// injectionInput is an input that would run commands if it were evaluated as shell text.
	injectionInput = `--help "; $(touch injected) ` + "`touch injected`"
)

var testEnv *env.Env

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error { testEnv = e; return nil }, env.Pods))
}

// runner stands in for a CI system. It has the lock staging, and only the permissions of the documented Role.
type runner struct {
	fixture.Workspace
	namespace, dir, kubeconfig string
	env                        []string
}

func newRunner(t *testing.T) *runner {
	t.Helper()
	testEnv.RunController(t)
	r := &runner{namespace: testEnv.Namespace(t), dir: t.TempDir()}
	r.Workspace = fixture.In(t, testEnv.Client(), r.namespace)
	r.admin(t, env.Commands(t, "docs/scripts/environments.md", "setup")+env.Commands(t, "docs/scripts/pipelines.md", "role"))
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), r.namespace, "pipeline")
	fixture.Must(t, err)
	r.kubeconfig = kubeconfig
	r.env = []string{"KUBECONFIG=" + kubeconfig, "HOME=" + r.dir, "PATH=" + filepath.Dir(env.BuildPlugin(t)) + ":" + os.Getenv("PATH")}
	r.adminUntil(t, "kubectl auth can-i patch lockclaims --as system:serviceaccount:"+r.namespace+":pipeline", "yes")
	return r
}

// admin runs commands as a person with all permissions, in the root of the repository.
func (r *runner) admin(t *testing.T, script string) string {
	t.Helper()
	return testEnv.Shell(t, env.Root(t), r.namespace, "PATH='"+filepath.Dir(env.BuildPlugin(t))+"':$PATH\n"+script)
}

func (r *runner) adminUntil(t *testing.T, script, want string) {
	t.Helper()
	var out string
	if !fixture.Eventually(t, func() bool {
		out = r.admin(t, script+" || true")
		return strings.Contains(out, want)
	}) {
		t.Fatalf("%s never printed %q:\n%s", script, want, out)
	}
}

// start starts a step in its own process group, with variables in addition to the runner's.
func (r *runner) start(t *testing.T, variables []string, command ...string) *process.Process {
	t.Helper()
	log, err := os.CreateTemp(r.dir, "log")
	fixture.Must(t, err)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = r.dir, slices.Concat(r.env, variables), log, log
	p, err := process.Start(cmd)
	fixture.Must(t, errors.Join(err, log.Close()))
	t.Cleanup(func() {
		p.Kill()
		if _, err := os.Stat(filepath.Join(r.dir, "injected")); err == nil {
			t.Error("an input was run as a command")
		}
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%q printed:\n%s", command, text)
		}
	})
	return p
}

func expectExit(t *testing.T, p *process.Process, code int) {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(waitTimeout):
		t.Fatal("the step did not end")
	}
	if p.ExitCode() != code {
		t.Fatalf("the step exited with code %d, want %d", p.ExitCode(), code)
	}
}

func (r *runner) untilLock(t *testing.T, what string, done func(v1alpha1.DistLockStatus) bool) v1alpha1.DistLockStatus {
	t.Helper()
	return r.AwaitLock("staging", what, func(l *v1alpha1.DistLock) bool { return done(l.Status) }).Status
}

func (r *runner) untilFree(t *testing.T) {
	t.Helper()
	r.untilLock(t, "free", func(s v1alpha1.DistLockStatus) bool { return len(s.Holders)+len(s.Queue) == 0 })
}

func (r *runner) untilWaiting(t *testing.T, n int) {
	t.Helper()
	r.untilLock(t, fmt.Sprint("with ", n, " waiting"), func(s v1alpha1.DistLockStatus) bool { return len(s.Queue) == n })
}

// expectHold checks the token that the pipeline got and what waiters see, and returns when the hold ends.
func (r *runner) expectHold(t *testing.T, token, declaredUser, link string) time.Time {
	t.Helper()
	s := r.untilLock(t, "held", func(s v1alpha1.DistLockStatus) bool {
		return len(s.Attributions) == 1 && s.Attributions[0].EndTime != nil
	})
	got := s.Attributions[0].Attribution
	want := v1alpha1.Attribution{User: "system:serviceaccount:" + r.namespace + ":pipeline", DeclaredUser: declaredUser, Reason: injectionInput, Link: link, EndTime: got.EndTime}
	if got != want || token != fmt.Sprint(s.Holders[0].FencingToken) {
		t.Fatalf("the pipeline has the token %q, and the lock %+v", token, s)
	}
	return got.EndTime.Time
}

func (r *runner) untilExtended(t *testing.T, beyond time.Time) {
	t.Helper()
	r.untilLock(t, "extended", func(s v1alpha1.DistLockStatus) bool {
		return len(s.Attributions) == 1 && s.Attributions[0].EndTime.After(beyond.Add(5*time.Second))
	})
}

func (r *runner) read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, file))
	fixture.Must(t, err)
	return string(text)
}

func readManifest(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(env.Root(t), "pipelines", file))
	fixture.Must(t, err)
	return text
}
