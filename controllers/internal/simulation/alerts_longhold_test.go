package simulation

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// longHold is a kind of hold that is meant to last for days.
type longHold struct {
	// page is the recipe in docs/. The locks a and b get its value of alert-after.
	page string
	spec spec
	hub  bool
	// holder is submitted twice, so that one request waits. With paused, both do.
	holder request
	paused bool
}

var longHolds = map[string]longHold{
	"leader":               {page: "services/leader-election.md", holder: request{kind: program, locks: "a"}},
	"leader for each key":  {page: "services/leader-election.md", spec: spec{PerKey: true}, holder: request{kind: program, locks: "a.1"}},
	"part of a quorum":     {page: "services/quorum.md", holder: request{kind: program, locks: "a"}},
	"session's heartbeat":  {page: "services/load.md", spec: spec{PerKey: true}, holder: request{kind: program, locks: "a.client"}},
	"reservation":          {page: "scripts/environments.md", holder: request{kind: claim, locks: "a"}},
	"reservation of slot":  {page: "scripts/environments.md", spec: spec{Slots: []string{"a1"}}, holder: request{kind: claim, locks: "a"}},
	"reservation of key":   {page: "scripts/environments.md", spec: spec{PerKey: true}, holder: request{kind: claim, locks: "a.1"}},
	"pause":                {page: "scripts/environments.md", paused: true, holder: request{kind: job, locks: "a"}},
	"Job":                  {page: "locks/time-limits.md", holder: request{kind: job, locks: "a"}},
	"Job with two locks":   {page: "locks/time-limits.md", holder: request{kind: job, locks: "a,b"}},
	"Job with a hub's key": {page: "locks/time-limits.md", spec: spec{PerKey: true}, hub: true, holder: request{kind: job, locks: "a.1"}},
	"Job of a guest": {
		page: "locks/time-limits.md", spec: spec{AllowedNamespaces: []string{guestNamespace}}, holder: request{kind: job, locks: "a", guest: true},
	},
}

func (c *cluster) setAlertAfter(name, value string) {
	l := clone(c.lock(name))
	l.Annotations = map[string]string{v1alpha1.AlertAfterAnnotation: value}
	must(c.update("admin", l, false))
}

// scrapes returns the metrics of each cluster, once the hold has outlasted the controller's own timers.
func (h longHold) scrapes(t *testing.T, alertAfter string) (all []scrape) {
	t.Helper()
	simulate(t, 0, func(w *world) {
		if h.hub {
			w.withHubLock(h.spec)
		} else {
			w.withLocks(h.spec, "a", "b")
		}
		for _, c := range w.clusters() {
			for _, l := range c.list("DistLock") {
				c.setAlertAfter(l.GetName(), alertAfter)
			}
		}
		if h.paused {
			w.local.pauseLock("a", 0)
			w.runFor(time.Second)
		}
		h.holder.duration = time.Hour
		w.local.submit(h.holder)
		w.local.submit(h.holder)
		w.runFor(16 * time.Minute)
		for _, c := range w.clusters() {
			if len(c.lock(protocol.LockNames(h.holder.locks)[0]).Status.Holders) == 0 {
				w.failf("the lock is not held in %s", c.name)
			}
			all = append(all, c.scrape())
		}
	})
	return all
}

// With the annotation from its recipe, a hold and its waiter raise no alert if they stay as they are for a week.
func TestAlerts_LongHoldIsSilent_Slow(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	annotation := regexp.MustCompile(`distlock\.dev/alert-after(?:=|: )(\w+)`)
	for name, h := range longHolds {
		t.Run(name, func(t *testing.T) {
			setting := annotation.FindSubmatch(readSource(t, "docs/"+h.page))
			if setting == nil {
				t.Fatalf("%s does not set alert-after", h.page)
			}
			for _, s := range h.scrapes(t, string(setting[1])) {
				r := &recording{interval: day, scrapes: slices.Repeat([]scrape{s}, 8)}
				r.expectAlerts(t, map[time.Duration][]alert{8 * day: nil})
			}
		})
	}
}

// An existing key follows the threshold of its parent, unless it has its own.
func TestAlerts_ThresholdOfKey(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: job, locks: "a.1", duration: time.Hour})
		for _, step := range []struct {
			lock, alertAfter string
			want             float64
		}{
			{lock: "a", alertAfter: "2h", want: 7200},
			{lock: "a", alertAfter: "", want: 0},
			{lock: "a.1", alertAfter: "1h", want: 3600},
			{lock: "a", alertAfter: "never", want: 3600},
		} {
			w.local.setAlertAfter(step.lock, step.alertAfter)
			w.runFor(time.Second)
			if got := w.local.scrape()[`distlock_alert_after_seconds{lock="a.1",namespace="app"}`]; got != step.want {
				w.failf("after %+v, the key's threshold is %v", step, got)
			}
		}
	})
}

// The threshold of a parent also decides when the skipped runs on its key become a problem.
func TestAlerts_SkippedRunsOnKey(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		s.lock(spec{PerKey: true}, "a")
		s.addCronJob().Annotations[v1alpha1.LockAnnotation] = "a.1"
		s.local.setAlertAfter("a", "1m")
		s.local.start(request{kind: claim, locks: "a.1", duration: time.Hour})
		skipRuns := func() {
			for range 3 {
				s.block(request{locks: "a.1", scheduled: true, skip: true, scheduledTime: time.Now().Unix()})
				s.blocked.deleted = true // by the controller
				s.runFor(time.Minute)
			}
		}
		skipRuns()
		problems, _ := s.user.doctor()
		if !slices.ContainsFunc(problems, func(p diagnosis.Problem) bool { return p.Reason == diagnosis.RunsSkipped }) {
			w.failf("doctor reports only %v", problems)
		}
		defer s.local.recordHistory(&sharedStore{objects: store{}})()
		skipRuns()
		w.within(time.Minute, "the metric shows the skipped runs", func() bool { return w.local.exports(metrics.RunsSkipped) })
	})
}
