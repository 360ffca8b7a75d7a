package simulation

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func notFoundAlert(lock string) alert {
	return alert{name: "DistLockNotFound", namespace: lockNamespace, lock: lock}
}

func hiddenLockAlert(lock string) alert {
	return alert{name: "DistLockNotFound", namespace: guestNamespace, lock: lockNamespace + "/" + lock}
}

func problemAlert(lock, reason string) alert {
	return alert{name: "DistLockProblem", namespace: lockNamespace, lock: lock, reason: reason}
}

// guestAlerts returns the alerts about a guest's request for the lock a, in both namespaces.
func guestAlerts(reason string) []alert {
	return []alert{{name: "DistLockProblem", namespace: guestNamespace, lock: lockNamespace + "/a", reason: reason}, problemAlert("a", reason)}
}

// neverRuns is one way in which a Job can wait forever.
type neverRuns struct {
	// spec is that of the lock a, which can be a hub lock. There is also a local mutex b.
	spec spec
	hub  bool
	// before runs before the Job is created, and after once it is waiting. Both are optional.
	before, after func(s *scene)
	job           request
	// cause is what describe says about one of the Job's locks.
	cause diagnosis.Cause
	want  []alert
	// correct ends the alerts. By default, the Job is deleted.
	correct func(s *scene)
}

func changeLock(edit func(*spec)) func(*scene) {
	return func(s *scene) { s.local.editSpec("a", edit) }
}

func changeAtHub(edit func(*spec)) func(*scene) {
	return func(s *scene) { s.hub.editSpec("a", edit) }
}

func allowGuests(l *spec) { l.AllowedNamespaces = []string{guestNamespace} }

func exhaustTokens(s *scene) { s.local.raise("a", v1alpha1.MaxToken) }

func beginDeletion(s *scene) {
	l := clone(s.local.lock("a"))
	l.DeletionTimestamp = new(metav1.Now())
	must(s.local.update("admin", l, false))
}

// rejectUpdateOfKey creates the key a.1, and changes its parent while a policy rejects the key's update.
func rejectUpdateOfKey(s *scene) {
	s.local.complete(request{kind: claim, locks: "a.1"})
	s.local.forbidLockWrites("denied by a policy")
	s.undo = s.local.allowLockWrites
	s.local.editSpec("a", func(l *spec) { l.LockDelaySeconds = 1 })
}

// fillQueue holds the lock a, and adds more waiters than a reconcile reads.
func fillQueue(s *scene) {
	s.setLimits(protocol.Limits{StoredQueue: 2})
	for range 8 {
		s.local.submit(request{kind: job, locks: "a", mode: v1alpha1.Exclusive, duration: time.Hour})
	}
}

var (
	rejectedAtA = []alert{problemAlert("a", "RequestRejected")}
	hubRejectsA = []alert{problemAlert("a", "HubRejected")}
	repairOfA   = []alert{problemAlert("a", "repair")}
)

