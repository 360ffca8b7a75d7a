package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

const page = "docs/operations/upgrade.md"

// candidates are objects of which only those with affected in their names need a step. Their lock does not exist.
const candidates = `
pod='template: {spec: {restartPolicy: Never, containers: [{name: main, image: work}]}}'
indexed='completionMode: Indexed, completions: 2, backoffLimitPerIndex'
job() { echo "---
{apiVersion: batch/v1, kind: Job, metadata: {name: $1, annotations: {$2}}, spec: {$3, $pod}}"; }
cron() { echo "---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: $1, annotations: {$2}}, spec: {schedule: 0 0 1 1 *, jobTemplate: {spec: {$3, $pod}}}}"; }
lock='distlock.dev/lock: other'
{
  job affected-indexes "$lock" "$indexed: 0"
  job retries "$lock" "$indexed: 1"
  job unlocked '' "suspend: true, $indexed: 0"
  job affected-standby "$lock, distlock.dev/ahead: 10m" 'suspend: true'
  job urgent "$lock, distlock.dev/ahead: 10m" 'backoffLimit: 0'
  cron affected-runs "$lock" "$indexed: 0"
  cron plain "$lock" 'backoffLimit: 0'
  cron unlocked '' "$indexed: 0"
} | kubectl create -n work -f -`

// The upgrade and the rollback follow the page, while pauses of both plugins and a held-back Job are in use. No Job starts
// until the last pause has ended, and the page's commands print only what needs a step.
func TestUpgradePage_PausesAndHeldBackJobs(t *testing.T) {
	s := newReleasedCluster(t)
	shell := s.documentedShell(t)
	oldPlugin := func(args string) { runScript(t, shell, s.plugin+" -n work "+args) }
	newPlugin := func(args string) { runScript(t, shell, "kubectl distlock -n work "+args) }
	stopOld := s.startController(t, "released", s.manager)
	s.CreateLock("jobs")
	oldPlugin("pause jobs --reason=before")
	s.jobOn(t, "waiter")
	s.jobOn(t, "postponed")
	oldPlugin("pause job/postponed --reason=later")
	runScript(t, shell, candidates)
	expectLines(t, shell, env.Commands(t, page, "find"),
		"Job work affected-indexes has backoffLimitPerIndex 0",
		"CronJob work affected-runs has backoffLimitPerIndex 0",
		"Job work affected-standby is held back, and has a priority")

	fixture.Must(t, s.Install(t.Context(), env.Root(t)))
	stopNew := s.startController(t, "new", env.BuildController(t))
	stopOld()
	fixture.Must(t, s.AwaitGate(t.Context()))
	newPlugin("pause jobs --id=window --for=1h")
	newPlugin("pause jobs --id=freeze")
	described, err := shell("kubectl distlock describe jobs -n work")
	fixture.Must(t, err)
	unwrapped := strings.Join(strings.Fields(strings.ReplaceAll(described, "\\\n", "")), " ")
	runScript(t, shell, regexp.MustCompile(`kubectl distlock resume -n work jobs --id distlock-pause-[a-z0-9-]+`).FindString(unwrapped))

	stopNew()
	fixture.Must(t, s.Install(t.Context(), s.tree))
	defer s.startController(t, "old", s.manager)()
	timed, err := shell(env.Commands(t, page, "timed"))
	fixture.Must(t, err)
	_, command, _ := strings.Cut(timed, "run: ")
	if command != "kubectl delete --interactive=false lockclaim -n work distlock-pause-jobs.window\n" {
		t.Fatalf("the page's command prints %q", timed)
	}
	runScript(t, shell, command)
	s.AwaitClaim("distlock-pause-jobs.freeze", v1alpha1.ReasonGranted)
	s.AwaitJob("waiter", "waiting", func(j *batchv1.Job) bool { return fixture.Token(j) == 0 })
	oldPlugin("resume jobs")
	s.finish(t, "waiter")
	s.AwaitJob("waiter", "complete", fixture.Complete)
	s.AwaitJob("postponed", "held back", workload.IsHeldBack)
	oldPlugin("resume job/postponed")
	s.finish(t, "postponed")
	s.AwaitJob("postponed", "complete", fixture.Complete)
}

// The page's search prints the lines that pause or resume a lock without an ID, and no others.
func TestUpgradePage_FindsScripts(t *testing.T) {
	affected := []string{
		"kubectl distlock pause staging --reason restore",
		"trap 'kubectl distlock -n shop resume staging' EXIT",
		`command: ["kubectl-distlock", "pause", "--all"]`,
	}
	others := []string{
		"kubectl distlock pause job/import --reason later",
		"kubectl distlock resume staging --id restore",
		"kubectl distlock run staging -- ./deploy.sh",
		"kubectl rollout pause deployment/shop",
	}
	dir := t.TempDir()
	// The name of the directory must not count as the prefix of a Job.
	fixture.Must(t, os.Mkdir(filepath.Join(dir, "jobs"), 0o700))
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "jobs", "f"), []byte(strings.Join(slices.Concat(affected, others), "\n")), 0o600))
	shell := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "git -c init.defaultBranch=main init -q; git add jobs; "+script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	expectLines(t, shell, env.Commands(t, page, "scripts"), "jobs/f:1:"+affected[0], "jobs/f:2:"+affected[1], "jobs/f:3:"+affected[2])
}

// expectLines checks the whole output of a script.
func expectLines(t *testing.T, shell func(string) (string, error), script string, want ...string) {
	t.Helper()
	out, err := shell(script)
	if err != nil || out != strings.Join(want, "\n")+"\n" {
		t.Errorf("%s\nprints (error %v):\n%swant %q", script, err, out, want)
	}
}
