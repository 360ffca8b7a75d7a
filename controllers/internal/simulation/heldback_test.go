package simulation

import (
	"cmp"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// heldBackSetups are the kinds of lock that a held-back Job must leave to others. Each returns the Job's locks.
var heldBackSetups = map[string]func(*world) string{
	"mutex": func(w *world) string {
		withMutex(w)
		return "a"
	},
	"multi-lock": func(w *world) string {
		withTwoLocks(w)
		return "a,b"
	},
	"hub": func(w *world) string {
		withHub(w)
		return "a"
	},
}

func forHeldBackSetups(t *testing.T, script func(w *world, locks string)) {
	t.Helper()
	for name, setUp := range heldBackSetups {
		t.Run(name, func(t *testing.T) { scenario(t, func(w *world) { script(w, setUp(w)) }) })
	}
}

func (w *world) expectNoRequests() {
	for _, c := range w.clusters() {
		if l := c.lock("a"); len(l.Status.Holders) > 0 || l.Status.Waiting > 0 {
			w.failf("lock a in %s has %+v", c.name, l.Status)
		}
	}
}

// A held-back waiter is passed, and outlasts its timeout. After it is resumed, it queues behind the others with a new timeout.
func TestHeldBack_Waiter(t *testing.T) {
	t.Parallel()
	forHeldBackSetups(t, func(w *world, locks string) {
		w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
		postponed := w.local.submit(request{kind: job, locks: locks, timeout: 1200})
		w.runFor(3 * time.Second)
		postponed.holdBack()
		w.local.complete(request{kind: job, locks: locks})
		w.staysWaiting(30*time.Minute, postponed)
		w.expectNoRequests()

		w.local.start(request{kind: claim, locks: "a", duration: 30 * time.Second})
		earlier := w.local.submit(request{kind: job, locks: locks, duration: 20 * time.Second})
		w.runFor(3 * time.Second)
		postponed.resume()
		w.within(time.Minute, "the earlier waiter starts", earlier.started)
		w.staysWaiting(10*time.Second, postponed)
		w.within(time.Minute, "the resumed Job succeeds", func() bool { return postponed.outcome == succeeded })
	})
}

// A held-back holder stops and gives up its locks. It then succeeds, although it allows no retry.
func TestHeldBack_Holder(t *testing.T) {
	t.Parallel()
	forHeldBackSetups(t, func(w *world, locks string) {
		holder := w.local.start(request{kind: job, locks: locks, duration: 5 * time.Minute})
		holder.holdBack()
		w.within(2*time.Minute, "the Job stops", func() bool { return !holder.isRunning() })
		w.local.complete(request{kind: job, locks: locks})
		w.runFor(10 * time.Minute)
		w.expectNoRequests()
		w.within(0, "the Job has run only once", func() bool { return len(holder.runs) == 1 })
		holder.resume()
		w.within(7*time.Minute, "the resumed Job succeeds", func() bool { return holder.outcome == succeeded })
	})
}

// A Job that is resumed before its pod is gone still starts again.
func TestHeldBack_ResumedWhileStopping(t *testing.T) {
	t.Parallel()
	forHeldBackSetups(t, func(w *world, locks string) {
		holder := w.local.start(request{kind: job, locks: locks, duration: 2 * time.Minute})
		holder.holdBack()
		w.within(time.Minute, "the hold is revoked", func() bool { return w.local.lock("a").Status.Holders[0].RevokeTime != nil })
		holder.resume()
		w.within(5*time.Minute, "the Job succeeds", func() bool { return holder.outcome == succeeded })
	})
}

// A replica whose cache still shows a Job as held back does not revoke the hold that the Job has got since it was resumed.
func TestHeldBack_StaleCacheSparesResumedJob(t *testing.T) {
	t.Parallel()
	forHeldBackSetups(t, func(w *world, locks string) {
		blocker := w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		postponed := w.local.submit(request{kind: job, locks: locks, duration: 2 * time.Minute})
		w.runFor(2 * time.Second)
		postponed.holdBack()
		w.within(time.Minute, "the lock is free", blocker.ended)
		w.runFor(5 * time.Second)
		w.local.replicas[1].informers["Job"].busyUntil = w.now + time.Minute
		postponed.resume()
		w.within(5*time.Minute, "the Job ends", postponed.ended)
		if postponed.outcome != succeeded || len(postponed.runs) != 1 {
			w.failf("the outcome is %q after %d runs", postponed.outcome, len(postponed.runs))
		}
	})
}

// A holder that is resumed before any replica has seen it held back queues again too, and a later revocation still fails it.
func TestHeldBack_ResumedUnseen(t *testing.T) {
	t.Parallel()
	forHeldBackSetups(t, func(w *world, locks string) {
		holder := w.local.start(request{kind: job, locks: locks, duration: 10 * time.Minute})
		w.local.crashControllers()
		holder.holdBack()
		holder.resume()
		w.local.startControllers()
		w.within(2*time.Minute, "the Job starts again", func() bool { return len(holder.runs) == 2 })
		w.local.revoke("a")
		w.within(time.Minute, "the Job fails", func() bool { return holder.outcome == v1alpha1.ReasonRevoked })
	})
}

// The start timeout does not fail a stuck holder that was held back, even if the controller sees that only afterwards.
func TestHeldBack_StuckHolder(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		limited := withStartTimeout(60)
		limited.MaxHoldPolicy = v1alpha1.MaxHoldFail
		w.withLocks(limited, "a")
		stuck := w.local.submit(request{kind: job, locks: "a", obstacle: badImage})
		w.runFor(2 * time.Second)
		waiter := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(50 * time.Second)
		w.local.crashControllers()
		stuck.holdBack()
		w.runFor(2 * time.Minute)
		w.local.startControllers()
		w.within(time.Minute, "the waiter starts", waiter.started)
		w.within(0, "the held-back Job has not ended", func() bool { return !stuck.ended() })
		w.removeObstacles()
		stuck.resume()
		w.within(time.Minute, "the resumed Job succeeds", func() bool { return stuck.outcome == succeeded })
	})
}