var neverRunning = map[string]neverRuns{
	"missing lock": {
		job: request{locks: "c"}, cause: diagnosis.CauseMissing, want: []alert{notFoundAlert("c")},
		correct: func(s *scene) { s.local.createLock("c", spec{}) },
	},
	"lock being deleted": {before: beginDeletion, job: request{locks: "a"}, cause: diagnosis.CauseDeleted, want: repairOfA},
	"no token left":      {before: exhaustTokens, job: request{locks: "a"}, cause: diagnosis.CauseNoToken, want: repairOfA},
	"too many permits": {
		spec: spec{Capacity: new(int32(1))}, job: request{locks: "a", permits: 2, skip: true}, cause: diagnosis.CauseRejected, want: rejectedAtA,
		correct: changeLock(func(l *spec) { l.Capacity = new(int32(2)) }),
	},
	"capacity lowered, far back in the queue": {
		spec: spec{Capacity: new(int32(2))}, before: fillQueue, job: request{locks: "a", permits: 2}, cause: diagnosis.CauseRejected, want: rejectedAtA,
		after:   changeLock(func(l *spec) { l.Capacity = new(int32(1)) }),
		correct: changeLock(func(l *spec) { l.Capacity = new(int32(2)) }),
	},
	"no run-once records": {
		job: request{locks: "a", once: "w"}, cause: diagnosis.CauseRejected, want: rejectedAtA,
		correct: changeLock(func(l *spec) { l.Remember = 2 }),
	},
	"invalid request": {before: fillQueue, job: request{locks: "a", mode: "Sideways"}, cause: diagnosis.CauseRejected, want: rejectedAtA},

	"key, parent without keys": {
		job: request{locks: "a.1"}, cause: diagnosis.CauseMissing, want: []alert{notFoundAlert("a.1")},
		correct: changeLock(func(l *spec) { l.PerKey = true }),
	},
	"key, not created": {
		spec: spec{PerKey: true}, job: request{locks: "a.1"}, cause: diagnosis.CauseKeyNotCreated, want: []alert{notFoundAlert("a.1")},
		before:  func(s *scene) { s.reject("DistLock") },
		correct: func(s *scene) { s.undo() },
	},
	"key, update is rejected": {
		spec: spec{PerKey: true}, job: request{locks: "a.1"}, cause: diagnosis.CauseFree, want: []alert{problemAlert("a.1", "repair")},
		before: rejectUpdateOfKey, correct: func(s *scene) { s.undo() },
	},
	"several, update of a key is rejected": {
		spec: spec{PerKey: true}, job: request{locks: "b,a.1"}, cause: diagnosis.CauseFree, want: []alert{problemAlert("a.1", "repair")},
		before: rejectUpdateOfKey, correct: func(s *scene) { s.undo() },
	},
	"parent": {
		spec: spec{PerKey: true}, job: request{locks: "a", skip: true}, cause: diagnosis.CauseMissing, want: []alert{notFoundAlert("a")},
		correct: changeLock(func(l *spec) { l.PerKey = false }),
	},
	"several, one is a parent": {spec: spec{PerKey: true}, job: request{locks: "b,a"}, cause: diagnosis.CauseMissing, want: []alert{notFoundAlert("a")}},
	"key, too many permits": {
		spec: spec{PerKey: true, Capacity: new(int32(1))}, job: request{locks: "a.1", permits: 2},
		cause: diagnosis.CauseRejected, want: []alert{problemAlert("a.1", "RequestRejected")},
	},

	"several, one is missing":       {job: request{locks: "a,c"}, cause: diagnosis.CauseMissing, want: []alert{notFoundAlert("c")}},
	"several, one is being deleted": {before: beginDeletion, job: request{locks: "b,a"}, cause: diagnosis.CauseDeleted, want: repairOfA},
	"several, one has no token":     {before: exhaustTokens, job: request{locks: "b,a"}, cause: diagnosis.CauseNoToken, want: repairOfA},
	"several, one is a hub lock":    {hub: true, job: request{locks: "b,a"}, cause: diagnosis.CauseRejected, want: rejectedAtA},

	"guest, not allowed": {
		job: request{locks: "a", guest: true}, cause: diagnosis.CauseRejected, want: []alert{hiddenLockAlert("a")},
		correct: changeLock(allowGuests),
	},
	"guest, not allowed by the parent": {
		spec: spec{PerKey: true}, job: request{locks: "a.1", guest: true}, cause: diagnosis.CauseRejected, want: []alert{hiddenLockAlert("a.1"), notFoundAlert("a.1")},
		correct: changeLock(allowGuests),
	},
	"guest, missing lock": {job: request{locks: "c", guest: true}, cause: diagnosis.CauseMissing, want: []alert{hiddenLockAlert("c"), notFoundAlert("c")}},
	"guest, out of scope": {
		job: request{locks: "c", guest: true}, cause: diagnosis.CauseMissing, want: []alert{hiddenLockAlert("c"), notFoundAlert("c")},
		before: func(s *scene) { s.local.setScope(guestNamespace) },
	},
	"guest, only Shared is allowed": {
		spec: spec{Capacity: new(int32(2)), AllowedNamespaces: []string{v1alpha1.AnyNamespace}}, before: fillQueue,
		job: request{locks: "a", guest: true, mode: v1alpha1.Exclusive}, cause: diagnosis.CauseRejected, want: guestAlerts("RequestRejected"),
		correct: changeLock(allowGuests),
	},
	"guest, too many permits": {
		spec: spec{Capacity: new(int32(2)), AllowedNamespaces: []string{v1alpha1.AnyNamespace}},
		job:  request{locks: "a", guest: true, permits: 3}, cause: diagnosis.CauseRejected, want: guestAlerts("RequestRejected"),
	},
	"guest, rejected by the hub": {
		spec: spec{Slots: []string{"a1"}, AllowedNamespaces: []string{guestNamespace}}, hub: true,
		job: request{locks: "a", guest: true, permits: 2}, cause: diagnosis.CauseHubRejected, want: guestAlerts("HubRejected"),
	},

	"hub, unreachable": {
		hub: true, job: request{locks: "a"}, cause: diagnosis.CauseHubUnavailable, want: []alert{{name: "DistLockHubUnreachable"}},
		before:  func(s *scene) { s.partition(11 * time.Minute) },
		correct: func(s *scene) { s.runFor(time.Minute) },
	},
	"hub, unknown": {
		spec: spec{Hub: &v1alpha1.Hub{Name: "typo"}}, job: request{locks: "a"}, cause: diagnosis.CauseHubUnavailable, want: []alert{problemAlert("a", "UnknownHub")},
		correct: changeLock(func(l *spec) { l.Hub = nil }),
	},
	"hub, controller down": {
		hub: true, job: request{locks: "a"}, cause: diagnosis.CauseHubUnavailable, want: []alert{problemAlert("a", "HubUnavailable")},
		before:  func(s *scene) { s.hub.crashControllers() },
		correct: func(s *scene) { s.hub.startControllers() },
	},
	"hub, member not allowed": {
		hub: true, job: request{locks: "a"}, cause: diagnosis.CauseHubRejected, want: hubRejectsA,
		before:  changeAtHub(func(l *spec) { l.AllowedNamespaces = nil }),
		correct: changeAtHub(func(l *spec) { l.AllowedNamespaces = []string{memberNamespace} }),
	},
	"hub, names another hub": {
		hub: true, job: request{locks: "a"}, cause: diagnosis.CauseHubRejected, want: hubRejectsA,
		before: changeAtHub(func(l *spec) { l.Hub = &v1alpha1.Hub{Name: "other"} }),
	},
	"hub, names a pause": {hub: true, job: request{locks: "a", duringPause: "fix"}, cause: diagnosis.CauseRejected, want: rejectedAtA},
	"hub, too many permits": {
		spec: spec{Slots: []string{"a1"}}, hub: true, job: request{locks: "a", permits: 2}, cause: diagnosis.CauseHubRejected, want: hubRejectsA,
	},
	"hub, tokens too low": {
		hub: true, job: request{locks: "a"}, cause: diagnosis.CauseHubRejected, want: hubRejectsA,
		before:  func(s *scene) { s.local.raise("a", memberToken) },
		correct: func(s *scene) { s.hub.raise("a", memberToken) },
	},
}

