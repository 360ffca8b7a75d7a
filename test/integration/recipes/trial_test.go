//go:build linux

package recipes

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// trial runs a recipe with one injection, in its own namespace and directory.
type trial struct {
	t          *testing.T
	recipe     recipe
	injection  injection
	dir        string
	log        *os.File
	lock       client.ObjectKey
	spec       v1alpha1.DistLockSpec // of the lock, before the first attempt
	competitor *competitor           // nil if the recipe has none

	wasInjected       atomic.Bool
	wasInjectedInTrap atomic.Bool
	needsRepair       atomic.Bool // the latest work has begun, and has not succeeded
}

func newTrial(t *testing.T, r recipe, i injection) *trial {
	t.Helper()
	tr := &trial{t: t, recipe: r, injection: i, dir: t.TempDir()}
	tr.lock = client.ObjectKey{Namespace: testEnv.Namespace(t), Name: r.lock}
	tr.createFiles()
	in := fixture.In(t, testEnv.Client(), tr.lock.Namespace)
	tr.spec = in.CreateLock(r.lock, fixture.Spec(r.spec)).Spec
	if r.setUp != "" {
		tr.runWithoutSteps(r.setUp)
	}
	tr.needsRepair.Store(r.needsRepair)
	if !r.hasNoCompetitor {
		tr.startCompetitor()
	}
	return tr
}

// runWithoutSteps runs a script with the real programs. It must succeed.
func (tr *trial) runWithoutSteps(script string) {
	tr.t.Helper()
	testEnv.Shell(tr.t, tr.dir, tr.lock.Namespace, "PATH="+tr.path("real")+":$PATH\n"+tr.expand(script))
}

func (tr *trial) path(elements ...string) string {
	return filepath.Join(tr.dir, filepath.Join(elements...))
}

func (tr *trial) expand(script string) string {
	return strings.ReplaceAll(script, binPlaceholder, tr.path("bin"))
}

