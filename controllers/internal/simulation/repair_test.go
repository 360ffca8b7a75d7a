package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// maxBackoff is the time for which DistLock allows the Job controller to delay the replacement of a lost pod.
const maxBackoff = 10 * time.Minute

// schedule models a CronJob and the CronJob controller.
type schedule struct {
	cluster *cluster
	cron    *batchv1.CronJob
	// next is the request of its next run.
	next request
	// maxActive is how many unfinished runs it can have. One models concurrencyPolicy: Forbid.
	maxActive int
	runs      []*request
	stopped   bool
}

// startSchedule creates a CronJob that is due now and then once per period.
func (c *cluster) startSchedule(name string, run request, maxActive int, period time.Duration) *schedule {
	s := &schedule{cluster: c, cron: c.createCronJob(name, run.locks), maxActive: maxActive}
	s.apply(run)
	var tick func()
	tick = func() {
		if s.stopped {
			return
		}
		if s.active() < s.maxActive {
			s.runs = append(s.runs, c.submit(s.next))
		}
		c.world.after(period, nil, tick)
	}
	tick()
	return s
}

// apply updates the CronJob. Another obstacle stands for another pod spec.
func (s *schedule) apply(run request) {
	next := clone(latest(s.cluster, s.cron))
	next.Annotations = map[string]string{v1alpha1.LockAnnotation: run.locks}
	if run.permits != 0 {
		next.Annotations[v1alpha1.PermitsAnnotation] = strconv.Itoa(int(run.permits))
	}
	if run.once != "" {
		next.Annotations[v1alpha1.OnceAnnotation] = run.once
	}
	if run.obstacle != s.next.obstacle {
		changeImage(&next.Spec)
	}
	next.ManagedFields = managedNow(cronJobFields)
	s.cron = must(s.cluster.update("user", next, false)).(*batchv1.CronJob)
	s.next = run
	s.next.kind = job
	s.next.cronJob = s.cron
}

// deploy changes the pod spec without any effect on the runs.
func (s *schedule) deploy() {
	s.cron = s.cluster.editCronJob(s.cron, changeImage)
	s.next.cronJob = s.cron
}

// reschedule changes the CronJob, but not its pod spec.
func (s *schedule) reschedule() {
	s.cron = s.cluster.editCronJob(s.cron, func(spec *batchv1.CronJobSpec) { spec.Schedule += "*" })
	s.next.cronJob = s.cron
}

// pauseHolder scales the oldest unfinished run to zero for a while.
func (s *schedule) pauseHolder(lasts time.Duration) {
	if i := slices.IndexFunc(s.runs, func(r *request) bool { return !r.ended() }); i >= 0 {
		s.runs[i].scale(0)
		s.cluster.world.runFor(lasts)
		s.runs[i].scale(s.runs[i].parallelism)
	}
}

func (s *schedule) active() (n int) {
	for _, r := range s.runs {
		if !r.ended() {
			n++
		}
	}
	return n
}

// withRandomLocks creates locks with this spec, and returns what a Job requests. It can be a key, a hub lock or two locks.
func (w *world) withRandomLocks(s spec) (locks string) {
	w.keepsStartTime = w.chance(0.5)
	switch pick(w, "local", "local", "key", "multi-lock", "hub") {
	case "hub":
		w.withHubLock(s)
		pick(w, w.hub, w.local).editSpec("a", func(s *spec) { s.MaxHoldSeconds = nil }) // only the other has the limit
	case "key":
		s.PerKey = true
		w.withLocks(s, "a")
		return "a.1"
	case "multi-lock":
		w.withLocks(s, "a", "b")
		return "a,b"
	default:
		w.withLocks(s, "a")
	}
	return "a"
}