// arrange blocks the Job.
func (n neverRuns) arrange(w *world) *scene {
	s := &scene{world: w}
	if n.hub {
		s.hubLock(n.spec)
	} else {
		s.lock(n.spec, "a")
	}
	s.local.createLock("b", spec{})
	if n.before != nil {
		n.before(s)
	}
	s.runFor(2 * time.Second)
	s.block(n.job)
	if n.after != nil {
		s.runFor(10 * time.Second)
		n.after(s)
	}
	return s
}

// A Job that can never run raises an alert within ten minutes, and the alert ends with the correction.
func TestAlerts_JobCanNeverRun_Slow(t *testing.T) {
	t.Parallel()
	for name, n := range neverRunning {
		t.Run(name, func(t *testing.T) {
			r := &recording{interval: 15 * time.Second}
			simulate(t, 0, func(w *world) {
				s := n.arrange(w)
				r.record(w, 10*time.Minute)
				explained := s.user.describe(s.blocked).Locks
				if !slices.ContainsFunc(explained, func(l plugintest.LockExplanation) bool { return l.Cause == n.cause }) {
					w.failf("want the cause %s, but describe says %+v", n.cause, explained)
				}
				if n.correct != nil {
					n.correct(s)
				} else {
					s.blocked.deleteJob(false)
				}
				r.record(w, 3*time.Minute)
			})
			r.expectAlerts(t, map[time.Duration][]alert{10 * time.Minute: n.want, 13 * time.Minute: nil})
		})
	}
}