// A held-back Job gives up the locks that it has collected.
func TestHeldBack_PartialHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withTwoLocks(w)
		w.local.start(request{kind: claim, locks: "b", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
		both := w.local.submit(request{kind: job, locks: "b,a", ahead: 600})
		w.runFor(10 * time.Second)
		w.within(0, "the Job has collected b", func() bool { return len(w.local.lock("b").Status.Holders) == 1 })
		both.holdBack()
		w.local.start(request{kind: claim, locks: "b"})
		both.resume()
	})
}

// A resumed Job applies its wait-timeout and if-held to the lock as it is then, also from far back in the queue.
func TestHeldBack_LimitsApplyAfresh(t *testing.T) {
	t.Parallel()
	for reason, r := range map[string]request{v1alpha1.ReasonWaitTimeout: {timeout: 30}, v1alpha1.ReasonLockHeld: {skip: true}} {
		simulate(t, 0, func(w *world) {
			w.local.createLock("a", spec{})
			w.local.submit(request{kind: claim, locks: "a", duration: time.Hour})
			w.local.submitRuns(40, request{locks: "a"})
			r.kind, r.locks = job, "a"
			postponed := w.local.submit(r)
			postponed.holdBack()
			w.startControllers()
			w.runFor(5 * time.Minute)
			w.within(0, "the held-back Job has not ended", func() bool { return !postponed.ended() })
			postponed.resume()
			w.runFor(25 * time.Second)
			w.within(0, "only if-held ends the Job at once", func() bool { return postponed.ended() == r.skip })
			w.within(time.Minute, "the Job gives up", func() bool { return postponed.outcome == reason })
		})
	}
}

// A held-back Job neither supersedes a waiter of its group nor is superseded.
func TestHeldBack_Supersede(t *testing.T) {
	t.Parallel()
	for _, heldBack := range []int{0, 1} {
		simulate(t, 0, func(w *world) {
			w.local.createLock("a", spec{})
			jobs := w.local.submitRuns(2, request{locks: "a", group: "web"})
			jobs[heldBack].holdBack()
			w.startControllers()
			w.within(time.Minute, "the other Job succeeds", func() bool { return jobs[1-heldBack].outcome == succeeded })
			w.staysWaiting(time.Minute, jobs[heldBack])
			w.within(0, "the held-back Job has not ended", func() bool { return !jobs[heldBack].ended() })
		})
	}
}

