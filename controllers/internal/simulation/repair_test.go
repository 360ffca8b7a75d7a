package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// A lone Forbid CronJob needs no waiter to be repaired. Its run fails only after its pod has terminated.
func TestRepair_LoneCronJob(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		w.local.submitRuns(2*v1alpha1.MaxQueue+4, request{locks: "a"})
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
	t.Parallel()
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
	t.Parallel()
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

// A run gets the whole start timeout after its pod's scheduling gates are removed, also from a replica that starts later.
func TestRepair_NotRightAfterGates(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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

// The revocation of an outdated run is retried at once if it conflicts with the writes of other holders.
func TestRepair_BusySemaphore(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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

// A run that has long been slow to start is repaired as soon as its pod turns out to be broken.
func TestRepair_SlowPodBreaksLater(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		cron := w.local.createCronJob("cron", "a")
		run := w.local.queue(request{kind: job, locks: "a", cronJob: cron, obstacle: slowPull})
		w.local.editCronJob(cron, changeImage)
		w.runFor(protocol.DefaultStartTimeout + time.Minute)
		run.controller.pods[0].keepPending(badImage)
		w.within(yieldTime, "the run fails", func() bool { return run.outcome == v1alpha1.ReasonOutdated })
	})
}

// A run whose key can't be created yet has no fault, so a change of its CronJob's lock does not fail it.
func TestRepair_SparesRunWaitingForKey(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "create" {
				return apierrors.NewForbidden(resourceOf(op.written), op.name, errors.New("exceeded quota"))
			}
			return nil
		}
		s := w.local.startSchedule("cron", request{locks: "a.1"}, 1, time.Hour)
		s.apply(request{locks: "a.2"})
		w.staysWaiting(2*protocol.RepairDelay, s.runs[0])
		w.intercept = nil
		w.within(time.Minute, "the run starts", s.runs[0].started)
	})
}

// A run that is too far back in the queue to be read loses its access to the lock. It must still fail once its CronJob has been
// corrected, or no further run would be created.
func TestRepair_UnreadRunBecomesDisallowed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		holder     requestKind
		guestAhead bool
		// followerFirst lets the follower update the lock before the leader sees the change.
		followerFirst bool
	}{
		"behind a waiter":             {holder: claim},
		"the follower has been first": {holder: program, guestAhead: true, followerFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.setLimits(protocol.Limits{StoredQueue: 1})
				w.singleReplica = !c.followerFirst
				w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
				w.local.start(request{kind: c.holder, locks: "a", duration: time.Hour})
				w.local.queue(request{kind: job, locks: "a", guest: c.guestAhead})
				cron := w.local.createGuestCronJob("a")
				run := w.local.queue(request{kind: job, locks: "a", guest: true, cronJob: cron})
				w.runFor(5 * time.Second)
				if c.followerFirst {
					w.pause(w.local.liveReplicas()[0].process, 3*time.Second)
				}
				w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
				corrected := clone(cron)
				corrected.Annotations[v1alpha1.LockAnnotation] = "own"
				must(w.local.update("user", corrected, false))
				w.within(protocol.RepairDelay+time.Minute, "the run fails", func() bool { return run.outcome == v1alpha1.ReasonOutdated })
			})
		})
	}
}

// A multi-lock run that is too far back to be read is also repaired if one of its locks has become too small for it.
func TestRepair_UnreadMultiLockRunExceedsCapacity(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.setLimits(protocol.Limits{MultiLock: 2})
		w.withLocks(spec{Capacity: new(int32(2))}, "a", "b")
		w.local.start(request{kind: claim, locks: "a,b", mode: v1alpha1.Exclusive, duration: time.Hour})
		w.local.submitRuns(w.limits.MultiLock, request{locks: "a,b"})
		s := w.local.startSchedule("cron", request{locks: "a,b", permits: 2}, 1, time.Hour)
		w.runFor(5 * time.Second)
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(1)) })
		s.apply(request{locks: "a,b"})
		w.within(protocol.RepairDelay+time.Minute, "the run fails", func() bool { return s.runs[0].outcome == v1alpha1.ReasonOutdated })
	})
}

// createGuestCronJob stores a CronJob in guestNamespace, which requests a lock in lockNamespace.
func (c *cluster) createGuestCronJob(lock string) *batchv1.CronJob {
	cron := clone(c.createCronJob("cron", lockNamespace+"/"+lock))
	cron.ObjectMeta = metav1.ObjectMeta{Namespace: guestNamespace, Name: cron.Name, Annotations: cron.Annotations, ManagedFields: cron.ManagedFields}
	return must(c.create("user", cron)).(*batchv1.CronJob)
}

// The stuck runs of corrected CronJobs are repaired when they first reach maxHoldSeconds, even if a reconcile is retried across that moment.
func TestRepair_RetryAcrossMaxHold(t *testing.T) {
	t.Parallel()
	const holders = 4 // whose revocations conflict with each other
	for seed := range uint64(8) {
		simulate(t, seed, func(w *world) {
			w.slowWrites = true
			w.extraDelay = func(*connection, client.Object) time.Duration { return 10 * time.Millisecond }
			w.withLocks(spec{Capacity: new(int32(holders)), MaxHoldSeconds: new(int32(30))}, "a")
			var runs []*request
			for i := range holders {
				cron := w.local.createCronJob(fmt.Sprint("cron", i), "a")
				runs = append(runs, w.local.submit(request{kind: job, locks: "a", cronJob: cron, obstacle: badImage}))
				w.runFor(w.randomDuration(150 * time.Millisecond))
			}
			w.runFor(25 * time.Second)
			for _, r := range runs {
				w.local.editCronJob(r.cronJob, changeImage)
			}
			isLeft := func(r *request) bool { return r.outcome != v1alpha1.ReasonOutdated }
			if !w.runUntil(25*time.Second, func() bool { return !slices.ContainsFunc(runs, isLeft) }) {
				w.failf("a run was not repaired at its first limit")
			}
		})
	}
}
