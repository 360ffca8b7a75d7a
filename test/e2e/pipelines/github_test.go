package pipelines

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const (
	githubRun = "https://github.example.com/acme/shop/actions/runs/7"
	// untilFinish is a script that runs until the test creates the file finish.
	untilFinish = "until [ -e finish ]; do sleep 0.1; done"
)

// githubJob starts testdata/worker.js with the action and a script. variables replace the defaults, also those of the inputs.
func (r *runner) githubJob(t *testing.T, script string, variables ...string) *process.Process {
	t.Helper()
	node, err := exec.LookPath("node")
	if err != nil {
		suite.MissingTool(t, "node", "run `make test-tools`")
	}
	var action struct {
		Inputs map[string]struct{ Default string }
	}
	fixture.Must(t, yaml.Unmarshal(readManifest(t, "github/action.yml"), &action))
	var defaults []string
	for name, input := range action.Inputs {
		defaults = append(defaults, "INPUT_"+strings.ToUpper(name)+"="+input.Default)
	}
	defaults = append(defaults, "INPUT_LOCK=staging", "INPUT_REASON="+injectionInput,
		"GITHUB_ACTIONS=true", "GITHUB_ACTOR=anna", "GITHUB_SERVER_URL=https://github.example.com", "GITHUB_REPOSITORY=acme/shop", "GITHUB_RUN_ID=7")
	worker, err := filepath.Abs("testdata/worker.js")
	fixture.Must(t, err)
	return r.start(t, append(defaults, variables...), node, worker, filepath.Join(env.Root(t), "pipelines", "github"), script)
}

func (r *runner) touch(t *testing.T, file string) {
	t.Helper()
	fixture.Must(t, os.WriteFile(filepath.Join(r.dir, file), nil, 0o600))
}

// expectReleased checks the exit code of the post step, and that the job ends without leaving a claim.
func (r *runner) expectReleased(t *testing.T, code int) {
	t.Helper()
	r.expectStep(t, "post", code)
	if runtime.GOOS != "linux" { // the lock is released after the job
		r.touch(t, "cleanup")
		r.untilFree(t)
	}
	if claims := r.admin(t, "kubectl get lockclaims -o name"); claims != "" {
		t.Fatalf("the post step left %s", claims)
	}
}

func (r *runner) expectStep(t *testing.T, step string, code int) {
	t.Helper()
	var result []byte
	fixture.Until(t, step+" has ended", func() bool {
		result, _ = os.ReadFile(filepath.Join(r.dir, step+".result"))
		return len(result) > 0
	})
	if want := fmt.Sprint("exit ", code); strings.TrimSpace(string(result)) != want {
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
	r := newRunner(t)
	r.admin(t, "kubectl distlock raise staging --to 1766000000000000000")
	r.githubJob(t, untilFinish)
	r.expectStep(t, "main", 0)
	token := r.readVariables(t, "output")["token"]
	if end := r.expectHold(t, token, "anna", githubRun); time.Until(end) > 100*time.Second {
		t.Errorf("a killed runner would keep the lock until %v", end)
	}
	if got := r.readVariables(t, "env")[v1alpha1.TokenEnv]; got != token {
		t.Errorf("later steps get the token %q", got)
	}
	r.touch(t, "finish")
	r.expectReleased(t, 0)
}

// The step replaces the kubeconfig at once, possibly before the extender has read it.
func TestGitHub_KilledRunner(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	worker := r.githubJob(t, `echo broken >"$KUBECONFIG"; `+untilFinish, "INPUT_TTL="+shortTTL)
	r.expectStep(t, "main", 0)
	r.untilExtended(t, r.expectHold(t, r.readVariables(t, "output")["token"], "anna", githubRun))
	worker.Kill() // the background processes have their own group, and survive
	r.untilFree(t)
}

func TestGitHub_CanceledWhileWaiting(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.admin(t, "kubectl distlock acquire staging")
	worker := r.githubJob(t, "")
	r.untilWaiting(t, 1)
	fixture.Must(t, syscall.Kill(worker.PID(), syscall.SIGUSR2))
	r.expectStep(t, "main", 130)
	r.expectStep(t, "post", 0)
	r.untilWaiting(t, 0)
	r.admin(t, "kubectl distlock release staging") // it fails unless the person still has the hold
}

// The command of a canceled step outlives the post step. Each variant shows only one sign of belonging to the job. The hold
// can't lapse during the test, so it must be released.
func TestGitHub_CanceledStepKeepsLock(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has setsid and /proc")
	}
	for sign, command := range map[string]string{
		"group":       `cd /; env -u RUNNER_TEMP`,
		"environment": `cd /; setsid -w`,
		"directory":   `env -u RUNNER_TEMP setsid -w`,
	} {
		t.Run(sign, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			worker := r.githubJob(t, `dir=$PWD; `+command+` sh -c 'echo exit 0 >"$0/start.result"; exec sleep 600' "$dir"; true`, "INPUT_TTL=1h")
			r.expectStep(t, "start", 0)
			fixture.Must(t, syscall.Kill(worker.PID(), syscall.SIGUSR2))
			r.expectStep(t, "post", 0)
			r.admin(t, `kubectl distlock acquire staging --no-wait && exit 1 || [ $? = 75 ]`)
			r.touch(t, "cleanup")
			r.untilFree(t)
		})
	}
}

