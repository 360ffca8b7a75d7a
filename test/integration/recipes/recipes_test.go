//go:build linux

package recipes

import (
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// recipe is what the search must know about a script. The script's text comes from its page.
type recipe struct {
	name  string
	lock  string
	spec  v1alpha1.DistLockSpec
	setUp string // a script that runs before the competitor arrives

	shell    string
	env      []string
	stages   []string  // each runs in its own shell, if the earlier ones have succeeded
	rerun    []string  // replaces the stages in a rerun, if the page says so
	jobSteps []string  // the steps that run in a Job, for whose success the script waits
	pipeline *pipeline // nil unless the stages are those of a CI system

	interruptAt string // a step at which a signal runs the script's trap before the work has ended
	nextRun     string // a script that creates the Job nextRunName as its CronJob's next run, which must not be skipped

	hasLease        bool // its hold is that of run
	isMaintenance   bool // it pauses the lock, and must not resume it after a failure
	needsRepair     bool // earlier maintenance has failed
	findsOwnClaim   bool // a rerun deals with the claim of a failed attempt
	hasNoCompetitor bool

	exceptions  []exception
	regressions []injection // the faults that have once broken it
}

// pipeline describes a CI system. It runs the last stage even after a failure, and can restart the second one.
type pipeline struct {
	stoppedBy  []fault // after these, it does not run the last stage
	restartEnv []string
}

func (r recipe) stagesOfRerun() []string {
	if r.rerun != nil {
		return r.rerun
	}
	return r.stages
}

const (
	// binPlaceholder stands for a trial's directory with the links to testdata/step. A pod does not have it in its PATH.
	binPlaceholder = "@BIN@"
	work           = binPlaceholder + "/work"
	nextRunName    = "next"

	reference        = "docs/reference/kubectl.md"
	environmentsPage = "docs/scripts/environments.md"
	onceADayPage     = "docs/jobs/once-a-day.md"
	pausePage        = "docs/locks/pause.md"
	pipelinesPage    = "docs/scripts/pipelines.md"
	rebootPage       = "docs/scripts/reboot.md"
	withLockScript   = "examples/shell/with-lock.sh"
)

// removedHold is the exception of every recipe that uses run. The search ends a hold without notice, as a deletion does.
var removedHold = exception{
	violations: []violation{overlap},
	after:      []fault{endOfHold},
	file:       reference,
	statement:  "| The lock no longer lists the hold. | At most a second. The next holder can already be running",
}

func allRecipes(t *testing.T) []recipe {
	t.Helper()
	return slices.Concat(scriptRecipes(t), maintenanceRecipes(t), pipelineRecipes(t), []recipe{
		withLock(t), incident(t), reboot(t), twoLocks(t), dailyRetry(t),
	})
}

// replaced replaces each old text with the new one that follows it, and fails if one is missing.
func replaced(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("there is no %q in\n%s", pair[0], text)
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	return text
}

// heredoc returns the end of a command line that passes a text to its standard input.
func heredoc(text string) string { return " <<'EOF'\n" + text + "EOF\n" }

// scriptRecipes are the reference's ways to hold a lock for a whole script. Shells differ in when they run a trap.
func scriptRecipes(t *testing.T) []recipe {
	t.Helper()
	all := []recipe{{
		name:       "script",
		lock:       "ledger",
		spec:       v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds},
		shell:      "sh",
		stages:     []string{env.Commands(t, reference, "script") + work},
		hasLease:   true,
		exceptions: []exception{removedHold},
	}}
	for _, shell := range []string{"sh", "bash"} {
		all = append(all, recipe{
			name:        "acquire-" + shell,
			lock:        "ledger",
			shell:       shell,
			stages:      []string{env.Commands(t, reference, "acquire") + work},
			interruptAt: "work-1",
			exceptions: []exception{{
				violations: []violation{overlap},
				after:      []fault{endOfHold},
				file:       reference,
				statement:  "Nothing stops the script when its hold ends",
			}},
			regressions: map[string][]injection{
				"sh":   {{fault: sigkill, step: "work-1"}},
				"bash": {{fault: sigterm, step: "work-1"}},
			}[shell],
		})
	}
	return all
}

func withLock(t *testing.T) recipe {
	t.Helper()
	return recipe{
		name:        "with-lock",
		lock:        "ledger",
		shell:       "sh",
		stages:      []string{"set -- ledger " + work + "\n" + readFile(t, withLockScript)},
		interruptAt: "work-1",
		exceptions: []exception{{
			violations: []violation{endlessHold},
			after:      []fault{sigkill},
			file:       withLockScript,
			statement:  "Delete it manually if this script is killed",
		}, {
			violations: []violation{endlessHold},
			after:      []fault{failure, sigtermGroup},
			step:       "kubectl-delete-1",
			file:       withLockScript,
			statement:  "or its cleanup fails",
		}, {
			violations: []violation{overlap},
			after:      []fault{endOfHold},
			file:       withLockScript,
			statement:  "If the hold is lost or revoked, the script exits with code 79 after the command has ended.",
		}},
	}
}

