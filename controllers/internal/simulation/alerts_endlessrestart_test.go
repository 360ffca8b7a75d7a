package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
)

// outgrown is a Job that needs longer than the limit of withMaxHold, so it restarts forever.
func outgrown(locks string) request {
	return request{kind: job, locks: locks, duration: time.Hour}
}

// withMaxHold returns the spec with a limit of one minute, after which a Job is requeued.
func withMaxHold(s spec) spec {
	s.MaxHoldPolicy = v1alpha1.MaxHoldRequeue
	s.MaxHoldSeconds = new(int32(60))
	return s
}

// expectMaxHoldProblem runs the simulation for a period. At each second, the problem must be present, or absent.
func (w *world) expectMaxHoldProblem(want bool, period time.Duration) {
	for range period / time.Second {
		w.runFor(time.Second)
		if got := w.local.exports(metrics.MaxHoldExceeded); got != want {
			w.failf("the problem MaxHoldExceeded is reported: %t, want %t", got, want)
		}
	}
}

// A Job that has outgrown maxHoldSeconds never fails, and no hold or wait is long. Once the Job is older than the lock's
// threshold, the problem is reported without a gap, which would keep the alert from firing.
func TestAlerts_EndlessRestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec spec
		hub  bool
		job  request
		// clockOffset is how far the controller's clock is ahead.
		clockOffset time.Duration
		// meanwhile runs during the Job's first hold. It is optional.
		meanwhile func(w *world)
	}{
		"alone":    {job: outgrown("a")},
		"key":      {spec: spec{PerKey: true}, job: outgrown("a.1")},
		"hub lock": {hub: true, job: outgrown("a")},
		"guest": {
			spec: spec{AllowedNamespaces: []string{guestNamespace}},
			job:  request{kind: job, locks: "a", guest: true, duration: time.Hour},
		},
		"clock ahead":   {job: outgrown("a"), clockOffset: time.Hour},
		"clock behind":  {job: outgrown("a"), clockOffset: -time.Hour},
		"several locks": {job: outgrown("b,a")},
		"far back in the queue": {job: outgrown("a"), meanwhile: func(w *world) {
			w.local.pauseLock("a", 0)
			for range 40 {
				w.local.submit(request{kind: job, locks: "a"})
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.clockOffset = c.clockOffset
				if c.hub {
					w.withHubLock(c.spec)
					w.local.editSpec("a", func(s *spec) { *s = withMaxHold(*s) })
				} else {
					w.withLocks(withMaxHold(c.spec), "a")
				}
				w.local.createLock("b", spec{})
				w.local.setAlertAfter("a", "3m")
				restarting := w.local.start(c.job)
				if c.meanwhile != nil {
					c.meanwhile(w)
				}
				w.expectMaxHoldProblem(false, 170*time.Second)
				w.runFor(15 * time.Second)
				w.expectMaxHoldProblem(true, 2*time.Minute)

				w.local.crashControllers()
				w.local.startControllers()
				w.runFor(30 * time.Second)
				w.expectMaxHoldProblem(true, time.Second)

				restarting.deleteJob(false)
				w.runFor(5 * time.Second)
				w.expectMaxHoldProblem(false, time.Second)
			})
		})
	}
}

// Either lock of a multi-lock Job can stop it if both have the same limit. Their problems have no gaps, whichever does.
func TestAlerts_EndlessRestartUnderTwoLimits(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(withMaxHold(spec{}), "a", "b")
		w.local.setAlertAfter("a", "1m")
		w.local.start(outgrown("a,b"))
		w.runFor(90 * time.Second)
		w.expectMaxHoldProblem(true, 15*time.Minute)
	})
}

// A Job that has only begun to restart does not hide an older one.
func TestAlerts_OldestRestartCounts(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(withMaxHold(spec{}), "a")
		w.local.setAlertAfter("a", "5m")
		w.local.start(outgrown("a"))
		w.runFor(5 * time.Minute)
		w.local.submit(outgrown("a"))
		w.runFor(5 * time.Second)
		w.expectMaxHoldProblem(true, 4*time.Minute)
	})
}

// Each remedy of the runbook ends the problem.
func TestAlerts_EndlessRestartEnds(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(w *world){
		"raised limit":  func(w *world) { w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(7200)) }) },
		"removed limit": func(w *world) { w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = nil }) },
		"policy Fail":   func(w *world) { w.local.editSpec("a", func(s *spec) { s.MaxHoldPolicy = v1alpha1.MaxHoldFail }) },
		"no threshold":  func(w *world) { w.local.setAlertAfter("a", "never") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.withLocks(withMaxHold(spec{}), "a")
				w.local.setAlertAfter("a", "1m")
				w.local.start(outgrown("a"))
				w.runFor(90 * time.Second)
				w.expectMaxHoldProblem(true, time.Second)
				remedy(w)
				w.runFor(time.Minute)
				w.expectMaxHoldProblem(false, time.Minute)
			})
		})
	}
}

// A Job that keeps its progress can finish in several holds. That raises nothing if it happens before the threshold, and
// neither does the finished Job, or an old Job that has only waited.
func TestAlerts_JobFinishesInSeveralHolds(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(withMaxHold(spec{}), "a")
		w.local.setAlertAfter("a", "5m")
		steps := w.local.start(request{kind: job, locks: "a", duration: 40 * time.Second, jobShape: jobShape{completions: 3}})
		w.expectMaxHoldProblem(false, 4*time.Minute)
		if steps.outcome != succeeded || len(steps.runs) <= 3 {
			w.failf("want a success after an interruption, but got %q after %d pods", steps.outcome, len(steps.runs))
		}
		w.local.pauseLock("a", 0)
		w.local.submit(request{kind: job, locks: "a"})
		w.expectMaxHoldProblem(false, 6*time.Minute)
	})
}

// Without an annotation, the shipped rules report an endless restart after six hours, and nothing else does.
func TestAlerts_EndlessRestartFires_Slow(t *testing.T) {
	t.Parallel()
	r := &recording{interval: 5 * time.Minute}
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(1800)), MaxHoldPolicy: v1alpha1.MaxHoldRequeue}, "a")
		w.local.start(outgrown("a"))
		r.record(w, 6*time.Hour+15*time.Minute)
	})
	r.expectAlerts(t, map[time.Duration][]alert{
		6*time.Hour - 5*time.Minute:  nil,
		6*time.Hour + 15*time.Minute: {problemAlert("a", "MaxHoldExceeded")},
	})
}
