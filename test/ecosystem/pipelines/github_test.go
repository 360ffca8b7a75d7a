package pipelines

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// act runs a job with the steps on this machine. The action is a copy of the given paths of this repository.
func (p *project) act(steps, paths string, files map[string]string, variables ...string) run {
	p.t.Helper()
	action := p.t.TempDir()
	p.admin("cp -R --parents " + paths + " '" + action + "'")
	files[".github/workflows/deploy.yml"] = "on: push\njobs:\n  deploy:\n    runs-on: host\n    steps:\n" + indent("- uses: actions/checkout@v4\n"+steps)
	dir := p.repository(files)
	variables = append(variables, "ACT_DISABLE_VERSION_CHECK=1", "DOCKER_HOST=unix://"+filepath.Join(dir, "no-docker"))
	act := p.start(dir, variables, filepath.Join(env.Root(p.t), "bin", "act"), "--platform=host=-self-hosted", "--no-cache-server",
		"--container-daemon-socket=-", "--local-repository=distlock-dev/distlock@main="+action)
	return run{
		succeeds: func() bool { return p.succeeds(act) },
		cancel:   func() { fixture.Must(p.t, syscall.Kill(act.PID(), syscall.SIGINT)) },
	}
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(text, "\n", "\n    ")
}

// act kills the children of a canceled step. TestGitHub_CanceledStepKeepsLock in test/e2e/pipelines imitates GitHub's
// runner, which doesn't.
func TestGitHub_Example(t *testing.T) {
	start := func(p *project, result string, short bool) run {
		steps := p.example("github")
		if short {
			steps += "  timeout-minutes: 1\n"
		}
		return p.act(steps, "pipelines", map[string]string{}, "RESULT="+result)
	}
	testScenarios(t, start)
	testRevocation(t, start)
}

// After a revocation, the next ordinary step does no work, and the rollback survives. act ignores the invalid outputs of a
// step that exits with code 0, so the ordinary step has to be killed.
func TestGitHub_StepsAfterRevocation(t *testing.T) {
	t.Parallel()
	const later = `- run: sleep 20; echo 1 >>"$WRITES"
- if: failure()
  run: sleep 1; echo 2 >>"$WRITES"
`
	for name, trap := range map[string]string{"step dies": "", "step exits with code 0": "trap 'exit 0' TERM; "} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			steps := p.example("github", "./deploy.sh", trap+`echo 0 >>"$WRITES"; sleep 600 & wait`)
			job := p.act(steps+later, "pipelines", map[string]string{})
			p.awaitDeployments(1)
			p.admin("'" + env.BuildPlugin(t) + "' revoke staging")
			if job.succeeds() {
				t.Error("the job succeeded")
			}
			if got, want := p.tokens(), []int64{0, 2}; !slices.Equal(got, want) {
				t.Errorf("the steps %v have written, want %v", got, want)
			}
		})
	}
}

// The action is in a nested composite action, and a later step deletes the kubeconfig.
func TestGitHub_CompositeAction(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	composite := func(steps string) string {
		return "name: Deploy\nruns:\n  using: composite\n  steps:\n" + indent(steps)
	}
	files := map[string]string{
		"outer/action.yml": composite("- uses: ./inner\n"),
		"inner/action.yml": composite(p.example("github") + "  shell: sh\n"),
	}
	if !p.act("- uses: ./outer\n- run: rm \"$KUBECONFIG\"\n", "pipelines", files, "RESULT="+p.newResult("0")).succeeds() {
		t.Error("the job failed")
	}
	p.awaitDeployments(1)
	if claims := p.admin("kubectl get lockclaims -o name"); claims != "" {
		t.Errorf("the job left %s", claims)
	}
}

func TestGitHub_BuildsPlugin(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	// The job shares this machine's modules and compiled packages.
	variables := strings.Split(p.admin(`for name in GOCACHE GOMODCACHE GOFLAGS; do echo "$name=$(go env $name)"; done`), "\n")
	variables = append(variables[:3], "PATH="+toolPath(t), "GOOS=plan9", "RESULT="+p.newResult("0"))
	steps := "- run: '! command -v kubectl-distlock'\n" + p.example("github") + "- run: kubectl-distlock --help\n"
	if !p.act(steps, "go.mod go.sum api cmd config internal lock pipelines", map[string]string{}, variables...).succeeds() {
		t.Error("the job failed")
	}
	p.awaitDeployments(1)
}
