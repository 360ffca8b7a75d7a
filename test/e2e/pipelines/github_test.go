package pipelines

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

const (
	githubRun = "https://github.example.com/acme/shop/actions/runs/7"
	// untilFinish is a script that runs until the test creates the file finish.
	untilFinish = "until [ -e finish ]; do sleep 0.1; done"
)

// githubJob starts testdata/worker.js with the action and a script. variables replace the defaults, also those of the inputs.
func (r *runner) githubJob(t *testing.T, script string, variables ...string) *process.Process {
	t.Helper()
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
	return r.start(t, append(defaults, variables...), nodePath(t), worker, filepath.Join(env.Root(t), "pipelines", "github"), script)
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
	r.expectResult(t, step, fmt.Sprint(code))
}

// expectResult waits for the end of a step, and checks its exit code or signal.
func (r *runner) expectResult(t *testing.T, step, code string) {
	t.Helper()
	var result []byte
	fixture.Until(t, step+" has ended", func() bool {
		result, _ = os.ReadFile(filepath.Join(r.dir, step+".result"))
		return len(result) > 0
	})
	if want := "exit " + code; strings.TrimSpace(string(result)) != want {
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
	if end := r.expectHold(t, token, "anna", githubRun); time.Until(end) > 130*time.Second {
		t.Errorf("a killed runner would keep the lock until %v", end)
	}
	claims := &v1alpha1.LockClaimList{}
	fixture.Must(t, testEnv.Client().List(t.Context(), claims, client.InNamespace(r.namespace)))
	if ttl := lockclaim.HoldFor(&claims.Items[0]); ttl < 2*time.Minute {
		t.Errorf("the hold lasts %s, so an outage of a minute could stop the job", ttl)
	}
	if got := r.readVariables(t, "env")[v1alpha1.TokenEnv]; got != token {
		t.Errorf("later steps get the token %q", got)
	}
	r.touch(t, "finish")
	r.expectReleased(t, 0)
}

// The step replaces the kubeconfig at once.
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
	r.admin(t, "kubectl distlock acquire staging --claim person")
	worker := r.githubJob(t, "")
	r.untilWaiting(t, 1)
	fixture.Must(t, syscall.Kill(worker.PID(), syscall.SIGUSR2))
	r.expectStep(t, "main", 130)
	r.expectStep(t, "post", 0)
	r.untilWaiting(t, 0)
	r.admin(t, "kubectl distlock release lockclaim/person") // it fails unless the person still has the hold
}

// The command of a canceled step outlives the post step. Each variant shows only one sign of belonging to the job. The hold
// can't lapse during the test, so it must be released.
func TestGitHub_CanceledStepKeepsLock(t *testing.T) {
	t.Parallel()
	needsProc(t)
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

// The running step ends with everything that it has started. Daemons, other jobs and the steps for a failure survive.
func TestGitHub_EndedHoldStopsStep(t *testing.T) {
	t.Parallel()
	needsProc(t)
	for reason, command := range holdEnds {
		for runner, variable := range map[string]string{"host": "TRACKS=true", "container": "TRACKS=false", "act": "ACT=true"} {
			t.Run(reason+"/"+runner, func(t *testing.T) {
				t.Parallel()
				r := newRunner(t)
				r.githubJob(t, workers(`RUNNER_TRACKING_ID=other DISTLOCK_JOB=other`), variable, "FAILURE_STEP=sleep 1")
				r.awaitWorkers(t)
				r.admin(t, command)
				r.expectResult(t, "script", "SIGTERM")
				r.expectStep(t, "failure", 0)
				r.expectStep(t, "post", 79)
				r.expectWorkersStopped(t)
				r.expectLog(t, reason)
			})
		}
	}
}

// A workflow can set the tracking ID, so that a service outlives the job. The running step is stopped nonetheless. The
// service of an earlier step survives, and so does another job that has the same value.
func TestGitHub_OwnTrackingID(t *testing.T) {
	t.Parallel()
	needsProc(t)
	const work = `sh -c 'echo $$ >"$0.pid"; exec sleep 600' `
	for name, c := range map[string]struct {
		variables []string
		prefix    string // of each step
	}{
		"for the job":   {variables: []string{"TRACKS=false", "RUNNER_TRACKING_ID=0"}},
		"for its steps": {prefix: "exec env RUNNER_TRACKING_ID=0 "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			fixture.Must(t, os.WriteFile(filepath.Join(r.dir, "serve"), []byte(work+"service &"), 0o600))
			fixture.Must(t, os.WriteFile(filepath.Join(r.dir, "deploy"), []byte(work+"foreground; true"), 0o600))
			r.githubJob(t, c.prefix+"sh serve", append(c.variables, "NEXT_STEP="+c.prefix+"sh deploy")...)
			r.awaitWorker(t, "service")
			r.awaitWorker(t, "foreground")
			r.start(t, []string{"RUNNER_TRACKING_ID=0"}, "sh", "-c", "exec "+work+"neighbor")
			r.awaitWorker(t, "neighbor")
			r.admin(t, "kubectl distlock revoke staging")
			r.expectResult(t, "next", "SIGTERM")
			r.expectStep(t, "post", 79)
			for name, want := range map[string]bool{"foreground": false, "service": true, "neighbor": true} {
				if got := r.workerIsRunning(name); got != want {
					t.Errorf("the %s is running: got %t, want %t", name, got, want)
				}
			}
		})
	}
}