// disturb evicts or deletes a pod of one of the runs, or restarts the controllers.
func (w *world) disturb(runs []*request) {
	var pods []*pod
	for _, r := range runs {
		pods = append(pods, r.controller.pods...)
	}
	pods = slices.DeleteFunc(pods, func(p *pod) bool { return !p.mayRun() })
	if len(pods) > 0 && w.chance(0.7) {
		pick(w, (*pod).evict, func(p *pod) { p.delete("user") })(pick(w, pods...))
	}
	if w.chance(0.3) {
		w.local.replaceControllers()
	}
}

// If a CronJob's runs start each pod within the start timeout, DistLock neither fails nor requeues any of them, whatever
// is deployed meanwhile. With if-outdated: Fail, that holds for the deploys that keep the pod spec.
func TestRandomSchedules_NoHarmToRunsThatStart(t *testing.T) {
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

// Once its manifest is correct, each CronJob runs again without any other command. As docs/concepts/guarantees.md
// states, that takes one start timeout for each broken pod spec, however many runs have it.
func TestRandomSchedules_CorrectedCronJobRunsAgain(t *testing.T) {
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

// repairTime returns for how long the unfinished runs can keep the lock after a correction.
func (s *schedule) repairTime(timeout time.Duration) (total time.Duration) {
	byPodSpec := map[string]time.Duration{}
	for _, r := range s.runs {
		if r.ended() {
			continue
		}
		allowed := timeout + yieldTime
		if slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return !p.discarded && (!p.mayRun() || p.stored.DeletionTimestamp != nil) }) {
			allowed += maxBackoff
		}
		image := r.cronJob.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Image
		byPodSpec[image] = max(byPodSpec[image], allowed)
	}
	for _, allowed := range byPodSpec {
		total += allowed
	}
	return total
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

// workThenLosePod lets a broken run work for a few seconds, and then evicts its pod. The replacement is broken again.
func (w *world) workThenLosePod(r *request) {
	cause := r.obstacle
	if cause == "" || r.ended() || !r.cluster.holds(r) {
		return
	}
	r.duration = time.Hour
	r.removeObstacle()
	w.runFor(5 * time.Second)
	r.obstacle = cause
	r.controller.rejectsPods = cause == rejectedPod
	for _, p := range r.controller.pods {
		if p.mayRun() {
			p.evict()
		}
	}
}

// Obstacles come and go, and deploys change the pod spec. A run fails as outdated only if it has been unable to start
// for the start timeout, and still is.
func TestRandomSchedules_NoRunFailsThatCouldStart(t *testing.T) {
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

// A lone Forbid CronJob needs no waiter to be repaired. Its run fails only after its pod has terminated.
func TestRepair_LoneCronJob(t *testing.T) {
	for name, c := range map[string]struct {
		broken request
		// notBefore and within bound when the run fails, if its CronJob is corrected at once.
		notBefore, within time.Duration
		message           string
	}{
		"image":        {request{locks: "a", obstacle: badImage}, 10 * time.Minute, 10*time.Minute + 10*time.Second, "ImagePullBackOff"},
		"FailJob rule": {request{locks: "a", obstacle: missingSecret, jobShape: jobShape{failsOnExitCode: true}}, 10 * time.Minute, 10*time.Minute + 10*time.Second, ""},
		"rejected pod": {request{locks: "a", obstacle: rejectedPod}, 10 * time.Minute, 11 * time.Minute, "no pod was created"},
		"lock name":    {request{locks: "typo"}, time.Minute, 65 * time.Second, "does not exist"},
		"one of two":   {request{locks: "a,typo"}, time.Minute, 65 * time.Second, "does not exist"},
		"permits":      {request{locks: "a", permits: 3}, time.Minute, 65 * time.Second, "more permits"},
		"run-once":     {request{locks: "a", once: "work"}, time.Minute, 65 * time.Second, "spec.remember"},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(spec{Capacity: new(int32(2))}, "a")
				s := w.local.startSchedule("cron", c.broken, 1, time.Minute)
				s.apply(request{locks: "a"})
				run := s.runs[0]
				isDecided := func() bool { return workload.Decision(run.storedJob()) != nil }
				if w.runUntil(c.notBefore-time.Second, isDecided) {
					w.failf("the run has failed early")
				}
				w.within(c.within-c.notBefore, "the run fails", isDecided)
				if c.message != "" {
					w.within(0, "its pods have terminated", func() bool { return !slices.ContainsFunc(run.controller.pods, (*pod).mayRun) })
					w.within(0, "it was not granted the lock again", func() bool { return !w.local.holds(run) })
					w.within(time.Minute, "it is outdated", func() bool { return run.failedWith(v1alpha1.ReasonOutdated, c.message) })
				}
				w.within(70*time.Second, "the next run starts", func() bool { return len(s.runs) > 1 && s.runs[1].started() })
				s.stopped = true
			})
		})
	}
}