// createFiles creates the kubeconfig, the log, and the links to testdata/step and to the real programs.
func (tr *trial) createFiles() {
	t := tr.t
	controlPlane, err := assets.Find(t.Context())
	fixture.Must(t, err)
	standIn, err := filepath.Abs(filepath.Join("testdata", "step"))
	fixture.Must(t, err)
	for link, target := range map[string]string{
		"bin/kubectl":           standIn,
		"bin/kubectl-distlock":  standIn,
		"bin/work":              standIn,
		"real/kubectl":          filepath.Join(controlPlane, "kubectl"),
		"real/kubectl-distlock": env.BuildPlugin(t),
	} {
		fixture.Must(t, os.MkdirAll(filepath.Dir(tr.path(link)), 0o700))
		fixture.Must(t, os.Symlink(target, tr.path(link)))
	}
	fixture.Must(t, testEnv.KubeconfigIn(tr.lock.Namespace, tr.path("kubeconfig")))
	tr.log, err = os.OpenFile(tr.path("log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	fixture.Must(t, err)
	t.Cleanup(func() {
		_ = tr.log.Close()
		if log, err := os.ReadFile(tr.log.Name()); t.Failed() {
			t.Logf("the recipe's output (error %v):\n%s", err, log)
		}
	})
}

func (tr *trial) startCompetitor() {
	tr.competitor = &competitor{lock: tr.lock}
	var running sync.WaitGroup
	tr.t.Cleanup(running.Wait)
	running.Go(func() { tr.expectNoError(tr.competitor.compete(tr.t.Context())) })
	_, err := tr.competitor.holds(tr.t.Context())
	fixture.Must(tr.t, err)
}

// expectNoError is for goroutines that may outlast the test.
func (tr *trial) expectNoError(err error) {
	if err != nil && tr.t.Context().Err() == nil {
		tr.t.Error(err)
	}
}

func (tr *trial) turns() int {
	if tr.competitor == nil {
		return 0
	}
	return tr.competitor.turns()
}

func (tr *trial) competitorHolds(ctx context.Context) (bool, error) {
	if tr.competitor == nil {
		return false, nil
	}
	return tr.competitor.holds(ctx)
}

// run makes the attempts, checks the invariants, and returns the steps of the first attempt.
func (tr *trial) run() []step {
	first := tr.newAttempt("first attempt")
	succeeded := first.run(tr.recipe.stages)
	if tr.injection == (injection{}) {
		tr.expectUndisturbed(first, succeeded)
		return first.steps
	}
	missedTrap := tr.injection.trapFault != "" && !tr.wasInjectedInTrap.Load()
	if !tr.wasInjected.Load() || missedTrap {
		tr.t.Fatalf("the recipe has not reached the step, but only %v", first.steps)
	}
	if tr.injection.fault == restart {
		tr.newAttempt("restarted stage").run(tr.recipe.stages[1:], tr.recipe.pipeline.restartEnv...)
	}
	if !succeeded {
		rerun := tr.newAttempt("rerun")
		if !rerun.run(tr.recipe.stagesOfRerun()) {
			rerun.report(failedRerun)
		}
	}
	return first.steps
}

// expectUndisturbed checks that a recipe without a fault has succeeded, and has freed the lock.
func (tr *trial) expectUndisturbed(a *attempt, succeeded bool) {
	if !succeeded {
		a.report(failedRerun)
	}
	if len(a.leftovers) > 0 {
		tr.t.Errorf("without a fault, LockClaim %s is left", a.leftovers[0].Name)
	}
}

// attempt is one run of a recipe's stages.
type attempt struct {
	*trial
	name        string
	turnsBefore int // of the competitor

	hasFault     atomic.Bool // the fault was injected into this attempt
	hasWorked    atomic.Bool // the work has begun
	hasSucceeded atomic.Bool // the work has succeeded under the lock
	leftovers    []v1alpha1.LockClaim

	mu       sync.Mutex
	sessions []session
	calls    map[string]int // by command
	steps    []step
}

func (tr *trial) newAttempt(name string) *attempt {
	return &attempt{trial: tr, name: name, turnsBefore: tr.turns(), calls: map[string]int{}}
}

// report fails the test unless the recipe has an exception for the violation.
func (a *attempt) report(v violation) {
	for _, e := range a.recipe.exceptions {
		if e.permits(v, a.injection) {
			a.t.Logf("%s: %s, as %s states", a.name, v, e.file)
			return
		}
	}
	a.t.Errorf("%s: %s", a.name, v)
}

// run runs the stages, waits for all that they have started, and checks the invariants. It reports whether every stage
// has exited with code 0.
func (a *attempt) run(stages []string, variables ...string) bool {
	stopServing := a.startServing()
	defer stopServing()
	defer a.killAll()
	succeeded := true
	for i, script := range stages {
		isLast := i == len(stages)-1
		if succeeded || isLast && a.runsLastStageAfterFailure() {
			succeeded = a.runStage(script, variables) && succeeded
		}
	}
	fixture.Until(a.t, "the recipe's processes have ended", a.hasNoProcesses)
	a.checkClaims(succeeded)
	fixture.Must(a.t, endHolds(a.t.Context(), a.lock, a.isGoneBeforeRerun))
	fixture.Until(a.t, "the recipe's Jobs have ended", a.hasNoRunningJobs)
	stopServing()
	if succeeded && !a.hasSucceeded.Load() {
		a.report(falseSuccess)
	}
	a.checkLock()
	if a.recipe.nextRun != "" && a.hasWorked.Load() {
		a.checkNextRun()
	}
	return succeeded
}

func (a *attempt) runsLastStageAfterFailure() bool {
	p := a.recipe.pipeline
	if p == nil {
		return false
	}
	isStopped := a.hasFault.Load() && slices.Contains(p.stoppedBy, a.injection.fault)
	return !isStopped
}

// startServing answers the calls of testdata/step. stop returns when the last call has been served.
func (a *attempt) startServing() (stop func()) {
	listener, err := (&net.ListenConfig{}).Listen(a.t.Context(), "tcp", "127.0.0.1:0")
	fixture.Must(a.t, err)
	port := listener.Addr().(*net.TCPAddr).Port
	fixture.Must(a.t, os.WriteFile(a.path("port"), []byte(strconv.Itoa(port)), 0o600))
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				a.expectNoError(a.serve(a.t.Context(), call{Conn: connection, lines: bufio.NewReader(connection)}))
				_ = connection.Close()
			})
		}
	})
	return func() {
		_ = listener.Close() // it may be closed already
		serving.Wait()
	}
}

