package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// yieldTime bounds the time from a start timeout to the start of the waiter, as docs/concepts/guarantees.md states.
const yieldTime = 30 * time.Second

func withStartTimeout(seconds int32) spec { return spec{StartTimeoutSeconds: &seconds} }

func (r *request) wasRevoked() bool {
	return r.storedJob().Annotations[v1alpha1.RevokedTokenAnnotation] != ""
}

// exports reports whether the leader's metrics show a problem.
func (c *cluster) exports(problem metrics.Problem) bool {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.liveReplicas()[0].options.Metrics)
	return strings.Contains(fmt.Sprint(must(registry.Gather())), strconv.Quote(string(problem)))
}

// Beside a CronJob that must yield, a healthy waiter starts within one start timeout and yieldTime, for any backlog and
// across restarts.
func TestRandomSchedules_YieldBoundsDelay(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		s, broken := spec{}, request{locks: "a", obstacle: pick(w, badImage, missingSecret, rejectedPod)}
		if w.chance(0.8) {
			s = withStartTimeout(pick[int32](w, 10, 60))
			broken.obstacle = pick(w, broken.obstacle, slowPull)
		}
		s.MaxHoldPolicy = pick(w, "", v1alpha1.MaxHoldFail)
		s.Capacity = nonZero(pick[int32](w, 0, 0, 2))
		w.keepsStartTime = w.chance(0.5)
		healthy := request{kind: pick(w, allKinds...), locks: "a"}
		switch pick(w, "local", "local", "key", "multi-lock", "hub") {
		case "hub":
			w.withHubLock(s)
			healthy.kind = pick(w, boundKinds...)
		case "key":
			s.PerKey = true
			broken.locks, healthy.locks = "a.1", "a.1"
			w.withLocks(s, "a")
		case "multi-lock":
			broken.locks = pick(w, "a,b", "b,a")
			fallthrough
		default:
			w.withLocks(s, "a", "b")
		}
		broken.cronJob, broken.ahead = w.local.createCronJob("broken", broken.locks), pick[int32](w, 0, 0, 600)
		w.local.submitRuns(pick(w, 1, 2, 3, 5, 8, 24), broken)
		timeout := protocol.StartTimeout(s, true)
		for range 2 {
			w.runFor(w.randomDuration(timeout))
			waiter := w.local.submit(healthy)
			if w.chance(0.3) {
				w.after(w.randomDuration(timeout), nil, w.local.replaceControllers)
			}
			w.within(timeout+yieldTime, waiter.name+" starts", waiter.started)
			w.local.deleteFailedJobs()
			w.local.submitRuns(1, broken)
		}
		if w.chance(0.1) { // most of the cost is in running the backlog
			w.removeObstacles()
			w.settle()
		}
	})
}

func (c *cluster) replaceControllers() {
	c.crashControllers()
	c.startControllers()
}

// deleteFailedJobs models failedJobsHistoryLimit: 0.
func (c *cluster) deleteFailedJobs() {
	for _, r := range c.world.requests {
		if r.kind == job && r.ended() && r.outcome != succeeded {
			r.deleteJob(false)
		}
	}
}

func TestYield_WhoYields(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec          spec
		holder        request
		plainJob      bool
		yields, alert bool
	}{
		"bad image":                  {holder: request{obstacle: badImage}, yields: true},
		"slow start":                 {holder: request{obstacle: slowPull}, alert: true},
		"plain Job":                  {holder: request{obstacle: badImage}, plainJob: true, alert: true},
		"FailJob rule":               {holder: request{obstacle: badImage, jobShape: jobShape{failsOnExitCode: true}}, alert: true},
		"zero":                       {spec: withStartTimeout(0), holder: request{obstacle: badImage}, alert: true},
		"timeout, slow plain Job":    {spec: withStartTimeout(600), holder: request{obstacle: slowPull}, plainJob: true, yields: true},
		"timeout, init container":    {spec: withStartTimeout(60), holder: request{obstacle: slowInit}, alert: true},
		"timeout, scheduling gates":  {spec: withStartTimeout(60), holder: request{obstacle: schedulingGates}, alert: true},
		"timeout, running container": {spec: withStartTimeout(60), holder: request{duration: 20 * time.Minute}},
		"semaphore with room":        {spec: spec{Capacity: new(int32(2))}, holder: request{obstacle: badImage}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withLocks(c.spec, "a")
				r := c.holder
				r.locks = "a"
				if !c.plainJob {
					r.cronJob = w.local.createCronJob("cron", "a")
				}
				holder := w.local.submitRuns(1, r)[0]
				w.local.submitRuns(1, request{locks: "a"})
				w.runFor(590 * time.Second)
				w.within(0, "no early yield or alert", func() bool { return !holder.wasRevoked() && !w.local.exports(metrics.HolderNotStarted) })
				w.runFor(time.Minute)
				w.local.submitRuns(1, request{locks: "a"})
				w.runFor(time.Minute)
				if alert := w.local.exports(metrics.HolderNotStarted); holder.wasRevoked() != c.yields || alert != c.alert {
					w.failf("yielded: %t, alert: %t", holder.wasRevoked(), alert)
				}
				w.removeObstacles()
			})
		})
	}
}

