package simulation

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// A run whose CronJob has changed starts with a warning. With the advised annotation, it fails instead.
func TestOutdated_RunAfterDeploy(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a", "a,b"} {
		scenario(t, func(w *world) {
			s := &scene{world: w}
			s.lock(spec{}, "a", "b")
			cron := w.local.createCronJob("cron", locks)
			deploy := func(fails bool, edit func(*batchv1.CronJobSpec), want string) {
				w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
				run := w.local.submitRuns(1, request{locks: locks, cronJob: cron, failsIfOutdated: fails})[0]
				cron = w.local.editCronJob(cron, edit)
				w.within(time.Minute, "the run ends as "+want, func() bool { return run.outcome == want && run.started() == (want == succeeded) })
			}
			deploy(true, func(s *batchv1.CronJobSpec) { s.Schedule = "@daily" }, succeeded)
			deploy(false, changeImage, succeeded)
			s.follow(remedy.FailOutdatedRuns, func([]string) { deploy(true, changeImage, v1alpha1.ReasonOutdated) })
			deploy(true, func(s *batchv1.CronJobSpec) { s.Suspend = new(true) }, v1alpha1.ReasonOutdated)
			deploy(false, func(s *batchv1.CronJobSpec) { s.Suspend = new(true) }, succeeded)
		})
	}
}

// While its CronJob can't be read, a run starts unless it has if-outdated: Fail.
func TestOutdated_UnreadableCronJob(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		run := request{kind: job, locks: "a", cronJob: w.local.createCronJob("cron", "a")}
		w.unlistable = "CronJob"
		w.local.complete(run)
		run.failsIfOutdated = true
		strict := w.local.submit(run)
		w.staysWaiting(10*time.Second, strict)
		w.unlistable = ""
		w.within(time.Minute, "the run starts", strict.started)
	})
}

// doctor and the metrics report a backlog, until their two remedies have been followed.
func TestBacklog_ReportedAndCleared(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		s := &scene{world: w}
		s.behind(request{kind: claim, duration: 10 * time.Minute})
		run := request{locks: "a", cronJob: w.local.createCronJob("cron", "a")}
		isReported := func() bool { return s.user.reports(diagnosis.Backlog) || w.local.exports(metrics.Backlog) }
		w.local.submitRuns(diagnosis.MinBacklog-1, run)
		w.within(0, "a short backlog is no problem", func() bool { return !isReported() })
		w.local.submitRuns(1, run)
		w.within(0, "the metric shows the backlog", func() bool { return w.local.exports(metrics.Backlog) })
		s.follow(remedy.BoundBacklog, func(args []string) {
			w.local.editCronJob(s.named("CronJob", args).(*batchv1.CronJob), func(s *batchv1.CronJobSpec) { s.ConcurrencyPolicy = batchv1.ForbidConcurrent })
		})
		w.within(0, "the backlog has a bound", func() bool { return !s.user.reports(diagnosis.BacklogUnbounded) })
		if said := s.user.said(); !strings.Contains(said, "their work is lost") || !strings.Contains(said, "subcommand rerun") {
			w.failf("the remedy does not say what becomes of the deleted runs' work:\n%s", said)
		}
		s.follow(remedy.ClearBacklog, s.deleteWaitingRuns)
		w.runFor(5 * time.Second)
		w.within(0, "the backlog is gone", func() bool { return !isReported() })
	})
}

// A run is not compared with another CronJob that has the name of its own.
func TestOutdated_RecreatedCronJob(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		cron := w.local.createCronJob("cron", "a")
		run := w.local.queue(request{kind: job, locks: "a", cronJob: cron, failsIfOutdated: true})
		must(w.local.delete("user", cron))
		w.local.editCronJob(w.local.createCronJob("cron", "a"), func(s *batchv1.CronJobSpec) { s.Suspend = new(true) })
		w.within(20*time.Second, "the run starts", run.started)
	})
}