// A held-back Job raises no alert, even without its lock, and doctor says how to resume it.
func TestHeldBack_IsOnlyNamed(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a", "missing"} {
		withScene(t, func(s *scene) {
			s.local.createLock("a", spec{})
			postponed := s.local.submit(request{kind: job, locks: locks})
			postponed.holdBack()
			s.lock(spec{}, "b")
			s.runFor(20 * time.Minute)
			if problems, _ := s.user.doctor(); len(problems) > 0 {
				s.failf("doctor reports %v", problems)
			}
			for series, value := range s.local.scrape() {
				if value > 0 && (strings.Contains(series, "problem") || strings.Contains(series, "waiters")) {
					s.failf("%s is %v", series, value)
				}
			}
			if locks != "a" {
				s.local.createLock(locks, spec{})
			}
			s.follow(remedy.ResumeJob, func([]string) { postponed.resume() })
			s.within(time.Minute, "the Job starts", postponed.started)
		})
	}
}

// The runs that a template holds back alert from the tenth, and with Forbid from the first. Resuming them ends the alert.
func TestHeldBack_RunsAreBacklog(t *testing.T) {
	t.Parallel()
	for policy, threshold := range map[batchv1.ConcurrencyPolicy]int{batchv1.AllowConcurrent: 10, batchv1.ForbidConcurrent: 1} {
		withScene(t, func(s *scene) {
			s.lock(spec{}, "a")
			s.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
			cron := s.local.editCronJob(s.local.createCronJob("nightly", "a"), func(c *batchv1.CronJobSpec) { c.ConcurrencyPolicy = policy })
			var runs []*request
			for range threshold {
				s.within(0, "there is no alert yet", func() bool { return !s.alertsOnBacklog() })
				run := s.local.submit(request{kind: job, locks: "a", cronJob: cron})
				run.mark(v1alpha1.HeldBackByManifest)
				runs = append(runs, run)
				s.runFor(2 * time.Second)
			}
			s.within(0, "the runs raise an alert", s.alertsOnBacklog)
			s.follow(remedy.ClearHeldBackRuns, func([]string) {
				for _, run := range runs {
					run.resume()
				}
			})
			s.runFor(5 * time.Minute)
			s.within(0, "the runs have succeeded", func() bool { return !s.alertsOnBacklog() && !workload.IsActive(runs[0].storedJob()) })
		})
	}
}

// A held-back waiter leaves the hub's queue while another request is still holding the lock.
func TestHeldBack_LeavesQueueOfHub(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withHub(w)
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		postponed := w.local.submit(request{kind: job, locks: "a"})
		w.within(time.Minute, "the Job waits at the hub", func() bool { return w.hub.lock("a").Status.Waiting == 1 })
		postponed.holdBack()
		w.within(time.Minute, "the Job has left the hub's queue", func() bool { return w.hub.lock("a").Status.Waiting == 0 })
		postponed.resume()
	})
}

// A held-back Job whose hold was removed keeps the next Job waiting until it has stopped.
func TestHeldBack_RunningWithoutHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		running := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute})
		w.local.crashControllers()
		running.holdBack()
		running.runs[0].lostLock = true
		w.local.removeHolds("a")
		next := w.local.submit(request{kind: job, locks: "a"})
		w.local.startControllers()
		w.within(2*time.Minute, "the next Job starts", next.started)
		w.within(0, "the held-back Job has stopped", func() bool { return !running.isRunning() })
		running.resume()
	})
}

// A resumed Job has its priority, also one that it gets afterwards. A revocation still sends it to the end.
func TestHeldBack_ResumedJobHasPriority(t *testing.T) {
	t.Parallel()
	for _, setUp := range []func(*world){withMutex, withHub} {
		scenario(t, func(w *world) {
			setUp(w)
			w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
			urgent := w.local.submit(request{kind: job, locks: "a", ahead: pick[int32](w, 0, 600), suspended: true, duration: time.Minute, jobShape: withRetry})
			routine := w.local.submit(request{kind: job, locks: "a"})
			w.runFor(10 * time.Second)
			urgent.resume()
			w.runFor(10 * time.Second)
			urgent.editJob(func(j *batchv1.Job) { j.Annotations[v1alpha1.AheadAnnotation] = "600s" })
			w.within(2*time.Minute, "the urgent Job starts first", func() bool { return urgent.started() && !routine.started() })
			w.local.revoke("a")
			w.within(2*time.Minute, "the routine Job precedes the restart", func() bool { return routine.started() && len(urgent.runs) == 1 })
		})
	}
}