// A stopped step fails however it handles SIGTERM. So the next ordinary step does not start, and the step for a failure runs.
func TestGitHub_StoppedStepFails(t *testing.T) {
	t.Parallel()
	needsProc(t)
	const work = `echo exit 0 >start.result; sleep 600 & wait`
	for name, c := range map[string]struct{ script, language, result string }{
		"exits with code 0":      {script: `trap 'sleep 2; exit 0' TERM; ` + work, result: "0"},
		"overwrites its outputs": {script: `trap 'echo a=b >"$GITHUB_OUTPUT"; exit 0' TERM; ` + work, result: "0"},
		"has an incomplete line": {script: `trap 'exit 0' TERM; printf a=b | tee -a "$GITHUB_OUTPUT" "$GITHUB_STATE" "$GITHUB_ENV"; ` + work, result: "0"},
		"has an unclosed value":  {script: `{ echo 'LOG<<end'; ` + work + `; echo end; } >>"$GITHUB_ENV"`, result: "SIGTERM"},
		"is a JavaScript action": {script: `fs.writeFileSync("start.result", "exit 0"); setTimeout(() => {}, 600_000)`, language: "node", result: "SIGTERM"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			r.githubJob(t, c.script, "LANGUAGE="+c.language, "NEXT_STEP=true", "FAILURE_STEP=sleep 1")
			r.expectStep(t, "start", 0)
			r.admin(t, "kubectl distlock revoke staging")
			r.expectResult(t, "script", c.result)
			r.expectReleased(t, 79)
			if r.hasFile("next.result") {
				t.Fatal("the next ordinary step was started")
			}
			r.expectStep(t, "failure", 0)
		})
	}
}

// In act, a stopped step can succeed. The ordinary step after it is then killed, and the step for a failure survives.
func TestGitHub_StoppedStepSucceeds(t *testing.T) {
	t.Parallel()
	needsProc(t)
	r := newRunner(t)
	r.githubJob(t, `trap 'exit 0' TERM; echo exit 0 >start.result; sleep 600 & wait`, "ACT=true", "NEXT_STEP=sleep 20", "FAILURE_STEP=sleep 1")
	r.expectStep(t, "start", 0)
	r.admin(t, "kubectl distlock revoke staging")
	r.expectStep(t, "script", 0)
	r.expectResult(t, "next", "SIGKILL")
	r.expectStep(t, "failure", 0)
	r.expectReleased(t, 79)
}

