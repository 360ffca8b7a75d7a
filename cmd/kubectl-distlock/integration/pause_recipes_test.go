//go:build linux

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

const pausePage = "docs/locks/pause.md"

// recipes runs the recipes of pausePage on the lock ledger, with only the Role distlock-pipeline.
type recipes struct {
	t             *testing.T
	ns, user, dir string
}

func newRecipes(t *testing.T) recipes {
	t.Helper()
	ns := newLedgerNamespace(t)
	return recipes{t: t, ns: ns, user: userWithRole(t, pipelineRole(t, ns)), dir: t.TempDir()}
}

// plugin returns a command that runs the plugin as a user.
func (r recipes) plugin(user string) string {
	file := filepath.Join(r.dir, strings.ReplaceAll(user, ":", "-"))
	if _, err := os.Stat(file); err != nil {
		command := cli.ShellWords(process(r.t, r.ns, "--as", user).Args)
		fixture.Must(r.t, os.WriteFile(file, []byte("export "+asPluginEnv+"=1; exec "+command+` "$@"`), 0o600))
	}
	return "sh " + file
}

// script returns a block of the page, with further pairs of old and new text replaced.
func (r recipes) script(block string, replacements ...string) string {
	replacements = append(replacements, "kubectl distlock", r.plugin(r.user), "staging", "ledger")
	return strings.NewReplacer(replacements...).Replace(env.Commands(r.t, pausePage, block))
}

func (r recipes) run(script string) result { return outcomeOfScript(unattended(r.t, r.ns, script)) }

// apply saves a manifest, and applies it.
func (r recipes) apply(name string, replacements ...string) {
	r.save(name, replacements...)
	testEnv.Shell(r.t, r.dir, r.ns, "kubectl apply -f "+name+".yaml")
}

// save copies a manifest of examples/maintenance, whose pods then run the plugin as their service account.
func (r recipes) save(name string, replacements ...string) {
	text, err := os.ReadFile(filepath.Join(env.Root(r.t), "examples", "maintenance", name+".yaml"))
	fixture.Must(r.t, err)
	plugin := r.plugin("system:serviceaccount:" + r.ns + ":" + name)
	replacements = append(replacements, "[kubectl-distlock, copy, /distlock]", `["true"]`, "/distlock/kubectl-distlock", plugin,
		"kubectl-distlock,", strings.Replace(plugin, " ", ", ", 1)+",", "staging", "ledger")
	manifest := strings.NewReplacer(replacements...).Replace(string(text))
	fixture.Must(r.t, os.WriteFile(filepath.Join(r.dir, name+".yaml"), []byte(manifest), 0o600))
}

// queueBackup creates a Job that must not start while the lock is paused.
func (r recipes) queueBackup() {
	jobOn(r.t, r.ns, "backup", "ledger", "true", 0)
	untilEvent(r.t, r.ns, "backup", "LockPaused", "paused")
}

// expectStopped checks that the lock has one pause, which holds it, and that the backup has not started.
func (r recipes) expectStopped(reason string) {
	r.t.Helper()
	pause := expectPauses(r.t, r.ns, reason)[0]
	untilLock(r.t, r.ns, "ledger", "held by the pause", heldBy(pause.Name))
	untilJob(r.t, r.ns, "backup", "waiting without a token", func(j *batchv1.Job) bool { return fixture.Token(j) == 0 })
}

func (r recipes) awaitSuccess(job string) {
	r.t.Helper()
	if ended := untilJob(r.t, r.ns, job, "ended", jobHasEnded); !workload.StateOf(ended).Succeeded {
		r.t.Fatalf("Job %s has failed: %+v", job, ended.Status)
	}
}

// awaitFile waits until the work of a Job has created a file.
func (r recipes) awaitFile(name string) {
	fixture.Until(r.t, name+" exists", func() bool {
		_, err := os.Stat(name)
		return err == nil
	})
}

// A second copy of the restore stops at once, and leaves the pause of the first in place.
func TestPauseRecipe_SecondRestore(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	first := start(t, unattended(t, r.ns, r.script("pause", "./restore.sh", "echo restoring; read more")))
	first.until(t, "restoring")
	r.queueBackup()
	r.run(r.script("pause", "./restore.sh", "exit 9")).expectExit(t, cli.ExitHeld, "add --overwrite")
	r.expectStopped("the restore is running or has failed. Repair the data before you resume")
}

