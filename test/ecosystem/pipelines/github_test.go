package pipelines

import (
	"path/filepath"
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