// A yield writes two Jobs, and the CronJob's runs keep their order, also after a restart and at a hub.
func TestYield_BacklogKeepsOrder(t *testing.T) {
	t.Parallel()
	for _, atHub := range []bool{false, true} {
		scenario(t, func(w *world) {
			if atHub {
				w.withHubLock(withStartTimeout(100))
			} else {
				w.withLocks(withStartTimeout(100), "a")
			}
			runs := w.local.submitRuns(40, request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: missingSecret})
			healthy := w.local.submit(request{kind: claim, locks: "a", duration: time.Minute})
			written := sets.New[string]()
			w.extraDelay = func(_ *connection, o client.Object) time.Duration {
				if _, isJob := o.(*batchv1.Job); isJob {
					written.Insert(o.GetName())
				}
				return 0
			}
			w.within(2*time.Minute, "the claim is granted", healthy.started)
			w.runFor(10 * time.Second)
			w.within(0, "two Jobs were written", func() bool { return written.Len() == 2 })
			w.local.replaceControllers()
			w.removeObstacles()
			w.within(time.Hour, "the last run starts", runs[len(runs)-1].started)
			for i, work := range w.runs[1:] {
				w.within(0, work.name+" starts in its turn", func() bool { return work.request == runs[i] })
			}
		})
	}
}

// A run that never waits gets its turn, even with a minimum hold time. A holder with Skip is requeued.
func TestYield_TryLocks(t *testing.T) {
	t.Parallel()
	for _, variant := range []string{"requeue", "fail", "multi-lock", "hub"} {
		t.Run(variant, func(t *testing.T) {
			scenario(t, func(w *world) {
				s, healthy := withStartTimeout(60), request{kind: job, locks: "a", skip: true}
				switch variant {
				case "fail":
					s.MaxHoldPolicy = v1alpha1.MaxHoldFail
				case "multi-lock":
					healthy.locks = "a,b"
				}
				if variant == "hub" {
					w.withHubLock(s)
				} else {
					s.MinHoldSeconds = 180
					w.withLocks(s, "a", "b")
				}
				holder := w.local.submitRuns(1, request{locks: "a", skip: true, obstacle: badImage})[0]
				early := w.local.submit(healthy)
				w.runFor(2 * time.Minute)
				w.within(0, "the early run was skipped", func() bool { return early.outcome == v1alpha1.ReasonLockHeld && !holder.wasRevoked() })
				w.local.start(healthy)
				w.removeObstacles()
				want := map[bool]string{false: succeeded, true: v1alpha1.ReasonMaxHoldExceeded}[variant == "fail"]
				w.within(10*time.Minute, "the holder ends as "+want, func() bool { return holder.outcome == want })
				w.runFor(3 * time.Minute)
			})
		})
	}
}

// A yield restarts neither the holder's wait-timeout nor that of the runs that move with it.
func TestYield_KeepsWaitTimeout(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		runs := w.local.submitRuns(3, request{locks: "a", timeout: 100, cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage})
		w.local.submit(request{kind: job, locks: "a", duration: 5 * time.Minute})
		w.runFor(105 * time.Second)
		for _, r := range runs {
			w.within(0, r.name+" has timed out", func() bool { return r.outcome == v1alpha1.ReasonWaitTimeout && r.storedJob().Status.Failed == 1 })
		}
	})
}