// After a failed attempt and a killed one, neither a backup nor a second migration starts until the data is repaired.
func TestPauseRecipe_JobStopsQueue(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	log := filepath.Join(r.dir, "log")
	// Kubernetes turns $$ into $ in a container's arguments.
	r.apply("migrate", "/shop migrate", fmt.Sprintf("if [ -e %[1]s ]; then echo killed >>%[1]s; kill -KILL $$$$; fi; echo failed >%[1]s; exit 1", log))
	r.awaitFile(log)
	r.apply("migrate", "/shop migrate", "echo second >>"+log, "kind: Job\nmetadata:\n  name: migrate", "kind: Job\nmetadata:\n  name: second")
	r.queueBackup()
	untilJob(t, r.ns, "migrate", "ended", jobHasEnded)
	r.expectStopped(migrationFailure)

	testEnv.Shell(t, r.dir, r.ns, r.script("repair", "./repair.sh", "echo repaired >>"+log))
	r.awaitSuccess("second")
	r.awaitSuccess("backup")
	if got, _ := os.ReadFile(log); string(got) != "failed\nkilled\nrepaired\nsecond\n" {
		t.Errorf("the log is %q", got)
	}
	expectPauses(t, r.ns)
}

// migrationFailure is the reason of the migration's pause.
const migrationFailure = "job/migrate is running or has failed. Repair the data before you resume"

// failMigration runs a migration that has no retries and fails, and queues the backup behind its pause.
func (r recipes) failMigration(replacements ...string) {
	r.t.Helper()
	r.apply("migrate", append(replacements, "/shop migrate", "exit 1", "backoffLimit: 1", "backoffLimit: 0")...)
	untilJob(r.t, r.ns, "migrate", "ended", jobHasEnded)
	r.queueBackup()
	r.expectStopped(migrationFailure)
}

// start runs a script in the directory of the manifests, and returns a function that waits for its success.
func (r recipes) start(script string) (awaitSuccess func()) {
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	running.Go(func() {
		if out, err := testEnv.TryShell(r.t.Context(), r.t, r.dir, r.ns, script); err != nil {
			r.t.Errorf("%v: %s", err, out)
		}
	})
	return running.Wait
}

// A corrected migration that fails again leaves the queue stopped. The next one is a holder: a restore's pause waits for it,
// and its work is recorded, so a later release does not repeat it.
func TestPauseRecipe_CorrectedJobHoldsLock(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	testEnv.Shell(t, r.dir, r.ns, `kubectl patch distlock ledger --type=merge -p '{"spec": {"remember": 10}}'`)
	once := []string{"mode: Exclusive", "mode: Exclusive\n    distlock.dev/once: schema-42"}
	r.failMigration(once...)
	testEnv.Shell(t, r.dir, r.ns, r.script("retry", "condition=Complete", "condition=Failed"))
	r.expectStopped(migrationFailure)

	log, finish := filepath.Join(r.dir, "log"), filepath.Join(r.dir, "finish")
	work := fmt.Sprintf("echo started >>%[1]s; until [ -e %[2]s ]; do sleep 0.1; done; echo migrated >>%[1]s", log, finish)
	r.save("migrate", append(once, "/shop migrate", work)...)
	awaitRetry := r.start(r.script("retry"))
	r.awaitFile(log)
	awaitRestore := r.start(r.script("pause", "./restore.sh", "echo restored >>"+log))
	untilLock(t, r.ns, "ledger", "awaited by the restore", func(l *v1alpha1.DistLock) bool {
		return slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Ref.Name == protocol.PauseName("ledger", "restore") })
	})
	fixture.Must(t, os.WriteFile(finish, nil, 0o600))
	awaitRetry()
	awaitRestore()
	r.awaitSuccess("backup")

	distlock(t, r.ns, "wait", "ledger", "--done=schema-42", "--timeout=1m").expectSuccess(t)
	testEnv.Shell(t, r.dir, r.ns, "kubectl delete job migrate --interactive=false && kubectl apply -f migrate.yaml")
	untilJob(t, r.ns, "migrate", "complete", fixture.Complete)
	if got, _ := os.ReadFile(log); string(got) != "started\nmigrated\nrestored\n" {
		t.Errorf("the log is %q", got)
	}
}

// A corrected migration starts neither during a repair, nor after that has failed, but only after its rerun has succeeded.
func TestPauseRecipe_RepairExcludesCorrectedJob(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	r.failMigration()
	log := filepath.Join(r.dir, "log")
	r.save("migrate", "/shop migrate", "echo migrated >>"+log, "kind: Job\nmetadata:\n  name: migrate", "kind: Job\nmetadata:\n  name: corrected")
	createCorrected := "kubectl annotate --local -f migrate.yaml distlock.dev/during-pause=migration -o yaml | kubectl apply -f -"
	if out, err := testEnv.TryShell(t.Context(), t, r.dir, r.ns, r.script("repair", "./repair.sh", createCorrected+"; false")); err == nil {
		t.Fatalf("the repair has not failed: %s", out)
	}
	untilEvent(t, r.ns, "corrected", "LockPaused", "paused")

	testEnv.Shell(t, r.dir, r.ns, r.script("repair", "./repair.sh", "echo repaired >>"+log))
	r.awaitSuccess("corrected")
	r.awaitSuccess("backup")
	if got, _ := os.ReadFile(log); string(got) != "repaired\nmigrated\n" {
		t.Errorf("the log is %q", got)
	}
	expectPauses(t, r.ns)
}