// failedWith reports whether a Job has failed with a reason and a part of a message, and counts a failure.
func (r *request) failedWith(reason, message string) bool {
	j := r.storedJob()
	return r.outcome == reason && strings.Contains(workload.Decision(j).Message, message) && j.Status.Failed >= 1
}

// A waiter that only has to wait is never failed, whatever its CronJob requests now.
func TestRepair_BusyLockDoesNotCount(t *testing.T) {
	scenario(t, func(w *world) {
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: 5 * time.Minute})
		s := w.local.startSchedule("cron", request{locks: "a.1"}, 1, time.Hour)
		s.stopped = true
		s.apply(request{locks: "b"})
		w.within(6*time.Minute, "the run starts", s.runs[0].started)
	})
}

// A run that can't be granted is checked even if it is far back in a long queue.
func TestRepair_FarBackInQueue(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		w.local.submitRuns(2*protocol.Limits.StoredQueue+4, request{locks: "a"})
		s := w.local.startSchedule("cron", request{locks: "a", once: "work"}, 1, time.Hour)
		s.stopped = true
		w.runFor(2 * time.Minute)
		s.apply(request{locks: "a"})
		w.within(40*time.Second, "the run fails", s.runs[0].ended)
	})
}

// The waiting runs with the pod spec of an outdated holder fail with it, and never get a pod. Those with another pod spec
// and manual runs get their turn. That also holds if the lock's limit fails the holder, and across a restart.
func TestRepair_BacklogFailsWithHolder(t *testing.T) {
	for _, s := range []spec{{}, {MaxHoldSeconds: new(int32(600)), MaxHoldPolicy: v1alpha1.MaxHoldFail}} {
		scenario(t, func(w *world) {
			w.withLocks(s, "a")
			cron := w.local.createCronJob("cron", "a")
			runs := w.local.submitRuns(40, request{locks: "a", cronJob: cron, obstacle: badImage})
			spared := []*request{
				w.local.submit(request{kind: job, locks: "a", cronJob: cron, manual: true}),
				w.local.submit(request{kind: job, locks: "a", cronJob: w.local.createCronJob("other", "a")}),
				w.local.submit(request{kind: job, locks: "a", cronJob: w.local.editCronJob(cron, changeImage)}),
			}
			w.within(10*time.Minute, "a waiting run fails", func() bool { return workload.Decision(runs[1].storedJob()) != nil })
			w.local.replaceControllers()
			w.runFor(time.Minute)
			for _, r := range runs[1:] {
				w.within(0, r.name+" has failed with the holder", func() bool {
					return r.failedWith(v1alpha1.ReasonOutdated, "ImagePullBackOff") && len(r.controller.pods) == 0
				})
			}
			for _, r := range spared {
				w.within(time.Minute, r.name+" succeeds", func() bool { return r.outcome == succeeded })
			}
		})
	}
}

// An outdated holder lets waiters pass even if admission rejects the failure of every run in a long backlog.
func TestRepair_RejectedBacklogDoesNotKeepHold(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		w.local.submitRuns(100, request{locks: "a", cronJob: cron, obstacle: badImage})
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.local.editCronJob(cron, changeImage)
		w.slowWrites = true
		w.denyJobStatus = true
		w.within(protocol.DefaultStartTimeout, "the healthy Job starts", healthy.started)
	})
}

