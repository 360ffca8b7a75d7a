package main

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// unattended returns a script that is neither on a terminal nor in a pipeline, as under cron.
func unattended(t *testing.T, ns, script string) *exec.Cmd {
	t.Helper()
	cmd := pluginScript(t, ns, script)
	cmd.Env = append(cmd.Env, "GITHUB_ACTIONS=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// outcomeOfScript runs a script to its end.
func outcomeOfScript(cmd *exec.Cmd) result {
	out, _ := cmd.CombinedOutput() // the result has the exit code
	return result{out: string(out), code: cmd.ProcessState.ExitCode()}
}

// A lock's name selects the hold of a running script only for that script. DISTLOCK_CLAIM selects it anywhere.
func TestOwnHold_OtherScriptIsRunning(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	const deploy = "$plugin run ledger --reentrant -- true"
	owner := start(t, unattended(t, ns, `lock=$($plugin acquire ledger --claim first) && echo "$lock" && read go
		`+deploy+` && timeout 600 $plugin release ledger`))
	export := owner.until(t, "DISTLOCK_CLAIM")
	other := func(script string) result { return outcomeOfScript(unattended(t, ns, script)) }
	other("$plugin release ledger").expectExit(t, cli.ExitUsage, "still running", "release lockclaim/first")
	other("$plugin extend ledger --for 5s").expectExit(t, cli.ExitUsage, "still running") // that would give it an end time
	other(deploy).expectExit(t, cli.ExitUsage, "still running", export)
	other("$plugin run ledger --no-wait -- true").expectExit(t, cli.ExitHeld)
	other(export + "; " + deploy).expectSuccess(t)
	claimNamed(t, ns, "first")
	fixture.Must(t, owner.stdin.Close())
	owner.awaitExit(t, 0)
	expectNoClaims(t, ns)

	other("$plugin acquire ledger; true").expectSuccess(t)
	other(deploy + " && $plugin release ledger").expectSuccess(t) // its script has ended
	expectNoClaims(t, ns)
}

// Scripts are told apart even if one scheduler starts them in its own session and process group.
func TestOwnHold_ScriptsOfOneScheduler(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	outcomeOfScript(unattended(t, ns, fmt.Sprintf(`export plugin; cd %q; mkfifo acquired finish
		sh -c '$plugin acquire ledger; echo >acquired; read go <finish' &
		read go <acquired
		sh -c '$plugin release ledger; echo "while it runs: $?"'
		echo >finish; wait
		sh -c '$plugin release ledger; echo "after its end: $?"'`, t.TempDir()))).expectExit(t, 0, "while it runs: 64", "after its end: 0")
	expectNoClaims(t, ns)
}

// The steps of a job release its hold by the lock's name, even if one is a container action or has its own tracking ID.
// Another leg of a matrix does not, even on the same host.
func TestOwnHold_StepsAndLegs(t *testing.T) {
	t.Parallel()
	const (
		github          = "GITHUB_ACTIONS=true GITHUB_RUN_ID=7 GITHUB_JOB=deploy RUNNER_NAME=first "
		step            = github + "RUNNER_TRACKING_ID=github_1"
		containerAction = github + "GITHUB_WORKSPACE=/github/workspace"
		untracked       = github + "RUNNER_TRACKING_ID=0"
		onOtherRunner   = " RUNNER_NAME=second"
		jenkins         = "BUILD_TAG=jenkins-shop-7 STAGE_NAME=deploy "
	)
	for name, c := range map[string]struct {
		acquirer, releaser string
		want               int
	}{
		"container action":          {acquirer: containerAction, releaser: step},
		"own tracking ID":           {acquirer: step, releaser: untracked},
		"leg with container action": {acquirer: containerAction, releaser: containerAction + onOtherRunner, want: cli.ExitUsage},
		"leg with own tracking ID":  {acquirer: untracked, releaser: untracked + onOtherRunner, want: cli.ExitUsage},
		"step in Jenkins":           {acquirer: jenkins + "EXECUTOR_NUMBER=0", releaser: jenkins + "EXECUTOR_NUMBER=0"},
		"leg in Jenkins":            {acquirer: jenkins + "EXECUTOR_NUMBER=0", releaser: jenkins + "EXECUTOR_NUMBER=1", want: cli.ExitUsage},
	} {
		t.Run(name, func(t *testing.T) {
			script := "unset RUNNER_TRACKING_ID; " + c.acquirer + " $plugin acquire ledger && " + c.releaser + " $plugin release ledger"
			outcomeOfScript(unattended(t, newLedgerNamespace(t), script)).expectExit(t, c.want, "DISTLOCK_CLAIM=")
		})
	}
}

// Scripts that one job runs concurrently are told apart. In Jenkins they are not, because the wrapper of a finished step
// keeps running during the next one.
func TestOwnHold_ScriptsOfOneJob(t *testing.T) {
	t.Parallel()
	for pipeline, want := range map[string]int{"GITHUB_ACTIONS=true": cli.ExitUsage, "GITLAB_CI=true": cli.ExitUsage, "BUILD_TAG=jenkins-shop-7": 0} {
		ns := newLedgerNamespace(t)
		outcomeOfScript(unattended(t, ns, fmt.Sprintf(`export plugin %s; cd %q; mkfifo acquired finish
			sh -c '$plugin acquire ledger; echo >acquired; read go <finish' &
			read go <acquired
			sh -c '$plugin release ledger; echo "while it runs: $?"'
			echo >finish; wait
			$plugin release ledger || true`, pipeline, t.TempDir()))).expectExit(t, 0, fmt.Sprint("while it runs: ", want))
		expectNoClaims(t, ns)
	}
}

// A person can use a reservation from elsewhere while its terminal is open. Releasing it there needs a confirmation.
func TestOwnHold_OtherTerminal(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	terminal := func(script string) (func(string), *lineReader) {
		cmd := pluginScript(t, ns, script)
		cmd.Env = append(cmd.Env, plainTerminal...)
		keyboard, screen := onTerminal(t, cmd)
		return func(keys string) { sendKeys(t, keyboard, keys) }, screen
	}
	_, first := terminal("$plugin acquire ledger --claim mine; echo reserved it; read go")
	first.until(t, "reserved it")
	outcomeOfScript(unattended(t, ns, "$plugin run ledger --reentrant -- true && $plugin extend ledger --for 1h")).expectSuccess(t)
	outcomeOfScript(unattended(t, ns, "$plugin release ledger")).expectExit(t, cli.ExitUsage)
	answer, second := terminal(`for _ in 1 2; do $plugin release ledger; echo "code $?"; done`)
	answer("\n")
	second.until(t, "code 1")
	claimNamed(t, ns, "mine")
	answer("y\n")
	second.until(t, "code 0")
	if seen := strings.Join(second.seen, "\n"); strings.Count(seen, "[y/N]") != 2 {
		t.Errorf("each release must ask once:\n%s", seen)
	}
	expectNoClaims(t, ns)
}