// runStage reports whether a script has exited with code 0.
func (a *attempt) runStage(script string, variables []string) bool {
	file, err := os.CreateTemp(a.dir, "stage-*.sh")
	fixture.Must(a.t, err)
	_, err = file.WriteString(a.expand(script))
	fixture.Must(a.t, err)
	fixture.Must(a.t, file.Close())

	ctx, cancel := context.WithTimeout(a.t.Context(), fixture.Timeout)
	defer cancel()
	words := append(strings.Fields(a.recipe.shell), file.Name())
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = a.dir
	own := []string{"PATH=" + a.path("bin") + ":" + os.Getenv("PATH"), "KUBECONFIG=" + a.path("kubeconfig"), "XDG_CONFIG_HOME=" + a.dir}
	cmd.Env = slices.Concat(os.Environ(), own, a.recipe.env, variables)
	cmd.Stdout = a.log
	cmd.Stderr = a.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	fixture.Must(a.t, a.start(cmd))
	err = cmd.Wait()
	_, _ = fmt.Fprintf(a.log, "--- %s: a stage has ended: %s\n", a.name, cmd.ProcessState)
	if ctx.Err() != nil {
		a.t.Fatalf("%s: a stage hangs", a.name)
	}
	return err == nil
}

// start starts a stage, whose first step is served only after its session is recorded.
func (a *attempt) start(cmd *exec.Cmd) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	a.sessions = append(a.sessions, session(cmd.Process.Pid))
	return nil
}

// stage returns the session of the latest stage.
func (a *attempt) stage() session {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sessions[len(a.sessions)-1]
}

func (a *attempt) hasNoProcesses() bool {
	return !slices.ContainsFunc(a.sessions, func(s session) bool { return len(s.processes()) > 0 })
}

func (a *attempt) killAll() {
	for _, s := range a.sessions {
		a.expectNoError(s.kill(a.t.Context()))
	}
}

func (a *attempt) hasNoRunningJobs() bool {
	jobs := &batchv1.JobList{}
	fixture.Must(a.t, testEnv.Client().List(a.t.Context(), jobs, client.InNamespace(a.lock.Namespace)))
	return !slices.ContainsFunc(jobs.Items, func(job batchv1.Job) bool { return !fixture.Finished(&job) })
}

// checkClaims checks that each claim which the attempt has left will end, or is the pause of failed maintenance.
func (a *attempt) checkClaims(succeeded bool) {
	var err error
	a.leftovers, err = otherClaims(a.t.Context(), a.lock)
	fixture.Must(a.t, err)
	for _, claim := range a.leftovers {
		hasEnd := lockclaim.HoldFor(&claim) > 0 || claim.Spec.LeaseDurationSeconds != nil
		isOnPurpose := lockclaim.IsPause(&claim) && a.recipe.isMaintenance && !succeeded
		if !hasEnd && !isOnPurpose {
			a.report(endlessHold)
		}
	}
}

// isGoneBeforeRerun reports whether a claim that is left reaches its end time, or is deleted as its page says.
func (a *attempt) isGoneBeforeRerun(claim *v1alpha1.LockClaim) bool {
	if lockclaim.IsPause(claim) {
		return false
	}
	return !a.recipe.findsOwnClaim || a.injection.fault == revocation
}

func (a *attempt) checkLock() {
	l := &v1alpha1.DistLock{}
	fixture.Must(a.t, testEnv.Client().Get(a.t.Context(), a.lock, l))
	if !equality.Semantic.DeepEqual(l.Spec, a.spec) {
		a.report(changedSpec)
	}
	competitorHolds, err := a.competitorHolds(a.t.Context())
	fixture.Must(a.t, err)
	if competitorHolds && a.recipe.isMaintenance && a.needsRepair.Load() {
		a.report(openedTooSoon)
	}
}

// checkNextRun checks that the work has not left a cooldown, in which the CronJob's next run would be skipped.
func (a *attempt) checkNextRun() {
	in := fixture.In(a.t, testEnv.Client(), a.lock.Namespace)
	isReleased := func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 }
	in.AwaitLock(a.lock.Name, "released by the work", isReleased)
	a.runWithoutSteps(a.recipe.nextRun)
	if next := in.AwaitJob(nextRunName, "finished", fixture.Finished); fixture.Token(next) == 0 {
		a.report(skippedRun)
	}
	in.AwaitLock(a.lock.Name, "released by the next run", isReleased)
}