// No correction fails a manual run, so the scheduled runs do not move back with one.
func TestYield_ManualRunLetsScheduledRunPass(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		cron := w.local.createCronJob("cron", "a")
		w.local.submitRuns(1, request{locks: "a", cronJob: cron, manual: true, obstacle: badImage})
		corrected := w.local.submit(request{kind: job, locks: "a", cronJob: w.local.editCronJob(cron, changeImage)})
		w.within(time.Minute+yieldTime, "the corrected run starts", corrected.started)
		w.removeObstacles()
	})
}

// Work under an earlier hold does not keep a stuck Job from yielding.
func TestYield_AfterWorkUnderEarlierHold(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Second, jobShape: jobShape{completions: 2}})
		holder.obstacle = badImage
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.staysWaiting(2*time.Minute, healthy)
		w.local.revoke("a")
		w.within(time.Minute, "it holds the lock again", func() bool { return healthy.ended() && w.local.holds(holder) })
		w.within(time.Minute+yieldTime, "the next Job starts", w.local.submit(request{kind: job, locks: "a"}).started)
		w.removeObstacles()
	})
}

// A run gets the whole start timeout after its pod's scheduling gates are removed, also from a replica that starts later.
func TestRepair_NotRightAfterGates(t *testing.T) {
	for _, next := range []obstacle{slowPull, noNode, busyScheduler} {
		for _, restarts := range []bool{false, true} {
			scenario(t, func(w *world) {
				w.withLocks(withStartTimeout(60), "a")
				cron := w.local.createCronJob("cron", "a")
				delays := func() []delay { return []delay{{schedulingGates, 5 * time.Minute}, {next, 55 * time.Second}} }
				run := w.local.submit(request{kind: job, locks: "a", cronJob: cron, podDelays: delays})
				w.local.editCronJob(cron, changeImage)
				if restarts {
					w.after(5*time.Minute+5*time.Second, nil, w.local.replaceControllers)
				}
				w.within(7*time.Minute, "the run succeeds after "+string(next), func() bool { return run.outcome == succeeded })
			})
		}
	}
}

// A paused run keeps its lock through a deploy. Afterwards it gets the whole start timeout, also from a new replica.
func TestRepair_PausedRunKeepsLock(t *testing.T) {
	withScene(t, func(s *scene) {
		s.lock(withStartTimeout(60), "a")
		cron := s.local.createCronJob("cron", "a")
		run := s.local.submitRuns(1, request{locks: "a", cronJob: cron, obstacle: rejectedPod})[0]
		run.scale(0)
		s.local.editCronJob(cron, changeImage)
		s.block(request{locks: "a"})
		s.staysWaiting(15*time.Minute, s.blocked)
		s.within(0, "describe names the pause", func() bool {
			return strings.Contains(fmt.Sprint(s.user.describe(run).Problems), "spec.parallelism is 0")
		})
		s.follow(remedy.ScaleUpJob, func([]string) { run.scale(1) })
		s.local.replaceControllers()
		s.staysWaiting(55*time.Second, s.blocked)
		s.removeObstacles()
		s.within(time.Minute, "the run succeeds", func() bool { return run.outcome == succeeded })
	})
}

// maxHoldSeconds ends the hold of a paused run, which does not count as stuck.
func TestRepair_PausedRunAtMaxHold(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{StartTimeoutSeconds: new(int32(20)), MaxHoldSeconds: new(int32(100))}, "a")
		cron := w.local.createCronJob("cron", "a")
		run := w.local.submitRuns(1, request{locks: "a", cronJob: cron, obstacle: rejectedPod})[0]
		run.scale(0)
		w.local.editCronJob(cron, changeImage)
		w.within(2*time.Minute, "the waiter starts", w.local.submit(request{kind: job, locks: "a"}).started)
		run.scale(1)
		w.removeObstacles()
		w.within(time.Minute, "the run succeeds", func() bool { return run.outcome == succeeded })
	})
}