func incident(t *testing.T) recipe {
	t.Helper()
	const whenDone = "code=$?\n" + `kubectl distlock release "$DISTLOCK_CLAIM" && exit $code` + "\n"
	return recipe{
		name:        "incident",
		lock:        "staging",
		shell:       "sh",
		stages:      []string{replaced(t, env.Commands(t, environmentsPage, "incident"), "./deploy.sh", work) + whenDone},
		exceptions:  []exception{removedHold},
		regressions: []injection{{fault: endOfHold, step: "run-1"}},
	}
}

func reboot(t *testing.T) recipe {
	t.Helper()
	const arguments = "set -- node-1\n"
	return recipe{
		name:          "reboot",
		lock:          "reboot",
		shell:         "sh",
		stages:        []string{arguments + env.Commands(t, rebootPage, "before"), work, arguments + env.Commands(t, rebootPage, "after")},
		findsOwnClaim: true,
		exceptions: []exception{{
			violations: []violation{endlessHold},
			after:      allFaults,
			file:       rebootPage,
			statement:  "A LockClaim holds the lock until you delete it.",
		}, {
			violations: []violation{overlap, falseSuccess},
			after:      []fault{endOfHold},
			file:       rebootPage,
			statement:  "The scripts do not notice that, so the node's reboot can overlap the next one.",
		}},
	}
}

func twoLocks(t *testing.T) recipe {
	t.Helper()
	deploy := replaced(t, env.Commands(t, environmentsPage, "two-locks"), "echo migrating", work, "wait-timeout=5m", "wait-timeout=30s")
	return recipe{
		name:        "two-locks",
		lock:        "staging",
		spec:        v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds},
		shell:       "sh",
		stages:      []string{deploy},
		hasLease:    true,
		jobSteps:    []string{"work-1"},
		interruptAt: "kubectl-wait-1",
		exceptions: []exception{{
			violations: []violation{overlap},
			after:      []fault{sigkill, revocation, endOfHold},
			file:       environmentsPage,
			statement:  "If the deploy is killed or loses its hold, the Job continues with only `staging-db`.",
		}},
		regressions: []injection{
			{fault: sigtermGroup, step: "work-1"},
			{fault: sigtermGroup, step: "kubectl-wait-1", trapFault: failure, trapStep: "kubectl-get-1"},
		},
	}
}

// dailyRetry has no competitor, because its Job is skipped if the lock is held.
func dailyRetry(t *testing.T) recipe {
	t.Helper()
	_, manifest, _ := strings.Cut(readFile(t, onceADayPage), "\n---\n")
	cronJob, _, _ := strings.Cut(manifest, "```")
	cronJob = replaced(t, cronJob, `[sleep, "1"]`, `["`+work+`"]`, "  schedule:", "  suspend: true\n  schedule:")
	// This run is no step of the recipe, so it has another command.
	const nextRun = "kubectl delete job " + nextRunName + ` --ignore-not-found --interactive=false
		kubectl create job ` + nextRunName + ` --from=cronjob/digest --dry-run=client -o json |
		kubectl patch --local -f - -o json -p 'spec: {template: {spec: {containers: [{name: main, command: ["true"]}]}}}' | kubectl create -f -`
	return recipe{
		name:            "daily-retry",
		lock:            "digest",
		spec:            v1alpha1.DistLockSpec{MinHoldSeconds: 79200},
		setUp:           "kubectl distlock run digest -- true\nkubectl create -f -" + heredoc(cronJob),
		shell:           "sh",
		stages:          []string{env.Commands(t, onceADayPage, "retry")},
		jobSteps:        []string{"work-1"},
		interruptAt:     "kubectl-wait-1",
		nextRun:         nextRun,
		hasNoCompetitor: true,
		exceptions: []exception{{
			violations: []violation{changedSpec},
			after:      []fault{sigkill},
			file:       onceADayPage,
			statement:  "If the script is killed",
		}, {
			violations: []violation{changedSpec},
			after:      []fault{failure, sigtermGroup},
			step:       "kubectl-patch-2",
			file:       onceADayPage,
			statement:  "or its last `kubectl patch` fails, apply the manifest again",
		}},
		regressions: []injection{{fault: sigtermGroup, step: "kubectl-wait-1"}},
	}
}

