package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The random schedules keep every invariant while reruns make up for failed runs, and meet runs that have done the work.
func TestRandomSchedules_ReachReruns(t *testing.T) {
	t.Parallel()
	reached := map[string]int{}
	forSchedulesWith(t, []string{"rerun", "during-pause"}, func(w *world) {
		for _, r := range w.requests {
			follows := func(matches func(*request) bool) bool {
				return r.rerun && slices.ContainsFunc(w.requests, func(other *request) bool { return other.sameWork(r) && matches(other) })
			}
			isDone := r.outcome == v1alpha1.ReasonAlreadyDone
			for what, applies := range map[string]bool{
				"makes up for a run":    r.hasSucceeded() && follows(func(run *request) bool { return !run.rerun && run.started() && !run.hasSucceeded() }),
				"done by the run":       isDone && follows(func(run *request) bool { return !run.rerun && run.hasSucceeded() }),
				"done by another rerun": isDone && follows(func(other *request) bool { return other.rerun && other.hasSucceeded() }),
				"without once":          r.rerun && r.once == "" && r.hasSucceeded(),
				"during a pause":        r.rerun && r.passedPause,
			} {
				reached[what] += boolToCount(applies)
			}
		}
	})
	checkReached(t, reached)
}

// Of two reruns of a failed run, only the first does the work. After all Jobs are gone, the summary still counts one failed
// run, and says that it was made up for.
func TestRerun_Reports(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		histories := &sharedStore{objects: store{}, loseEvery: 3}
		w.local.recordHistory(histories)
		w.runFor(time.Until(time.Now().Truncate(time.Minute).Add(2 * time.Minute)))
		run := request{kind: job, locks: "a", once: "billing", cronJob: w.local.createCronJob("billing", "a"), scheduledTime: time.Now().Unix()}
		rerun := run
		rerun.manual = true
		rerun.rerun = true
		run.failures = 1
		for _, r := range []request{run, rerun, rerun} {
			w.local.complete(r)
		}
		first, second := w.requests[1], w.requests[2]
		if !first.hasSucceeded() || second.started() || second.outcome != v1alpha1.ReasonAlreadyDone {
			w.failf("the reruns have ended with %s and %s", first.outcome, second.outcome)
		}
		scheduled := time.Unix(run.scheduledTime, 0).UTC().Format(time.RFC3339)
		if fields := fmt.Sprint((&observer{cluster: w.local}).describe(first).Fields); !strings.Contains(fields, "Rerun Of "+scheduled) {
			w.failf("describe shows %s", fields)
		}
		for _, r := range w.requests {
			r.deleteJob(false)
		}
		w.runFor(3 * time.Minute)
		const want = "1 run. 1 failed. A rerun has made up for the run at "
		if summary, _ := w.local.summarize(histories, time.Hour, "billing"); !strings.Contains(summary, want) {
			w.failf("the summary is: %s", summary)
		}
	})
}

// The history says that a run-once run was deleted while it was waiting, as by the remedy for a backlog. Such a run has done no
// work, even if the cause of its deletion is unknown.
func TestRerun_HistoryOfDeletedRun(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		histories := &sharedStore{objects: store{}, loseEvery: 3}
		w.local.recordHistory(histories)
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		cronJob := w.local.createCronJob("billing", "a")
		w.local.queue(request{kind: job, locks: "a", once: "billing", cronJob: cronJob, scheduledTime: time.Now().Unix()}).deleteJob(false)
		w.runFor(3 * time.Minute)
		if runs := w.storedHistory(histories).Runs; len(runs) != 1 || runs[0].Reason != v1alpha1.RunDeletedUnstarted {
			w.failf("the history has the runs %+v", runs)
		}
	})
}

// Reruns that are created a second apart, as the plugin does, start in that order although the controller restarts meanwhile. A
// failure does not stop the later ones.
func TestRerun_OrderSurvivesRestart(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Remember: 10}, "a")
		cronJob := w.local.createCronJob("billing", "a")
		order := []*request{w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})}
		for _, daysAgo := range []int{5, 4, 3, 2, 1} {
			rerun := request{kind: job, locks: "a", once: "billing", cronJob: cronJob, manual: true, rerun: true}
			rerun.scheduledTime = time.Now().AddDate(0, 0, -daysAgo).Unix()
			if daysAgo == 3 {
				w.local.crashControllers()
				rerun.failures = 1
			}
			order = append(order, w.local.submit(rerun))
			w.runFor(time.Second)
		}
		w.local.startControllers()
		w.within(2*time.Minute, "the last rerun ends", order[len(order)-1].ended)
		for i, r := range order[1:] {
			if previous := order[i]; !r.started() || r.runs[0].began <= previous.runs[0].began {
				w.failf("%s has not started after %s", r.name, previous.name)
				return
			}
		}
	})
}

// The recorded period of a name survives a restart of the controller. Only the hub has one for a hub lock, and a lock that joins a
// hub ends its own.
func TestRerun_RecordedPeriod(t *testing.T) {
	t.Parallel()
	since := func(c *cluster) int64 {
		return protocol.State{Status: c.lock("a").Status}.RecordedPeriod("billing").Since
	}
	completeRun := func(w *world, cronJob *batchv1.CronJob) {
		w.runFor(time.Minute)
		w.local.complete(request{kind: job, locks: "a", once: "billing", cronJob: cronJob, scheduledTime: time.Now().Unix()})
		w.runFor(10 * time.Second)
	}
	scenario(t, func(w *world) {
		w.addHub()
		w.withLocks(spec{Remember: 10}, "a")
		cronJob := w.local.createCronJob("billing", "a")
		completeRun(w, cronJob)
		first := since(w.local)
		w.local.crashControllers()
		w.local.startControllers()
		completeRun(w, cronJob)
		if first == 0 || since(w.local) != first {
			w.failf("the period began at %d, and now begins at %d", first, since(w.local))
		}
		w.moveToHub("a")
		completeRun(w, cronJob)
		if since(w.local) != 0 || since(w.hub) <= first {
			w.failf("the period begins at %d in the member, and at %d in the hub", since(w.local), since(w.hub))
		}
	})
}