// A Job that was held back runs again under its pause, after its old pod has ended and before any waiter.
func TestPauseRecipe_HeldBackJob(t *testing.T) {
	t.Parallel()
	expectRerunAfter(t, "pause", "job/migrate", "--reason", "wrong input")
}

// So does a revoked Job. The hold of one that is deleted during its revocation lasts for another minute.
func TestPauseRecipe_RevokedJobRunsAgain_Weekly(t *testing.T) {
	t.Parallel()
	expectRerunAfter(t, "revoke", "ledger", "job/migrate")
}

// expectRerunAfter interrupts the migration with a subcommand, and follows the recipe for the corrected Job.
func expectRerunAfter(t *testing.T, interrupt ...string) {
	t.Helper()
	r := newRecipes(t)
	log := filepath.Join(r.dir, "log")
	slowToStop := fmt.Sprintf("trap 'sleep 2; echo stopped >>%[1]s; exit 1' TERM; touch %[1]s; sleep 600 & wait", log)
	r.apply("migrate", "/shop migrate", slowToStop)
	r.awaitFile(log)
	jobOn(t, r.ns, "backup", "ledger", "echo backup >>"+log, 0)
	untilEvent(t, r.ns, "backup", "LockPaused", "paused")
	distlock(t, r.ns, interrupt...).expectSuccess(t)
	r.save("migrate", "/shop migrate", "echo migrated >>"+log)
	testEnv.Shell(t, r.dir, r.ns, r.script("retry"))
	r.awaitSuccess("backup")
	if got, _ := os.ReadFile(log); string(got) != "stopped\nmigrated\nbackup\n" {
		t.Errorf("the log is %q", got)
	}
}

// Concurrent runs and retries make one window, which does not wait for a holder and ends by itself.
func TestPauseRecipe_WeeklyWindow(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	holder := claimOn(t, r.ns, "holder", "ledger")
	untilClaim(t, r.ns, "holder", v1alpha1.ReasonGranted)
	r.apply("window")
	const length = 4*time.Hour + 30*time.Minute
	expectWindow := func() *v1alpha1.LockClaim {
		pause := expectPauses(t, r.ns, "window")[0]
		if left := time.Until(lockclaim.PauseEnd(pause)); left > length+2*time.Second || left < length-waitTimeout {
			t.Fatalf("%s are left", left)
		}
		return pause
	}
	// Without a controller, an attempt stays at the point where it has stored its pause.
	restartController := stopController(t, r.ns)
	attempt := func() *runningPlugin {
		running := start(t, process(t, r.ns, "pause", "ledger", "--id=window", "--for=4h30m", "--no-wait", "--overwrite", "--as", r.user))
		fixture.Until(t, "the pause is stored", func() bool { return len(claimsIn(t, r.ns)) == 2 })
		return running
	}
	failed := attempt()
	fixture.Must(t, failed.Process.Signal(os.Interrupt))
	failed.awaitExit(t, cli.ExitSignal+2)
	expectPauses(t, r.ns)
	fixture.Must(t, attempt().Process.Kill())
	expectWindow()
	restartController()

	testEnv.Shell(t, r.dir, r.ns, "kubectl create job one --from=cronjob/window; kubectl create job two --from=cronjob/window")
	r.awaitSuccess("one")
	r.awaitSuccess("two")
	r.queueBackup()
	fixture.Must(t, admin.Delete(t.Context(), holder))
	r.expectStopped("window")
	expire(t, expectWindow())
	r.awaitSuccess("backup")
}

// A freeze outlasts its pipeline run, and one resume from another run ends it, however often the first job was tried.
func TestPauseRecipe_Freeze(t *testing.T) {
	t.Parallel()
	r := newRecipes(t)
	job := func(run int, block string) string {
		return fmt.Sprintf("export GITHUB_ACTIONS=true GITHUB_RUN_ID=%d\nexec %s", run, r.script(block))
	}
	holder := claimOn(t, r.ns, "deploy", "ledger")
	untilClaim(t, r.ns, "deploy", v1alpha1.ReasonGranted)
	r.run(strings.Replace(job(1, "freeze"), "--overwrite", "--overwrite --wait 1ms", 1)).expectExit(t, cli.ExitTimedOut)
	expectPauses(t, r.ns)
	var attempts []*runningPlugin
	for run := range 3 {
		attempt, messages := startWithMessages(t, unattended(t, r.ns, job(2+run, "freeze")))
		messages.until(t, "waiting for")
		attempts = append(attempts, attempt)
	}
	fixture.Must(t, attempts[0].Process.Kill())
	r.queueBackup()
	fixture.Must(t, admin.Delete(t.Context(), holder))
	attempts[1].awaitExit(t, 0)
	attempts[2].awaitExit(t, 0)
	r.expectStopped("release freeze")
	r.run(job(5, "thaw")).expectSuccess(t)
	r.awaitSuccess("backup")
	r.run(job(5, "thaw")).expectExit(t, cli.ExitLost)
}