// Correcting the CronJob fails its broken runs, whether the first is waiting or holds the lock again without a waiter.
func TestYield_CorrectedCronJob(t *testing.T) {
	t.Parallel()
	for _, backlog := range []int{1, 5} {
		for _, delay := range []time.Duration{0, 2 * time.Minute} {
			scenario(t, func(w *world) {
				s := &scene{world: w}
				s.lock(spec{}, "a")
				cron := w.local.createCronJob("cron", "a")
				runs := w.local.submitRuns(backlog, request{locks: "a", cronJob: cron, obstacle: badImage})
				s.block(request{locks: "a", duration: 20 * time.Second})
				w.within(11*time.Minute, "the healthy Job starts", s.blocked.started)
				s.follow(remedy.RepairYieldedJob, func([]string) {
					w.runFor(delay)
					cron = w.local.editCronJob(cron, changeImage)
				})
				for _, r := range runs {
					w.within(11*time.Minute, r.name+" has failed", func() bool { return r.outcome == v1alpha1.ReasonOutdated })
				}
				w.local.start(request{kind: job, locks: "a", cronJob: cron})
			})
		}
	}
}

// An existing key follows its parent's start timeout.
func TestYield_KeyFollowsParent(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.submitRuns(1, request{locks: "a.1", obstacle: slowPull})
		healthy := w.local.submit(request{kind: job, locks: "a.1"})
		w.staysWaiting(time.Minute, healthy)
		w.local.editSpec("a", func(s *spec) { s.StartTimeoutSeconds = new(int32(30)) })
		w.within(yieldTime, "the healthy Job starts", healthy.started)
		w.removeObstacles()
	})
}

// A maxHoldSeconds that ends each hold before the start timeout does not prevent the yield, or the repair.
func TestYield_AtShorterMaxHold(t *testing.T) {
	t.Parallel()
	for _, policy := range []v1alpha1.MaxHoldPolicy{"", v1alpha1.MaxHoldFail} {
		for _, seconds := range []int32{120, 600} {
			scenario(t, func(w *world) {
				w.withLocks(spec{MaxHoldSeconds: &seconds, MaxHoldPolicy: policy}, "a")
				cron := w.local.createCronJob("cron", "a")
				runs := w.local.submitRuns(4, request{locks: "a", cronJob: cron, obstacle: badImage})
				healthy := w.local.submit(request{kind: job, locks: "a"})
				w.within(time.Duration(seconds)*time.Second+yieldTime, "the healthy Job starts", healthy.started)
				w.local.editCronJob(cron, changeImage)
				w.within(time.Duration(seconds)*time.Second+yieldTime, "the backlog fails", func() bool { return runs[3].outcome == v1alpha1.ReasonOutdated })
			})
		}
	}
}

// A member does not know the maxHoldSeconds of its hub. That limit does not prevent the repair either.
func TestYield_AtShorterMaxHoldOfHub(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(atHub *spec) { atHub.MaxHoldSeconds = new(int32(120)) })
		cron := w.local.createCronJob("cron", "a")
		runs := w.local.submitRuns(4, request{locks: "a", cronJob: cron, obstacle: badImage})
		w.runFor(5 * time.Minute)
		w.local.editCronJob(cron, changeImage)
		w.within(2*time.Minute+yieldTime, "every run fails", func() bool {
			return !slices.ContainsFunc(runs, func(r *request) bool { return r.outcome != v1alpha1.ReasonOutdated })
		})
	})
}

// A deleted pod may have done work, so its Job keeps the lock. The alert reports a replacement that does not start.
func TestYield_AlertAfterPodWasDeleted(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		broken := request{locks: "a", cronJob: w.local.createCronJob("cron", "a"), obstacle: badImage, jobShape: jobShape{backoffLimit: 6}}
		holder := w.local.submitRuns(1, broken)[0]
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(time.Minute)
		holder.controller.pods[0].delete("user")
		w.staysWaiting(11*time.Minute, healthy)
		w.within(0, "the metric shows the holder", func() bool { return w.local.exports(metrics.HolderNotStarted) })
		w.removeObstacles()
	})
}

// No correction fails a manual run, so the scheduled runs do not move back with one.
func TestYield_ManualRunLetsScheduledRunPass(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(withStartTimeout(60), "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Second, jobShape: jobShape{completions: 2, backoffLimit: 1}})
		holder.obstacle = badImage
		healthy := w.local.submit(request{kind: job, locks: "a"})
		w.staysWaiting(2*time.Minute, healthy)
		w.local.revoke("a")
		w.within(time.Minute, "it holds the lock again", func() bool { return healthy.ended() && w.local.holds(holder) })
		w.within(time.Minute+yieldTime, "the next Job starts", w.local.submit(request{kind: job, locks: "a"}).started)
		w.removeObstacles()
	})
}

// Yields do not restart a limit, and the message names it.
func TestYield_LimitsSurvive(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
