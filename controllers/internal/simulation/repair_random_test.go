package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// If a CronJob's runs start each pod within the start timeout, DistLock neither fails nor requeues any of them, whatever
// is deployed meanwhile. With if-outdated: Fail, that holds for the deploys that keep the pod spec.
func TestRandomSchedules_NoHarmToRunsThatStart(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		s := spec{StartTimeoutSeconds: nonZero(pick[int32](w, 0, 0, 30, 150)), MaxHoldPolicy: pick(w, "", v1alpha1.MaxHoldFail)}
		s.Capacity = new(pick[int32](w, 1, 1, 2))
		timeout := protocol.StartTimeout(s, true)
		run := w.withDelays(s, request{locks: w.withRandomLocks(s), duration: pick(w, time.Second, time.Second, timeout+time.Minute)})
		run.deadlineSeconds = pick(w, 0, 0, int64(timeout.Seconds())/2, int64(timeout.Seconds())*4)
		run.failsIfOutdated = w.chance(0.2)
		c := w.local.startSchedule("cron", run, pick(w, 1, 1, 3), timeout/2)
		deploy := c.deploy
		if run.failsIfOutdated {
			deploy = c.reschedule
		}
		pause := func() { c.pauseHolder(w.randomDuration(3 * timeout)) }
		restartOften := func() {
			for range 4 {
				w.local.replaceControllers()
				w.runFor(w.randomDuration(timeout))
			}
		}
		w.delayRate = pick(w, 0, 0, 0.05)
		for range 2 + w.rand.IntN(5) {
			w.runFor(w.randomDuration(pick(w, 20*time.Second, timeout)))
			disturb := func() { w.disturb(c.runs) }
			pick(w, deploy, deploy, disturb, disturb, pause, restartOften, func() { w.local.submit(request{kind: job, locks: run.locks}) })()
		}
		w.delayRate = 0
		c.stopped = true
		w.within(24*time.Hour, "all runs end", func() bool { return c.active() == 0 })
		w.settle()
		for _, r := range c.runs {
			yielded := r.storedJob().Annotations[v1alpha1.FirstGrantedAnnotation] != ""
			endedByKubernetes := r.outcome == succeeded || r.outcome == batchv1.JobReasonDeadlineExceeded
			if yielded || !endedByKubernetes {
				w.failf("%s has ended as %s; yielded: %t", r.name, r.outcome, yielded)
			}
		}
		for _, version := range w.local.history {
			l, isLock := version.Object.(*v1alpha1.DistLock)
			if isLock && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return h.RevokeTime != nil }) {
				w.failf("a hold was revoked: %+v", l.Status.Holders)
			}
		}
	})
}

// Once its manifest is correct, each CronJob runs again without any other command. As docs/concepts/guarantees.md
// states, that takes one start timeout for each broken pod spec, however many runs have it.
func TestRandomSchedules_CorrectedCronJobRunsAgain(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		s := spec{StartTimeoutSeconds: nonZero(pick[int32](w, 0, 0, 10, 60, 150)), MaxHoldSeconds: nonZero(pick[int32](w, 0, 0, 0, 100, 400))}
		s.MaxHoldPolicy = pick(w, "", "", v1alpha1.MaxHoldFail)
		s.Capacity = new(pick[int32](w, 1, 1, 2))
		healthy := request{locks: w.withRandomLocks(s), jobShape: jobShape{backoffLimit: 6, ignoresDisruptions: w.chance(0.3)}}
		var schedules []*schedule
		for _, name := range pick(w, []string{"x"}, []string{"x"}, []string{"x", "y"}) {
			c := w.local.startSchedule(name, w.withMistake(s, healthy), pick(w, 1, 1, 3, 10), 2*time.Minute)
			c.runs = append(c.runs, w.local.submitRuns(w.rand.IntN(c.maxActive), c.next)...)
			schedules = append(schedules, c)
		}
		w.delayRate = pick(w, 0, 0, 0.05)
		w.lossRate = pick(w, 0, 0, 0.02)
		for range w.rand.IntN(5) {
			w.runFor(w.randomDuration(pick(w, 20*time.Second, 4*time.Minute)))
			victim := pick(w, schedules...)
			switch pick(w, "disturb", "disturb", "deploy", "waiter", "delete", "unblock") {
			case "disturb":
				w.disturb(victim.runs)
			case "deploy":
				victim.deploy()
			case "waiter":
				w.local.submit(request{kind: job, locks: healthy.locks})
			case "delete":
				pick(w, victim.runs...).deleteJob(false)
			case "unblock":
				w.workThenLosePod(victim.runs[0])
			}
		}
		w.delayRate = 0
		w.lossRate = 0

		bound := 4 * time.Minute // an ungrantable request fails, and the next run is due
		for _, c := range schedules {
			bound += c.repairTime(protocol.StartTimeout(s, true))
			c.apply(healthy)
		}
		hasRunAgain := func(c *schedule) bool {
			return slices.ContainsFunc(c.runs, func(r *request) bool { return r.cronJob == c.cron && r.started() })
		}
		w.within(bound, "each CronJob runs again", func() bool {
			return !slices.ContainsFunc(schedules, func(c *schedule) bool { return !hasRunAgain(c) })
		})
		for _, c := range schedules {
			c.stopped = true
		}
		w.settle()
	})
}

