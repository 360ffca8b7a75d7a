package pipelines

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// gitlabJob starts a job of the template in one shell, followed by more commands. It gets the variables of the dotenv report.
func (r *runner) gitlabJob(t *testing.T, name, ttl string, more ...string) *process.Process {
	t.Helper()
	script, variables := r.gitlabScript(t, name, ttl, more...)
	return r.start(t, variables, "sh", "-ec", script)
}

// gitlabScript returns the script and the variables of gitlabJob.
func (r *runner) gitlabScript(t *testing.T, name, ttl string, more ...string) (script string, variables []string) {
	t.Helper()
	var jobs map[string]struct {
		BeforeScript []string `json:"before_script"`
		Script       []string `json:"script"`
	}
	fixture.Must(t, yaml.Unmarshal(readManifest(t, "gitlab/distlock.yml"), &jobs))
	report, _ := os.ReadFile(filepath.Join(r.dir, "distlock.env"))
	variables = append(strings.Fields(string(report)), "DISTLOCK_LOCK=staging", "DISTLOCK_REASON="+injectionInput, "DISTLOCK_TTL="+ttl,
		"GITLAB_CI=true", "GITLAB_USER_LOGIN=anna", "CI_PIPELINE_URL="+gitlabPipeline)
	return strings.Join(slices.Concat(jobs[name].BeforeScript, jobs[name].Script, more), "\n"), variables
}

const (
	gitlabPipeline = "https://gitlab.example.com/acme/shop/-/pipelines/7"
	saveToken      = `printf %s "$DISTLOCK_FENCING_TOKEN" >token`
)

func TestGitLab_HoldsOverSeveralJobs(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	expectExit(t, r.gitlabJob(t, "distlock-acquire", ""), 0)
	for range 2 {
		expectExit(t, r.gitlabJob(t, ".distlock", "", saveToken), 0)
		r.expectHold(t, r.read(t, "token"), "anna", gitlabPipeline)
	}
	expectExit(t, r.gitlabJob(t, "distlock-release", ""), 0)
	r.untilFree(t)
	expectExit(t, r.gitlabJob(t, ".distlock", "", "true"), 79) // a retry must not run without the lock
}

func TestGitLab_ScriptWaitsForItsChildren(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	expectExit(t, r.gitlabJob(t, "distlock-acquire", ""), 0)
	expectExit(t, r.gitlabJob(t, ".distlock", "", "true & true & wait"), 0)
}

// Only the job's shell is signaled, so its background process must notice.
func TestGitLab_JobCanceledOrKilled(t *testing.T) {
	t.Parallel()
	for name, signal := range map[string]syscall.Signal{"canceled": syscall.SIGTERM, "killed": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			expectExit(t, r.gitlabJob(t, "distlock-acquire", shortTTL), 0)
			expectExit(t, r.gitlabJob(t, ".distlock", shortTTL, saveToken), 0)
			job := r.gitlabJob(t, ".distlock", shortTTL, "exec sleep 3600")
			r.untilExtended(t, r.expectHold(t, r.read(t, "token"), "anna", gitlabPipeline))
			fixture.Must(t, syscall.Kill(job.PID(), signal))
			r.untilFree(t)
			expectExit(t, r.gitlabJob(t, "distlock-release", shortTTL), 79)
		})
	}
}

// The job ends with everything that it has started. Daemons and other jobs survive.
func TestGitLab_EndedHoldStopsJob(t *testing.T) {
	t.Parallel()
	needsProc(t)
	for reason, command := range holdEnds {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			r := newRunner(t)
			expectExit(t, r.gitlabJob(t, "distlock-acquire", ""), 0)
			job := r.gitlabJob(t, ".distlock", "", workers("DISTLOCK_JOB=other"))
			r.awaitWorkers(t)
			r.admin(t, command)
			expectExit(t, job, 143)
			r.expectWorkersStopped(t)
			r.expectLog(t, reason)
			expectExit(t, r.gitlabJob(t, "distlock-release", ""), 79)
		})
	}
}

// The scripts in which GitLab's runner evaluates a job's commands. Both exit at SIGTERM.
const (
	inSubshell = `trap 'exit 1' TERM; (trap 'exit 1' TERM; eval "$0") </dev/null; exit 0`
	inTopShell = `trap 'exit 1' TERM; eval "$0"` // with FF_SCRIPT_TO_STEP_MIGRATION
)

