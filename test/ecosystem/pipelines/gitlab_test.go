package pipelines

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// gitlab runs a pipeline with the shell executor. gitlab-ci-local has no job timeout, so the test sends SIGTERM to the
// job's processes, as GitLab Runner does.
func (p *project) gitlab(pipeline string, variables ...string) run {
	p.t.Helper()
	root := env.Root(p.t)
	dir := p.repository(map[string]string{
		".gitlab-ci.yml": pipeline,
		"distlock.yml":   readFile(p.t, filepath.Join(root, "pipelines", "gitlab", "distlock.yml")),
	})
	command := []string{filepath.Join(root, "bin", "runners", "node_modules", ".bin", "gitlab-ci-local"), "--shell-isolation", "--no-color"}
	for _, variable := range variables {
		command = append(command, "--variable", variable)
	}
	program := p.start(dir, nil, command...)
	return run{
		succeeds: func() bool { return p.succeeds(program) },
		cancel:   func() { fixture.Must(p.t, program.Signal(syscall.SIGINT)) },
		timeOut:  func() { fixture.Must(p.t, program.Signal(syscall.SIGTERM)) },
	}
}

func TestGitLab_OneJob(t *testing.T) {
	testScenarios(t, func(p *project, result string, _ bool) run {
		bind := strings.ReplaceAll(env.Commands(p.t, guide, "holder"), "shop", p.namespace)
		p.admin("kubectl get rolebinding holder || " + bind)
		return p.gitlab(p.example("gitlab"), "RESULT="+result)
	})
}

// withoutLogin returns a variable that gives each job a kubeconfig of its own, with no current context.
func (p *project) withoutLogin() string {
	p.t.Helper()
	config, err := clientcmd.LoadFromFile(p.kubeconfig)
	fixture.Must(p.t, err)
	config.Contexts["acme/agents:staging"] = config.Contexts[config.CurrentContext]
	// Without a valid context, the plugin fails before it connects anywhere.
	config.CurrentContext = "logged-out"
	dir := p.t.TempDir()
	for _, job := range []string{"distlock-acquire", "deploy", "distlock-release"} {
		fixture.Must(p.t, clientcmd.WriteToFile(*config, filepath.Join(dir, job)))
	}
	return "KUBECONFIG=" + dir + "/$CI_JOB_NAME"
}

// The script waits for a background process too.
func TestGitLab_Template(t *testing.T) {
	start := func(p *project, result string, _ bool) run {
		return p.gitlab(p.example("template", "[./deploy.sh]", "[./deploy.sh, 'true & wait']"), "RESULT="+result, "DISTLOCK_TTL=1m", p.withoutLogin())
	}
	testScenarios(t, start)
	testRevocation(t, start)
}

func TestGitLab_NothingToDeploy(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.admin("kubectl delete distlock staging") // an acquisition would fail
	if !p.gitlab(p.example("template", `"main"`, `"production"`) + "test: {before_script: [], script: ['true']}\n").succeeds() {
		t.Error("the pipeline failed")
	}
}