// With a deadline below the start timeout, each run of a corrected CronJob's backlog keeps the lock until its deadline.
// The manual names three cures.
func TestRepair_DeadlineBelowStartTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		spec                     spec
		failsIfOutdated, command bool
		blocks                   time.Duration
	}{
		"no cure":               {blocks: 20 * time.Minute},
		"if-outdated":           {failsIfOutdated: true, blocks: 5 * time.Minute},
		"shorter start timeout": {spec: withStartTimeout(120), blocks: 2 * time.Minute},
		"advised command":       {command: true, blocks: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				s.lock(c.spec, "a")
				began := s.now
				cron := s.local.createCronJob("cron", "a")
				s.local.submitRuns(4, request{locks: "a", cronJob: cron, obstacle: badImage, failsIfOutdated: c.failsIfOutdated, jobShape: jobShape{deadlineSeconds: 300}})
				s.block(request{locks: "a", cronJob: s.local.editCronJob(cron, changeImage)})
				s.staysWaiting(began+c.blocks-5*time.Second-s.now, s.blocked)
				if c.command {
					s.runAdvisedCommands()
				}
				s.within(yieldTime, "the corrected run starts", s.blocked.started)
				t.Logf("the lock was blocked for %.0f seconds", (s.now - began).Seconds())
			})
		})
	}
}

// A deploy fails no run because a quota was full earlier.
func TestRepair_RecoveredRunsStart(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		runs := w.local.submitRuns(4, request{locks: "a", cronJob: cron, obstacle: rejectedPod})
		w.within(11*time.Minute, "the first run yields", runs[0].wasRevoked)
		w.removeObstacles()
		w.local.editCronJob(cron, changeImage)
		for _, r := range runs {
			w.within(time.Minute, r.name+" starts", r.started)
		}
	})
}

// Yields do not restart a limit, and the message names it.
func TestYield_LimitsSurvive(t *testing.T) {
	for limit, c := range map[string]struct {
		spec  spec
		shape jobShape
	}{
		"activeDeadlineSeconds (1500)": {shape: jobShape{deadlineSeconds: 1500}},
		"maxHoldSeconds (1500)":        {spec: spec{MaxHoldSeconds: new(int32(1500)), MaxHoldPolicy: v1alpha1.MaxHoldFail}},
	} {
		scenario(t, func(w *world) {
			w.withLocks(c.spec, "a")
			run := w.local.submitRuns(1, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: rejectedPod, jobShape: c.shape})[0]
			for range 3 {
				w.within(0, "the run has not failed yet", func() bool { return !run.ended() })
				healthy := w.local.submit(request{kind: job, locks: "a"})
				w.within(11*time.Minute, "the healthy Job ends", healthy.ended)
				w.local.replaceControllers()
			}
			w.within(time.Minute, "the run has failed", func() bool { return run.failedWith(v1alpha1.ReasonMaxHoldExceeded, limit) })
		})
	}
}

// A Job whose pod has run keeps its lock, even if an Ignore rule hides that pod from its status and from a new replica.
func TestYield_NotAfterWork(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		scenario(t, func(w *world) {
			w.withLocks(withStartTimeout(60), "a")
			holder := w.local.submitRuns(1, request{locks: "a", obstacle: badImage, jobShape: jobShape{ignoresDisruptions: true}})[0]
			w.runFor(20 * time.Second)
			w.workThenLosePod(holder)
			w.runFor(30 * time.Second)
			if restarts {
				w.local.replaceControllers()
			}
			w.staysWaiting(5*time.Minute, w.local.submit(request{kind: job, locks: "a"}))
			holder.duration = time.Second
			w.removeObstacles()
		})
	}
}