// An alert fires and keeps firing although the leader crashes every four minutes, and each election takes half a minute.
func TestAlerts_LeaderChanges_Slow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"missing lock", "too many permits", "no token left"} {
		t.Run(name, func(t *testing.T) {
			r := &recording{interval: 30 * time.Second}
			simulate(t, 0, func(w *world) {
				neverRunning[name].arrange(w)
				for range 4 {
					r.record(w, 4*time.Minute-r.interval)
					w.crash(w.local.liveReplicas()[0].process)
					r.record(w, r.interval)
					w.local.startControllers()
				}
			})
			want := map[time.Duration][]alert{}
			for period := 8 * time.Minute; period <= 16*time.Minute; period += r.interval {
				want[period] = neverRunning[name].want
			}
			r.expectAlerts(t, want)
		})
	}
}

// Each cause that needs an intervention has a row in neverRunning.
func TestAlerts_RowForEachCause(t *testing.T) {
	t.Parallel()
	rows := slices.Collect(maps.Values(neverRunning))
	for _, cause := range diagnosis.InterventionCauses {
		if !slices.ContainsFunc(rows, func(n neverRuns) bool { return n.cause == cause && len(n.want) > 0 }) {
			t.Errorf("no row of neverRunning has an alert for the cause %s", cause)
		}
	}
}

// Each case of the two functions that reject a request has a row in neverRunning.
func TestAlerts_RowForEachRejection(t *testing.T) {
	t.Parallel()
	for _, f := range []struct {
		file, function string
		rows           []string // one for each case
	}{{
		file: "internal/protocol/eligibility.go", function: "CheckEligible",
		rows: []string{"invalid request", "hub, names another hub", "guest, not allowed", "guest, only Shared is allowed", "parent", "no run-once records", "hub, names a pause"},
	}, {
		file: "internal/diagnosis/cause.go", function: "rejection",
		rows: []string{"guest, not allowed", "parent", "no run-once records", "invalid request", "too many permits", "several, one is a hub lock"},
	}} {
		body := regexp.MustCompile(`(?s)\) ` + f.function + `\(.*?\n}`).Find(readSource(t, f.file))
		if cases := strings.Count(string(body), "\tcase "); cases != len(f.rows) {
			t.Errorf("%s has %d cases, but %d rows", f.function, cases, len(f.rows))
		}
		for _, row := range f.rows {
			if len(neverRunning[row].want) == 0 {
				t.Errorf("neverRunning has no alert for %q", row)
			}
		}
	}
}

// A scrape between two attempts at the hub still shows the rejection. A gap would restart the alert's timer.
func TestAlerts_HubRejectionHasNoGaps(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		neverRunning["hub, tokens too low"].arrange(w)
		w.runFor(time.Minute)
		if w.runUntil(35*time.Second, func() bool { return !w.local.exports(metrics.HubRejected) }) {
			w.failf("the series has a gap")
		}
	})
}

