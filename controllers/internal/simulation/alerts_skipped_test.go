package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
)

// locksWithSkippedRuns returns the locks for which the leader exports RunsSkipped.
func (c *cluster) locksWithSkippedRuns() (locks []string) {
	for series := range c.scrape() {
		if strings.Contains(series, string(metrics.RunsSkipped)) {
			locks = append(locks, strings.Split(series, `"`)[1])
		}
	}
	slices.Sort(locks)
	return locks
}

// createSkippingCronJob stores the CronJob poll with if-held: Skip, and returns the request of its runs.
func (c *cluster) createSkippingCronJob(locks string) request {
	cron := clone(c.createCronJob("poll", locks))
	cron.Annotations[v1alpha1.IfHeldAnnotation] = v1alpha1.SkipIfHeld
	must(c.update("user", cron, false))
	return request{kind: job, locks: locks, skip: true, cronJob: cron}
}

// submitEachMinute submits five runs, and waits until the history has them.
func (c *cluster) submitEachMinute(run request) (runs []*request) {
	for range 5 {
		run.scheduledTime = time.Now().Unix()
		runs = append(runs, c.submit(run))
		c.world.runFor(time.Minute)
	}
	c.world.runFor(70 * time.Second)
	return runs
}

// Skipped runs raise their alert for the lock that was in their way, whichever replica has deleted them.
func TestAlerts_SkippedRuns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		locks, held string
		ownRun      bool
		want        []string
	}{
		"other holder":            {locks: "a", held: "a", want: []string{"a"}},
		"own run":                 {locks: "a", ownRun: true},
		"one of two locks":        {locks: "a,b", held: "b", want: []string{"b"}},
		"own run with both locks": {locks: "a,b", ownRun: true},
	} {
		for _, leaderDelay := range []time.Duration{0, 2 * time.Second} {
			t.Run(fmt.Sprint(name, "/leader delayed by ", leaderDelay), func(t *testing.T) {
				simulate(t, 0, func(w *world) {
					w.withLocks(spec{}, "a", "b")
					w.local.setAlertAfter("a", "2m")
					w.local.setAlertAfter("b", "2m")
					defer w.local.recordHistory(&sharedStore{objects: store{}})()
					run := w.local.createSkippingCronJob(c.locks)
					holder := request{kind: claim, locks: c.held}
					if c.ownRun {
						holder = run
						holder.scheduledTime = time.Now().Unix()
						holder.objectName = fmt.Sprint("poll-", holder.scheduledTime/60)
					}
					holder.duration = time.Hour
					w.local.start(holder)
					w.runFor(time.Minute)
					w.leaderDelay = leaderDelay
					w.local.submitEachMinute(run)
					if got := w.local.locksWithSkippedRuns(); !slices.Equal(got, c.want) {
						w.failf("the alert is for %v, want %v", got, c.want)
					}
				})
			})
		}
	}
}

// A held-back run that a user deletes was not skipped, even if its lock is held.
func TestAlerts_DeletedHeldBackRunIsNotSkipped(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		histories := w.withActingFollower(spec{})
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		run := w.local.createSkippingCronJob("a")
		run.suspended = true
		for _, heldBack := range w.local.submitEachMinute(run) {
			heldBack.deleteJob(false)
		}
		w.runFor(2 * time.Minute)
		if h := w.storedHistory(histories); len(h.Skipped) > 0 || len(h.Runs) == 0 || h.Runs[0].Outcome != v1alpha1.OutcomeDeleted {
			w.failf("the history has the skips %+v and the runs %+v", h.Skipped, h.Runs)
		}
	})
}

// A new leader keeps the alert about skipped runs. It reads only the history of the lock that a skipping CronJob requests.
func TestAlerts_SkippedRunsAfterFailover(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b", "c")
		w.local.setAlertAfter("a", "2m")
		w.local.createCronJob("waits", "b")
		histories := &sharedStore{objects: store{}}
		crash := w.local.recordHistory(histories)
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		w.local.submitEachMinute(w.local.createSkippingCronJob("a"))
		w.runFor(time.Minute)

		crash()
		w.local.replaceControllers()
		readsBefore, writesBefore := histories.requests()
		defer w.local.recordHistory(histories)()
		w.runFor(10 * time.Second)
		if got := w.local.locksWithSkippedRuns(); !slices.Equal(got, []string{"a"}) {
			w.failf("the alert is for %v", got)
		}
		if reads, writes := histories.requests(); reads != readsBefore+1 || writes != writesBefore {
			w.failf("the new leader has sent %d reads and %d writes, want one read", reads-readsBefore, writes-writesBefore)
		}
	})
}

// A new leader raises no alert about the skipped runs of a deleted lock that had the same name.
func TestAlerts_SkippedRunsOfEarlierLock(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.setAlertAfter("a", "2m")
		histories := &sharedStore{objects: store{}}
		crash := w.local.recordHistory(histories)
		w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
		w.local.submitEachMinute(w.local.createSkippingCronJob("a"))

		crash()
		histories.mu.Lock()
		histories.objects["LockHistory"][lockKey("a")].(*v1alpha1.LockHistory).OwnerReferences[0].UID = "earlier"
		histories.mu.Unlock()
		w.local.replaceControllers()
		defer w.local.recordHistory(histories)()
		w.runFor(10 * time.Second)
		if got := w.local.locksWithSkippedRuns(); len(got) > 0 {
			w.failf("the alert is for %v", got)
		}
	})
}