// executors has the commands that start a job's shell as the runner's executors do.
var executors = map[string][]string{
	"shell":  {"env"},
	"su":     {"su", "--preserve-environment", "--shell=/bin/sh", `--command=exec "$@"`, "--", "root", "su"}, // as in the runner's package
	"docker": {"unshare", "--map-root-user", "--pid", "--kill-child", "--mount-proc", "setsid"},
}

// revokeDeployment runs a job whose commands start deploy.sh, and revokes its hold. It returns as soon as the job has failed.
func revokeDeployment(t *testing.T, launcher []string, shell string, commands ...string) *runner {
	t.Helper()
	if out, err := exec.Command(launcher[0], slices.Concat(launcher[1:], []string{"true"})...).CombinedOutput(); err != nil {
		t.Skipf("this machine does not allow %s: %v: %s", launcher[0], err, out)
	}
	r := newRunner(t)
	r.addTool(t)
	expectExit(t, r.gitlabJob(t, "distlock-acquire", ""), 0)
	script, variables := r.gitlabScript(t, ".distlock", "", commands...)
	job := r.start(t, variables, slices.Concat(launcher, []string{"sh", "-ec", shell, script})...)
	r.expectStep(t, "start", 0)
	r.admin(t, "kubectl distlock revoke staging")
	expectExit(t, job, 1)
	return r
}

// The job also outlasts its tool if the top shell is waiting for the user's own script, and not for a subshell.
func TestGitLab_ToolStopsWithoutSubshell(t *testing.T) {
	t.Parallel()
	needsProc(t)
	for name, c := range map[string]struct{ executor, shell, command string }{
		"exec":                {executor: "shell", shell: inSubshell, command: "exec sh deploy.sh"},
		"exec in a container": {executor: "docker", shell: inSubshell, command: "exec sh deploy.sh"},
		"step migration":      {executor: "shell", shell: inTopShell, command: "sh deploy.sh"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := revokeDeployment(t, executors[c.executor], c.shell, c.command)
			if !r.hasFile("saved") {
				t.Error("the job has ended before its tool had saved")
			}
		})
	}
}

// A tool stops its own worker, and the job lasts until then, although its shells exit at SIGTERM. In a container, the kernel
// would kill the tool when the job's shell exits. The script's own trap runs, and the job fails even if that exits with code 0.
func TestGitLab_ToolStopsGracefully(t *testing.T) {
	t.Parallel()
	needsProc(t)
	for executor, launcher := range executors {
		t.Run(executor, func(t *testing.T) {
			t.Parallel()
			r := revokeDeployment(t, launcher, inSubshell, "trap 'touch trapped; exit 0' TERM", "sh deploy.sh || true")
			for _, file := range []string{"saved", "trapped"} {
				if !r.hasFile(file) {
					t.Errorf("the job has ended without the file %s", file)
				}
			}
		})
	}
}

// If the plugin can't protect the job, as when it is older than the template, the job fails before its script.
func TestGitLab_ExtenderFails(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	expectExit(t, r.gitlabJob(t, "distlock-acquire", ""), 0)
	r.env = append(r.env, r.withoutExtender(t))
	expectExit(t, r.gitlabJob(t, ".distlock", "", "exit 0"), 1)
	r.expectLog(t, "unknown flag")
}

// Without the template's flag, the extender signals nothing when the hold ends.
func TestExtend_WhilePIDSignalsNothing(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	const script = `eval "$(kubectl-distlock acquire staging --for 5s)"
kubectl-distlock extend "$DISTLOCK_CLAIM" --for 5s --while-pid $$ &
kubectl-distlock release "$DISTLOCK_CLAIM"
wait $! || exit $?`
	expectExit(t, r.start(t, nil, "sh", "-ec", script), 79)
}

func TestGitLab_CanceledWhileWaiting(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.admin(t, "kubectl distlock acquire staging")
	job := r.gitlabJob(t, "distlock-acquire", "")
	r.untilWaiting(t, 1)
	fixture.Must(t, job.Signal(syscall.SIGTERM))
	r.untilWaiting(t, 0)
	expectExit(t, r.gitlabJob(t, "distlock-release", ""), 0)
}