// If the hold ends while no step is in the foreground, the job has yet to fail. Its next ordinary step is killed, and the
// step for a failure survives.
func TestGitHub_StepStartsAfterLoss(t *testing.T) {
	t.Parallel()
	needsProc(t)
	for name, background := range map[string]string{"between two steps": "", "during a background step": "echo exit 0 >start.result; sleep 600"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			r.githubJob(t, "sleep 20", "GAP=true", "BACKGROUND_STEP="+background, "FAILURE_STEP=sleep 1", "INPUT_TTL="+shortTTL)
			r.expectStep(t, "main", 0)
			if background != "" {
				r.expectStep(t, "start", 0)
			}
			r.admin(t, "kubectl distlock revoke staging")
			r.untilFree(t) // a stopped job no longer extends its hold
			r.touch(t, "proceed")
			r.expectResult(t, "script", "SIGKILL")
			r.expectStep(t, "failure", 0)
			r.expectStep(t, "post", 79)
		})
	}
}

// A tool stops its own worker, and the step lasts until then, although its shells die at SIGTERM.
func TestGitHub_ToolStopsGracefully(t *testing.T) {
	t.Parallel()
	needsProc(t)
	r := newRunner(t)
	r.addTool(t)
	r.githubJob(t, "sh deploy.sh; true", "FAILURE_STEP=test -e saved")
	r.expectStep(t, "start", 0)
	r.admin(t, "kubectl distlock revoke staging")
	r.expectResult(t, "script", "SIGTERM")
	r.expectStep(t, "failure", 0)
	r.expectReleased(t, 79)
}

// A JavaScript action dies at once, and leaves its tool behind. The job does not end, and so kill the tool, before it has saved.
func TestGitHub_ToolOutlivesAction(t *testing.T) {
	t.Parallel()
	needsProc(t)
	r := newRunner(t)
	r.addTool(t)
	r.githubJob(t, `child_process.spawn(process.execPath, ["tool.js"])`, "LANGUAGE=node", "LAST_STEP=test -e saved")
	r.expectStep(t, "start", 0)
	r.admin(t, "kubectl distlock revoke staging")
	r.expectStep(t, "last", 0)
	r.expectReleased(t, 79)
}

// A step that ignores SIGTERM has ended when the next holder starts.
func TestGitHub_OutageStopsStep(t *testing.T) {
	t.Parallel()
	needsProc(t)
	r := newRunner(t)
	link, kubeconfig := r.link(t)
	r.githubJob(t, `trap '' TERM; echo $$ >step.pid; exec sleep 600`, kubeconfig, "INPUT_TTL="+shortTTL)
	r.awaitWorker(t, "step")
	outage, restore := context.WithCancel(t.Context())
	defer restore()
	link.Inject(outage, faults.LinkFault{LosesRequests: true})
	r.untilFree(t)
	if r.workerIsRunning("step") {
		t.Error("the step was still running when the lock was free")
	}
	r.expectResult(t, "script", "SIGKILL")
	restore()
	r.expectStep(t, "post", 79)
	r.expectLog(t, "could not be extended")
}

// With the default ttl, an outage that ends 30 seconds before the hold does no harm.
func TestGitHub_ShortOutageStopsNothing_Weekly(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]faults.LinkFault{"silent": {LosesRequests: true}, "resets": {Resets: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			link, kubeconfig := r.link(t)
			r.githubJob(t, untilFinish, kubeconfig)
			r.expectStep(t, "main", 0)
			end := r.expectHold(t, r.readVariables(t, "output")["token"], "anna", githubRun)
			outage, restore := context.WithDeadline(t.Context(), end.Add(-30*time.Second))
			defer restore()
			link.Inject(outage, fault)
			<-outage.Done()
			r.untilExtended(t, end.Add(30*time.Second))
			r.touch(t, "finish")
			r.expectStep(t, "script", 0)
			r.expectReleased(t, 0)
		})
	}
}

// The release in the post step is no loss, so it does not stop the post steps of earlier actions.
func TestGitHub_ReleaseStopsNothing(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.githubJob(t, "sleep 2 &", "LAST_STEP=sleep 4")
	r.expectStep(t, "post", 0)
	r.expectStep(t, "last", 0)
}

// If the plugin can't protect the job, as when it is older than the action, no step runs and the lock is released.
func TestGitHub_ExtenderFails(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.githubJob(t, "touch ran", r.withoutExtender(t))
	r.expectStep(t, "main", 1)
	r.expectReleased(t, 0)
	r.expectLog(t, "unknown flag")
	if r.hasFile("ran") {
		t.Error("a step ran without protection")
	}
}