// Obstacles come and go, and deploys change the pod spec. A run fails as outdated only if it has been unable to start
// for the start timeout, and still is.
func TestRandomSchedules_NoRunFailsThatCouldStart(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		s := spec{StartTimeoutSeconds: nonZero(pick[int32](w, 0, 20, 60, 150))}
		run := request{locks: w.withRandomLocks(s), duration: pick(w, time.Second, 90*time.Second)}
		run.jobShape = jobShape{backoffLimit: 6, ignoresDisruptions: w.chance(0.3)}
		run.obstacle = pick(w, "", badImage, missingSecret, rejectedPod, rejectedPod, slowPull, slowInit)
		timeout := protocol.StartTimeout(s, true)
		began := time.Now()
		c := w.local.startSchedule("cron", run, pick(w, 1, 4), min(timeout, time.Minute))
		deployOrDisturb := func(times int, within time.Duration) {
			for range times {
				w.runFor(w.randomDuration(within))
				pick(w, c.deploy, func() { w.disturb(c.runs) })()
			}
		}
		deployOrDisturb(w.rand.IntN(3), timeout)
		w.runFor(w.randomDuration(timeout))

		cleared := time.Now()
		c.next.obstacle = ""
		w.removeObstacles()
		deployOrDisturb(4, 30*time.Second)
		c.stopped = true
		w.settle()

		counts := slices.Contains([]obstacle{badImage, missingSecret, rejectedPod}, run.obstacle) || (run.obstacle == slowPull && s.StartTimeoutSeconds != nil)
		for _, r := range c.runs {
			if r.outcome != v1alpha1.ReasonOutdated {
				continue
			}
			failed := workload.Decision(r.storedJob()).LastTransitionTime.Add(time.Second) // it is truncated
			if !counts || failed.Sub(began) < timeout || failed.Sub(cleared) > yieldTime {
				w.failf("%s has failed as outdated after %s, and its obstacle %q lasted %s", r.name, failed.Sub(began), run.obstacle, cleared.Sub(began))
			}
		}
	})
}

// One replica can revoke a hold, and the other update its Job. The Job records the yield either way.
func TestRandomSchedules_ReplicasAgreeOnYield(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		w.withLocks(withStartTimeout(10), "a")
		w.runFor(w.randomDuration(time.Second))
		w.slowWrites = true
		cron := w.local.createCronJob("cron", "a")
		run := w.local.submitRuns(2, request{locks: "a", cronJob: cron, obstacle: pick(w, badImage, rejectedPod)})[0]
		mark := pick(w, v1alpha1.FirstGrantedAnnotation, v1alpha1.OutdatedAnnotation)
		if mark == v1alpha1.OutdatedAnnotation {
			w.local.editCronJob(cron, changeImage)
		}
		w.within(yieldTime, "the run is requeued", run.wasRevoked)
		w.within(0, "it has "+mark, func() bool { return run.storedJob().Annotations[mark] != "" })
	})
}

// withDelays returns a run that meets every kind of fault, each for less than the lock's start timeout. The time of init
// containers, of scheduling gates, of the Job controller's backoff and, by default, of the wait for a node can be longer.
func (w *world) withDelays(s spec, run request) request {
	timeout := protocol.StartTimeout(s, true)
	inTime := func() time.Duration {
		longest := timeout - 5*time.Second // the Job controller needs the rest
		return pick(w, 0, w.randomDuration(longest), longest)
	}
	run.jobShape = jobShape{completions: pick[int32](w, 1, 2, 3), parallelism: pick[int32](w, 1, 1, 2), backoffLimit: 20, failures: pick(w, 0, 0, 1)}
	switch pick(w, "", "Ignore rule", "long backoff") {
	case "Ignore rule":
		run.ignoresDisruptions = true
	case "long backoff":
		run.pace.backoff = w.randomDuration(maxBackoff - 10*time.Second)
	}
	if w.chance(0.4) {
		run.pace.rejection = inTime
	}
	if w.chance(0.3) {
		run.hasSidecar, run.sidecarStop = true, w.randomDuration(20*time.Second)
	}
	hasGates := w.chance(0.4)
	run.podDelays = func() (delays []delay) {
		if hasGates {
			delays = []delay{{schedulingGates, w.randomDuration(2 * timeout)}, {busyScheduler, w.randomDuration(2 * time.Second)}}
		}
		if s.StartTimeoutSeconds == nil && w.chance(0.3) {
			delays = append(delays, delay{noNode, w.randomDuration(2 * timeout)})
		}
		if w.chance(0.2) {
			return append(delays, delay{slowInit, w.randomDuration(2 * timeout)}, delay{badImage, inTime()})
		}
		return append(delays, delay{pick(w, badImage, missingSecret, slowPull, noNode), inTime()})
	}
	return run
}

// withMistake returns a request that never starts.
func (w *world) withMistake(s spec, r request) request {
	mistake := pick(w, "pod", "pod", "pod", "lock", "permits", "once")
	switch {
	case mistake == "lock":
		r.locks = strings.Replace(r.locks, "a", "typo", 1)
	case mistake == "permits":
		r.permits = 3
	case mistake == "once" && !protocol.IsMultiLock(r.locks):
		r.once = "work"
	case s.StartTimeoutSeconds != nil:
		r.obstacle = pick(w, badImage, missingSecret, rejectedPod, noNode, slowPull)
	default:
		r.obstacle = pick(w, badImage, missingSecret, rejectedPod)
	}
	return r
}