func TestGitHub_LaterSteps(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"overwrite the kubeconfig": `echo broken >"$KUBECONFIG"`,
		"delete its directory":     `rm -r kube`,
		"log in again":             `printf 'SESSION<<end\n\nend\nKUBECONFIG<<end\nother\nend\n' >>"$GITHUB_ENV"`,
		"renew an expired login":   `sed -i.old 's/-e expired/-e never/' "$KUBECONFIG"; rm "$KUBECONFIG.old"; touch expired`,
		"start a lasting service":  `RUNNER_TRACKING_ID= sleep 600 &`,
		"kill the keeper":          `kill -KILL "$(sed -n 's/^{"pid":\([0-9]*\).*/\1/p' state)"`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			r.githubJob(t, script, r.useCredentialHelper(t)...)
			r.expectStep(t, "script", 0)
			r.expectReleased(t, 0)
			copies, err := filepath.Glob(filepath.Join(r.dir, "kube", "config.*"))
			if err != nil || len(copies) > 0 {
				t.Errorf("the action left the credentials in %v (error %v)", copies, err)
			}
		})
	}
}

// useCredentialHelper returns variables for the kubeconfig kube/config, whose helper reads the token from $SESSION, and
// fails if the file expired exists.
func (r *runner) useCredentialHelper(t *testing.T) []string {
	t.Helper()
	const helper = `[ ! -e expired ] &&
printf '{"apiVersion":"client.authentication.k8s.io/v1beta1","kind":"ExecCredential","status":{"token":"%s"}}' "${SESSION:?}"`
	config, err := clientcmd.LoadFromFile(r.kubeconfig)
	fixture.Must(t, err)
	user := config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo]
	session := user.Token
	*user = clientcmdapi.AuthInfo{Exec: &clientcmdapi.ExecConfig{APIVersion: "client.authentication.k8s.io/v1beta1", Command: "sh", Args: []string{"-c", helper}}}
	path := filepath.Join(r.dir, "kube", "config")
	fixture.Must(t, clientcmd.WriteToFile(*config, path))
	return []string{"KUBECONFIG=" + path, "SESSION=" + session}
}

func TestGitHub_LongReason(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.githubJob(t, "", "INPUT_REASON="+strings.Repeat("Merge 🔒\x1b[2J\n::error::\xff", 1000))
	r.expectStep(t, "main", 0)
	r.expectReleased(t, 0)
}

func TestGitHub_RevokedHoldFailsJob(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.githubJob(t, untilFinish)
	r.expectStep(t, "main", 0)
	r.admin(t, "kubectl distlock revoke staging")
	r.touch(t, "finish")
	r.expectReleased(t, 79)
}
