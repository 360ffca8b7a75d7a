package pipelines

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// actionStep starts the action's main or post script under a process that stands in for the runner's worker. The worker
// writes the script's exit code to a file and keeps running. SIGUSR2 cancels the step.
func (r *runner) actionStep(t *testing.T, step string, inputs map[string]string) *process.Process {
	t.Helper()
	node, err := exec.LookPath("node")
	if err != nil {
		suite.MissingTool(t, "node", "run `make test-tools`")
	}
	var action struct {
		Inputs map[string]struct{ Default string }
		Runs   map[string]string
	}
	fixture.Must(t, yaml.Unmarshal(readManifest(t, "github/action.yml"), &action))
	variables := []string{
		"GITHUB_ACTIONS=true", "GITHUB_ACTOR=anna", "GITHUB_SERVER_URL=https://github.example.com", "GITHUB_REPOSITORY=acme/shop", "GITHUB_RUN_ID=7",
		"GITHUB_OUTPUT=output", "GITHUB_ENV=env", "GITHUB_STATE=state",
	}
	for name, input := range action.Inputs {
		variables = append(variables, "INPUT_"+strings.ToUpper(name)+"="+cmp.Or(inputs[name], input.Default))
	}
	if step == "post" {
		for name, value := range r.readVariables(t, "state") {
			variables = append(variables, "STATE_"+name+"="+value)
		}
	}
	const worker = `const [, script, result] = process.argv;
		const step = require("child_process").spawn(process.execPath, [script], { stdio: "inherit" });
		process.on("SIGUSR2", () => step.kill("SIGINT"));
		step.on("exit", (code) => require("fs").writeFileSync(result, "exit " + code));
		setInterval(() => {}, 1000);`
	return r.start(t, variables, node, "-e", worker, filepath.Join(env.Root(t), "pipelines", "github", action.Runs[step]), step+".result")
}

func (r *runner) expectStep(t *testing.T, step string, code int) {
	t.Helper()
	var result []byte
	fixture.Until(t, step+" has ended", func() bool {
		result, _ = os.ReadFile(filepath.Join(r.dir, step+".result"))
		return len(result) > 0
	})
	if want := fmt.Sprint("exit ", code); string(result) != want {
		t.Fatalf("%s: %s, want %s", step, result, want)
	}
}

// readVariables parses one of the runner's files.
func (r *runner) readVariables(t *testing.T, file string) map[string]string {
	t.Helper()
	values := map[string]string{}
	for _, m := range regexp.MustCompile(`(\w+)<<.+\n(.*)\n.+\n`).FindAllStringSubmatch(r.read(t, file), -1) {
		values[m[1]] = m[2]
	}
	return values
}

// The token exceeds the integers that JavaScript can represent.
func TestGitHub_HoldsUntilPostStep(t *testing.T) {
	t.Parallel()
	r, inputs := newRunner(t), map[string]string{"lock": "staging", "reason": injectionInput}
	r.admin(t, "kubectl distlock raise staging --to 1766000000000000000")
	r.actionStep(t, "main", inputs)
	r.expectStep(t, "main", 0)
	token := r.readVariables(t, "output")["token"]
	if end := r.expectHold(t, token, "anna", "https://github.example.com/acme/shop/actions/runs/7"); time.Until(end) > 100*time.Second {
		t.Errorf("a killed runner would keep the lock until %v", end)
	}
	if got := r.readVariables(t, "env")[v1alpha1.TokenEnv]; got != token {
		t.Errorf("later steps get the token %q", got)
	}
	r.actionStep(t, "post", inputs)
	r.expectStep(t, "post", 0)
	r.adminUntil(t, "kubectl get lockclaims 2>&1", "No resources found")
}

func TestGitHub_KilledRunner(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	worker := r.actionStep(t, "main", map[string]string{"lock": "staging", "reason": injectionInput, "ttl": shortTTL})
	r.expectStep(t, "main", 0)
	r.untilExtended(t, r.expectHold(t, r.readVariables(t, "output")["token"], "anna", "https://github.example.com/acme/shop/actions/runs/7"))
	worker.Kill() // the background process has its own group, and survives
	r.untilFree(t)
}

func TestGitHub_CanceledWhileWaiting(t *testing.T) {
	t.Parallel()
	r, inputs := newRunner(t), map[string]string{"lock": "staging"}
	r.admin(t, "kubectl distlock acquire staging")
	worker := r.actionStep(t, "main", inputs)
	r.untilWaiting(t, 1)
	fixture.Must(t, syscall.Kill(worker.PID(), syscall.SIGUSR2))
	r.expectStep(t, "main", 130)
	r.actionStep(t, "post", inputs)
	r.expectStep(t, "post", 0)
	r.untilWaiting(t, 0)
	r.admin(t, "kubectl distlock release staging") // it fails unless the person still has the hold
}

func TestGitHub_RevokedHoldFailsJob(t *testing.T) {
	t.Parallel()
	r, inputs := newRunner(t), map[string]string{"lock": "staging"}
	r.actionStep(t, "main", inputs)
	r.expectStep(t, "main", 0)
	r.admin(t, "kubectl distlock revoke staging")
	r.actionStep(t, "post", inputs)
	r.expectStep(t, "post", 79)
	r.untilFree(t)
}