// The start timeout counts from the end of the last init container.
func TestYield_AfterLongInitContainer(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		holder := w.local.submitRuns(1, request{locks: "a", obstacle: slowInit})[0]
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(5 * time.Minute)
		holder.controller.pods[0].edit("kubelet", func(p *corev1.Pod) {
			exit := &corev1.ContainerStateTerminated{}
			exit.FinishedAt.Time = time.Now()
			p.Status.InitContainerStatuses[0].State = corev1.ContainerState{Terminated: exit}
		})
		w.runFor(55 * time.Second)
		w.within(0, "the holder keeps the lock", func() bool { return !holder.wasRevoked() })
		w.within(yieldTime, "the healthy Job starts", healthy.started)
		w.removeObstacles()
	})
}

// One lock with strict order keeps a Job from yielding on its other locks.
func TestYield_StrictOrderOnOtherLock(t *testing.T) {
	scenario(t, func(w *world) {
		w.local.createLock("b", withStartTimeout(0))
		w.withLocks(withStartTimeout(5), "a")
		w.local.submitRuns(1, request{locks: "a,b", obstacle: badImage})
		w.staysWaiting(2*time.Minute, w.local.submit(request{kind: job, locks: "a"}))
		w.removeObstacles()
	})
}

// A new replica lets a Job with an Ignore rule yield if it has never had a pod. It counts the start timeout again, because
// such a Job can have lost a pod a moment ago without any trace.
func TestYield_IgnoreRuleAfterRestart(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		w.local.submitRuns(1, request{locks: "a", obstacle: rejectedPod, jobShape: jobShape{ignoresDisruptions: true}})
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(30 * time.Second)
		w.local.replaceControllers()
		w.staysWaiting(55*time.Second, healthy)
		w.within(yieldTime, "the healthy Job starts", healthy.started)
		w.removeObstacles()
	})
}

// One replica can revoke a hold, and the other update its Job. The Job records the yield either way.
func TestRandomSchedules_ReplicasAgreeOnYield(t *testing.T) {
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

// The revocation of an outdated run is retried at once if it conflicts with the writes of other holders.
func TestRepair_BusySemaphore(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(20))}, "a")
		cron := w.local.createCronJob("cron", "a")
		run := w.local.submitRuns(1, request{locks: "a", cronJob: cron, obstacle: badImage})[0]
		w.local.editCronJob(cron, changeImage)
		w.runFor(protocol.DefaultStartTimeout - 4*time.Second)
		w.slowWrites = true
		w.extraDelay = func(*connection, client.Object) time.Duration { return 20 * time.Millisecond }
		for end := w.now + 7*time.Second; w.now < end && !run.ended(); w.runFor(w.randomDuration(500 * time.Millisecond)) {
			w.local.submit(request{kind: program, locks: "a", duration: 300 * time.Millisecond})
		}
		w.within(10*time.Second, "the run fails", run.ended)
	})
}

// A run that loses its CronJob before it has failed is an ordinary Job.
func TestRepair_OrphanedRun(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		run := w.local.submitRuns(1, request{locks: "a", cronJob: cron, obstacle: badImage})[0]
		w.local.editCronJob(cron, changeImage)
		w.within(11*time.Minute, "the run is requeued", run.wasRevoked)
		run.editJob(func(j *batchv1.Job) { j.OwnerReferences = nil })
		w.runFor(time.Minute)
		w.removeObstacles()
		w.within(time.Minute, "the run starts", run.started)
	})
}

// A holder has no pod once it is suspended. A replica whose cache does not show the suspension yet must not conclude
// that the holder is stuck, and fail the backlog.
func TestRepair_StaleJobSparesBacklog(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		runs := w.local.submitRuns(3, request{locks: "a", cronJob: cron, obstacle: slowInit})
		w.local.editCronJob(cron, changeImage)
		w.runFor(15*time.Minute - 5*time.Second)
		for _, r := range w.local.replicas {
			r.informers["Job"].busyUntil = w.now + 20*time.Second
		}
		runs[0].editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
		w.runFor(time.Minute)
		w.removeObstacles()
		for _, r := range runs {
			w.within(time.Minute, r.name+" succeeds", func() bool { return r.outcome == succeeded })
		}
	})
}