// The series of a tenant's namespace do not reveal whether a foreign lock exists.
func TestAlerts_HiddenLockLooksTheSame(t *testing.T) {
	t.Parallel()
	want := scrape{`distlock_missing_lock_waiters{lock="app/a",namespace="guest"}`: 5}
	for name, arrange := range map[string]func(*world){
		"missing":     func(w *world) { w.withLocks(spec{}) },
		"not allowed": func(w *world) { w.withLocks(spec{Capacity: new(int32(1))}, "a") },
		"out of scope": func(w *world) {
			w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
			w.local.setScope(guestNamespace)
		},
	} {
		simulate(t, 0, func(w *world) {
			arrange(w)
			for _, r := range []request{{kind: job}, {kind: claim}, {kind: job, permits: 2}, {kind: job, once: "w"}, {kind: job, skip: true}} {
				r.locks = "a"
				r.guest = true
				w.local.submit(r)
			}
			w.runFor(time.Minute)
			got := w.local.scrape()
			maps.DeleteFunc(got, func(series string, _ float64) bool { return !strings.Contains(series, guestNamespace) })
			if !maps.Equal(got, want) {
				w.failf("%s: got %v, want %v", name, got, want)
			}
		})
	}
}

// Requests from another namespace cannot use up the series that a namespace needs for its own alerts.
func TestAlerts_GuestsCannotHideOwnSeries(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string]string{"missing locks": "missing-", "rejected keys": "open."} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{PerKey: true, Capacity: new(int32(1)), AllowedNamespaces: []string{v1alpha1.AnyNamespace}}, "open")
			for i := range 110 {
				w.local.submit(request{kind: claim, guest: true, locks: fmt.Sprint(prefix, i), permits: 2})
			}
			w.runFor(2 * time.Second)
			w.local.submit(request{kind: claim, locks: "typo"})
			w.local.submit(request{kind: claim, locks: "open.own", permits: 2})
			w.local.submit(request{kind: claim, guest: true, locks: "open", permits: 2})
			w.runFor(2 * time.Second)
			got := w.local.scrape()
			maps.DeleteFunc(got, func(series string, _ float64) bool {
				isProblem := strings.HasPrefix(series, "distlock_missing_lock_waiters") || strings.HasPrefix(series, "distlock_lock_problem")
				return !isProblem || !strings.Contains(series, `namespace="app"`)
			})
			for _, series := range []string{
				`distlock_missing_lock_waiters{lock="typo",namespace="app"}`,
				`distlock_lock_problem{lock="open.own",namespace="app",reason="RequestRejected"}`,
				`distlock_missing_lock_waiters{lock="open",namespace="app"}`,
			} {
				if got[series] != 1 {
					w.failf("%s: %s is missing", name, series)
				}
			}
			if len(got) != 100+3 {
				w.failf("%s: the namespace has %d series, want 100 for its guests and its own 3", name, len(got))
			}
		})
	}
}

// The deletion of a namespace can remove a lock before its holder, which is no intruder.
func TestAlerts_HolderOfDeletedLockIsNoIntruder(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: withRetry})
		must(w.local.delete("admin", w.local.lock("a")))
		w.within(time.Minute, "the Job is suspended", func() bool { return *holder.storedJob().Spec.Suspend })
		w.runFor(time.Minute)
		if count, exported := w.local.scrape()["distlock_intruders_total{}"]; count != 0 || !exported {
			w.failf("counted %v intruders", count)
		}
	})
}

// A Job that has lost one of its two locks is one intruder, however often they are reconciled while its pod terminates.
func TestAlerts_MultiLockIntruderCountsOnce(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		holder := w.local.submit(request{kind: job, locks: "a,b"})
		holder.controller.run = func(*pod) {}
		w.runFor(10 * time.Second)
		w.local.crashControllers()
		must(w.local.delete("admin", w.local.lock("b")))
		must(w.local.create("admin", &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "b"}}))
		w.local.startControllers()
		for range 5 {
			w.local.submit(request{kind: job, locks: "a"})
			w.local.submit(request{kind: job, locks: "b"})
			w.runFor(10 * time.Second)
		}
		if count := w.local.scrape()["distlock_intruders_total{}"]; count != 1 {
			w.failf("counted %v intruders, want 1", count)
		}
	})
}
