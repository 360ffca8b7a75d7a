package simulation

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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
		postponed := w.local.submit(request{kind: job, locks: locks, timeout: 1200, ahead: 600})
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
			alerts := func() bool {
				problems, _ := s.user.doctor()
				inMetrics := s.local.scrape()[`distlock_lock_problem{lock="a",namespace="app",reason="Backlog"}`] == 1
				if inMetrics != (len(problems) > 0) {
					s.failf("the metric says %t, but doctor reports %v", inMetrics, problems)
				}
				return inMetrics
			}
			var runs []*request
			for range threshold {
				s.within(0, "there is no alert yet", func() bool { return !alerts() })
				run := s.local.submit(request{kind: job, locks: "a", cronJob: cron})
				run.mark(v1alpha1.HeldBackByManifest)
				runs = append(runs, run)
				s.runFor(2 * time.Second)
			}
			s.within(0, "the runs raise an alert", alerts)
			s.follow(remedy.ClearHeldBackRuns, func([]string) {
				for _, run := range runs {
					run.resume()
				}
			})
			s.runFor(5 * time.Minute)
			s.within(0, "the runs have succeeded", func() bool { return !alerts() && !workload.IsActive(runs[0].storedJob()) })
		})
	}
}
