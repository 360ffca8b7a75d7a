// Package pipelines runs the examples of docs/scripts/pipelines.md on act, gitlab-ci-local and Tekton's controller.
// `make test-ecosystem` installs them. They connect to other hosts or listen on all addresses, so these tests run only
// under hack/loopback.sh.
package pipelines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

const guide = "docs/scripts/pipelines.md"

var testEnv *env.Env

func TestMain(m *testing.M) {
	if os.Getenv("DISTLOCK_TEST_LOOPBACK") != "true" {
		fmt.Println("SKIP: these tests need a network namespace with only loopback: run `make test-ecosystem`")
		return
	}
	// act ends a canceled step's children with SIGHUP. Under nohup, they would ignore it, unless this process handles it.
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	fixture.Timeout = 4 * time.Minute
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error {
		testEnv = e
		return nil
	}, env.Pods))
}

// project is a namespace with the lock staging and the guide's service account. Its deployments append their fencing
// tokens to one file.
type project struct {
	fixture.Workspace
	t                             *testing.T
	namespace, kubeconfig, writes string
}

func newProject(t *testing.T) *project {
	t.Helper()
	testEnv.RunController(t)
	p := &project{t: t, namespace: testEnv.Namespace(t), writes: filepath.Join(t.TempDir(), "writes")}
	p.Workspace = fixture.In(t, testEnv.Client(), p.namespace)
	p.CreateLock("staging")
	p.admin(env.Commands(t, guide, "role"))
	var err error
	p.kubeconfig, err = testEnv.ServiceAccountKubeconfig(t.Context(), p.namespace, "pipeline")
	fixture.Must(t, err)
	return p
}

// admin runs commands with all permissions, in the root of the repository.
func (p *project) admin(script string) string {
	p.t.Helper()
	return testEnv.Shell(p.t, env.Root(p.t), p.namespace, script)
}

// example returns a YAML block of the guide for the project's namespace. edits are pairs of old and new text.
func (p *project) example(name string, edits ...string) string {
	p.t.Helper()
	page := env.ExpandedPage(p.t, guide)
	found := regexp.MustCompile("(?s)<!-- " + name + ": run by [a-z/]+ -->\n```yaml\n(.*?)```").FindStringSubmatch(page)
	if found == nil {
		p.t.Fatalf("%s has no example %q", guide, name)
	}
	text := strings.ReplaceAll(found[1], "shop", p.namespace)
	for edit := range slices.Chunk(edits, 2) {
		if !strings.Contains(text, edit[0]) {
			p.t.Fatalf("the example %q does not contain %q", name, edit[0])
		}
		text = strings.ReplaceAll(text, edit[0], edit[1])
	}
	return text
}

// start starts a program in dir, with the pipeline's credentials.
func (p *project) start(dir string, variables []string, command ...string) *process.Process {
	p.t.Helper()
	return startProgram(p.t, dir, append([]string{"KUBECONFIG=" + p.kubeconfig, "WRITES=" + p.writes}, variables...), command...)
}

// startProgram starts a program with an empty home directory. Its output is logged if the test fails.
func startProgram(t *testing.T, dir string, variables []string, command ...string) *process.Process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	fixture.Must(t, err)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append([]string{"HOME=" + t.TempDir(), "PATH=" + pathWithPlugin(t)}, variables...)
	cmd.Stdout, cmd.Stderr = log, log
	program, err := process.Start(cmd)
	fixture.Must(t, errors.Join(err, log.Close()))
	t.Cleanup(func() {
		program.Kill()
		if t.Failed() {
			t.Logf("%q printed:\n%s", command, readFile(t, log.Name()))
		}
	})
	return program
}

// toolPath is a PATH with kubectl and the programs of hack/runners.sh.
func toolPath(t *testing.T) string {
	t.Helper()
	runners := filepath.Join(env.Root(t), "bin", "runners")
	return strings.Join([]string{filepath.Join(runners, "bin"), os.Getenv("KUBEBUILDER_ASSETS"), os.Getenv("PATH")}, ":")
}

func pathWithPlugin(t *testing.T) string {
	t.Helper()
	return filepath.Dir(env.BuildPlugin(t)) + ":" + toolPath(t)
}

// tokens returns the fencing tokens in the order of their writes, without repetitions.
func (p *project) tokens() []int64 {
	text, _ := os.ReadFile(p.writes) // there is none before the first write
	var tokens []int64
	for word := range strings.FieldsSeq(string(text)) {
		token, err := strconv.ParseInt(word, 10, 64)
		fixture.Must(p.t, err)
		tokens = append(tokens, token)
	}
	return slices.Compact(tokens)
}

func (p *project) awaitDeployments(n int) {
	p.t.Helper()
	fixture.Until(p.t, fmt.Sprint(n, " deployments have started"), func() bool { return len(p.tokens()) >= n })
}

func (p *project) awaitLock(holders, waiters int) {
	p.t.Helper()
	p.AwaitLock("staging", fmt.Sprintf("had %d holders and %d waiters", holders, waiters), func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == holders && len(l.Status.Queue) == waiters
	})
}

// queueNextHolder returns a process that is waiting for the lock. It writes once, and then holds the lock for long enough
// that an overlapping deployment would write again.
func (p *project) queueNextHolder() *process.Process {
	p.t.Helper()
	const script = `eval "$(kubectl-distlock acquire staging -n "$0")"; echo "$DISTLOCK_FENCING_TOKEN" >>"$WRITES"; sleep 2; kubectl-distlock release "$DISTLOCK_CLAIM"`
	next := p.start(p.t.TempDir(), nil, "sh", "-ec", script, p.namespace)
	p.awaitLock(1, 1)
	return next
}

func (p *project) succeeds(program *process.Process) bool {
	p.t.Helper()
	fixture.Until(p.t, "the program has ended", program.Exited)
	return program.ExitCode() == 0
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	fixture.Must(t, err)
	return string(text)
}

// writeFiles writes executable files below dir.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		fixture.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		fixture.Must(t, os.WriteFile(path, []byte(content), 0o700))
	}
}

// repository returns a git repository with the files and deploy.sh on the branch main.
func (p *project) repository(files map[string]string) string {
	p.t.Helper()
	dir := p.t.TempDir()
	files["deploy.sh"] = readFile(p.t, "testdata/deploy.sh")
	writeFiles(p.t, dir, files)
	testEnv.Shell(p.t, dir, p.namespace, `git init -qb main; git add .; git -c user.name=Anna -c user.email=anna@example.com -c commit.gpgsign=false commit -qm Deploy`)
	return dir
}