func maintenanceRecipes(t *testing.T) []recipe {
	t.Helper()
	const (
		pause = "kubectl distlock pause staging --id migration\n"
		// The Job is not gated, which makes no difference once it has failed.
		failedJob = `kubectl create job migrate --image=busybox --dry-run=client -o json -- false |
			kubectl patch --local -f - -o json -p '{"spec": {"backoffLimit": 0}}' | kubectl create -f -
			kubectl wait job/migrate --for=condition=Failed --timeout=2m` + "\n"
	)
	restore := replaced(t, env.Commands(t, pausePage, "pause"), "./restore.sh", work)
	repair := replaced(t, env.Commands(t, pausePage, "repair"), "./repair.sh", work)
	corrected := replaced(t, readFile(t, "examples/maintenance/migrate.yaml"),
		"[kubectl-distlock, copy, /distlock]", `["true"]`,
		"/distlock/kubectl-distlock", binPlaceholder+"/kubectl-distlock",
		"/shop migrate", work,
		"backoffLimit: 1", "backoffLimit: 0")
	all := []recipe{{
		name:   "restore",
		stages: []string{restore},
		rerun:  []string{replaced(t, restore, "pause staging", "pause staging --overwrite")},
	}, {
		name:        "repair",
		setUp:       pause + failedJob,
		stages:      []string{repair},
		needsRepair: true,
	}, {
		name:   "repair-without-pause", // the Job has failed before its own pause
		setUp:  failedJob,
		stages: []string{repair},
		// If its first pause is ended before the second, nothing keeps the lock closed in between. The script then fails at its end.
		exceptions: []exception{afterEndedPause("pause-2", workAfterTurn)},
	}, {
		name:        "corrected-job",
		setUp:       pause + failedJob + "cat >migrate.yaml" + heredoc(corrected),
		stages:      []string{env.Commands(t, pausePage, "retry")},
		needsRepair: true,
		jobSteps:    []string{"pause-1", "work-1", "resume-1"},
	}}
	for i := range all {
		all[i].lock = "staging"
		all[i].shell = "sh"
		all[i].isMaintenance = true
		all[i].exceptions = append(all[i].exceptions, afterEndedPause("", overlap, openedTooSoon))
	}
	return all
}

// afterEndedPause permits violations after another user has ended a recipe's pause at a step, or at any step for "".
func afterEndedPause(step string, violations ...violation) exception {
	return exception{
		violations: violations,
		after:      []fault{endOfHold},
		step:       step,
		file:       pausePage,
		statement:  "Nothing stops your maintenance if another user ends its pause.",
	}
}

func pipelineRecipes(t *testing.T) []recipe {
	t.Helper()
	jenkins := func(name, command string, e exception, regressions ...injection) recipe {
		return recipe{
			name:  name,
			lock:  "staging",
			shell: "sh -e",
			env:   []string{"BUILD_TAG=jenkins-shop-1", "REGION=eu"},
			stages: []string{
				env.Commands(t, pipelinesPage, "named-acquire"),
				env.Commands(t, pipelinesPage, "named-check") + command + "\n",
				env.Commands(t, pipelinesPage, "named-release"),
			},
			pipeline:      &pipeline{stoppedBy: []fault{sigkill}, restartEnv: []string{"BUILD_TAG=jenkins-shop-2"}},
			findsOwnClaim: true,
			exceptions:    []exception{e},
			regressions:   regressions,
		}
	}
	unstoppedStage := exception{
		violations: []violation{overlap},
		after:      []fault{endOfHold},
		file:       pipelinesPage,
		statement:  "Nothing stops a running stage when the hold ends",
	}
	return []recipe{
		jenkins("stages", work, unstoppedStage, injection{fault: restart, step: "work-1"}, injection{fault: sigtermGroup, step: "work-1"}),
		jenkins("stages-with-run", "kubectl distlock run staging --reentrant -- "+work, removedHold, injection{fault: endOfHold, step: "run-1"}),
		gitLab(t),
	}
}

// gitLab runs the template's scripts as a runner does: with the variables of the dotenv report, and in a subshell.
func gitLab(t *testing.T) recipe {
	t.Helper()
	var jobs map[string]struct {
		BeforeScript []string `json:"before_script"`
		Script       []string `json:"script"`
	}
	fixture.Must(t, yaml.Unmarshal([]byte(readFile(t, "pipelines/gitlab/distlock.yml")), &jobs))
	job := func(lines ...string) string {
		const variables = "set -a; [ ! -f distlock.env ] || . ./distlock.env; set +a\n"
		const trap = "trap 'exit 1' TERM\n"
		return variables + trap + "(" + trap + strings.Join(lines, "\n") + "\n)\n"
	}
	return recipe{
		name:  "gitlab",
		lock:  "staging",
		shell: "bash -e",
		env:   []string{"DISTLOCK_LOCK=staging"},
		stages: []string{
			"rm -f distlock.env\n" + job(jobs["distlock-acquire"].Script...),
			job(append(jobs[".distlock"].BeforeScript, work)...),
			job(jobs["distlock-release"].Script...),
		},
		pipeline: &pipeline{stoppedBy: []fault{sigterm, sigtermGroup, sigkill}},
		exceptions: []exception{{
			violations: []violation{overlap},
			after:      []fault{endOfHold},
			file:       pipelinesPage,
			statement:  "| The claim is deleted. | Within about a second | After one more second. The next holder can already have started. |",
		}},
	}
}