// A Job that is held back just as it succeeds still supersedes the older ones, also if it was resumed at once.
func TestHeldBack_FinishedJobSupersedes(t *testing.T) {
	t.Parallel()
	for _, isResumed := range []bool{false, true} {
		scenario(t, func(w *world) {
			withMutex(w)
			older := w.local.submit(request{kind: job, locks: "a", group: "web", suspended: true})
			w.runFor(2 * time.Second)
			newer := w.local.start(request{kind: job, locks: "a", group: "web", jobShape: jobShape{sidecarStop: 4 * time.Second}})
			w.runFor(1100 * time.Millisecond)
			newer.holdBack()
			if isResumed {
				newer.resume()
			}
			w.within(time.Minute, "the newer Job succeeds", func() bool { return newer.outcome == succeeded })
			older.resume()
			w.expectRuns(newer)
		})
	}
}

// Holding back does not change which of two Jobs from the same second is the newer one.
func TestHeldBack_OrderWithinSecond(t *testing.T) {
	t.Parallel()
	for _, heldBack := range []int{0, 1} {
		scenario(t, func(w *world) {
			withMutex(w)
			var jobs []*request
			for i := range 2 {
				jobs = append(jobs, w.local.submit(request{kind: job, locks: "a", group: "web", suspended: i == heldBack}))
			}
			w.within(time.Minute, "the other Job ends", jobs[1-heldBack].ended)
			jobs[heldBack].resume()
			w.expectRuns(jobs[1-heldBack:]...)
		})
	}
}

// A newer Job that stays held back does not hide a finished one from an older waiter.
func TestHeldBack_NewestOfThree(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		var jobs []*request
		for _, suspended := range []bool{true, false, true} {
			jobs = append(jobs, w.local.submit(request{kind: job, locks: "a", group: "web", suspended: suspended}))
			w.runFor(10 * time.Second)
		}
		jobs[0].resume()
		w.within(time.Minute, "the oldest Job is superseded", jobs[0].wasSuperseded)
		jobs[2].resume()
	})
}

// A resumed Job inherits the position of the waiter that it supersedes, but its wait and its timeout begin at the resume.
func TestHeldBack_InheritsOnlyPosition(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		w.local.logWaits()
		histories := &sharedStore{objects: store{}}
		w.local.recordHistory(histories)
		holder := w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Minute})
		w.local.submit(deploy())
		w.runFor(5 * time.Second)
		backup := w.local.submit(request{kind: job, locks: "a"})
		newer := w.local.submit(request{kind: job, locks: "a", group: "deploy", timeout: 120, suspended: true})
		w.runFor(9 * time.Minute)
		newer.resume()
		w.expectRuns(holder, newer, backup)
		w.local.waits.checkHistory(histories)
		w.local.waits.checkMetric()
		w.local.apply(change{object: w.storedHistory(histories)})
		for r, wasHeldBack := range map[*request]bool{newer: true, backup: false} {
			past := must((&observer{cluster: w.local}).inspector().ExplainPast(w.ctx, r.storedJob(), lockKey("a"), time.Hour))
			if strings.Contains(past.Part.Answer, "held back") != wasHeldBack {
				w.failf("the answer for %s is: %s", r.name, past.Part.Answer)
			}
		}
	})
}

// A paused run alerts once its CronJob has missed a scheduled time for it, also after a restart of the controller.
func TestHeldBack_PausedRunStopsCronJob(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit  func(*batchv1.CronJobSpec)
		after time.Duration // from a pause at 20 minutes past the hour; zero for never
	}{
		"known zone":   {edit: func(c *batchv1.CronJobSpec) { c.TimeZone = new("Asia/Kolkata") }, after: 10 * time.Minute},
		"unknown zone": {edit: func(*batchv1.CronJobSpec) {}, after: time.Hour},
		"suspended":    {edit: func(c *batchv1.CronJobSpec) { c.Suspend = new(true) }},
		"concurrent":   {edit: func(c *batchv1.CronJobSpec) { c.ConcurrencyPolicy = batchv1.AllowConcurrent }},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				s.lock(spec{}, "a")
				cron := s.local.editCronJob(s.local.createCronJob("backup", "a"), func(spec *batchv1.CronJobSpec) {
					spec.Schedule, spec.ConcurrencyPolicy = "0 * * * *", batchv1.ForbidConcurrent
					c.edit(spec)
				})
				run := s.local.start(request{kind: job, locks: "a", cronJob: cron, scheduledTime: time.Now().Unix(), duration: 2 * time.Hour})
				s.runFor(time.Until(time.Now().Truncate(time.Hour).Add(80 * time.Minute)))
				run.holdBack()
				s.runFor(cmp.Or(c.after, 2*time.Hour) - time.Minute)
				s.within(0, "there is no alert yet", func() bool { return !s.alertsOnBacklog() })
				if c.after == 0 {
					run.deleteJob(false)
					return
				}
				s.local.replaceControllers()
				s.runFor(2 * time.Minute)
				s.within(0, "the run raises an alert", s.alertsOnBacklog)
				s.follow(remedy.ResumeJob, func([]string) { run.resume() })
				s.runFor(5 * time.Second)
				s.within(0, "the alert has ended", func() bool { return !s.alertsOnBacklog() })
				run.deleteJob(false)
			})
		})
	}
}

// alertsOnBacklog reports whether the lock a has that problem. The metric and doctor must agree.
func (s *scene) alertsOnBacklog() bool {
	problems, _ := s.user.doctor()
	inMetrics := s.local.scrape()[`distlock_lock_problem{lock="a",namespace="app",reason="Backlog"}`] == 1
	if inMetrics != (len(problems) > 0) {
		s.failf("the metric says %t, but doctor reports %v", inMetrics, problems)
	}
	return inMetrics
}

// A multi-lock Job does not start if it is held back while the controller is acquiring its locks from an earlier version.
func TestHeldBack_DuringAcquisition(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withTwoLocks(w)
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Second})
		both := w.local.submit(request{kind: job, locks: "a,b"})
		w.runFor(5 * time.Second)
		for _, r := range w.local.replicas {
			r.informers["Job"].busyUntil = w.now + 20*time.Second
		}
		both.holdBack()
		w.staysWaiting(time.Minute, both)
		w.expectNoRequests()
		both.resume()
	})
}

// A revoked Job goes to the end of the queue even if that is the second in which it was resumed.
func TestHeldBack_RevokedInSecondOfResume(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		withMutex(w)
		holder := w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		urgent := w.local.submit(request{kind: job, locks: "a", ahead: 600, suspended: true, duration: time.Minute, jobShape: withRetry})
		last := w.local.submit(request{kind: job, locks: "a"})
		last.editJob(func(j *batchv1.Job) { // as after many Jobs were requeued at once
			j.Annotations[v1alpha1.QueuedAtAnnotation] = time.Now().Add(time.Minute).UTC().Format(metav1.RFC3339Micro)
		})
		w.runFor(time.Second)
		urgent.resume()
		w.within(10*time.Second, "the urgent Job starts", urgent.started)
		w.local.revoke("a")
		w.expectRuns(holder, urgent, last, urgent)
	})
}

// doctor blames neither a held-back Job that is still stopping, nor the controller just after a Job was resumed.
func TestHeldBack_TransitionsAreHealthy(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a")
		postponed := s.local.start(request{kind: job, locks: "a", duration: time.Minute})
		postponed.holdBack()
		s.within(time.Minute, "the Job has stopped", func() bool {
			s.user.checkHealthy(false)
			return workload.StateOf(postponed.storedJob()).IsAtRest()
		})
		s.runFor(time.Minute)
		s.local.crashControllers()
		postponed.resume()
		s.user.checkHealthy(false)
		s.runFor(time.Minute)
		s.within(0, "doctor reports the controller", func() bool { return s.user.reports(diagnosis.ControllerStalled) })
	})
}

// A Job keeps its priority even if it is resumed in the second of its creation, which a replica's estimate of the time can precede.
func TestHeldBack_ResumedAtOnceKeepsPriority(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: job, locks: "a", duration: 30 * time.Second})
		ordinary := w.local.submit(request{kind: job, locks: "a", suspended: true})
		w.runFor(2*time.Second + w.randomDuration(time.Second))
		ordinary.resume() // the replica reads the API server's time, without its fraction
		w.runFor(3*time.Second + w.randomDuration(time.Second))
		urgent := w.local.submit(request{kind: job, locks: "a", ahead: 600, suspended: true})
		w.runFor(100 * time.Millisecond)
		urgent.resume()
		w.within(time.Minute, "the urgent Job starts", urgent.started)
		if ordinary.started() {
			w.failf("the urgent Job has lost its priority")
		}
	})
}
