package simulation

// What users are told must not depend on which replica has acted. These tests let the follower act.

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// reportsToReach are patterns for what the schedules of TestRandomSchedules_ReportsIgnoreWhoActs must produce.
var reportsToReach = []string{
	`^distlock_revocations_total.*"admin"`, `^distlock_revocations_total.*"job"`, `^distlock_revocations_total.*"maxHold"`,
	`^distlock_revocations_total.*"notStarted"`, `^distlock_expiries_total`,
	`^turn .*/unrenewed .* Expired`, `^turn .*/reservation .* Expired`, `^turn .*/slow-start .* Expired`, `^turn .* PodReady$`,
	`^run .* Skipped`, `^run .* TimedOut`, `^run .* Superseded`, `^skipped `, `^given up at replica 0`, `^given up at replica 1`,
	`^session Released$`, `^session Expired$`, `^session Revoked$`, `^released after another lock was revoked$`,
}

// Both replicas record as if they were the leader. Their counters and histories are equal, whichever of them has acted, and
// agree with what has really happened. Their sum of requests that gave up is right.
func TestRandomSchedules_ReportsIgnoreWhoActs(t *testing.T) {
	t.Parallel()
	reached := sets.New[string]()
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = g.enabled.Clone().Delete(faultFeatures...)
		w.allReport = true
		w.strictOrder = false
		histories := []*sharedStore{{objects: store{}}, {objects: store{}}}
		g.run(func() {
			w.leaderDelay = pick(w, 0, 300*time.Millisecond, time.Second)
			w.runFor(time.Second) // for the replicas to list what the setup has left
			w.local.startLedger()
			for i, r := range w.local.liveReplicas() {
				w.local.recordHistoryIn(r, histories[i])
			}
			g.addEndingsByController()
			g.addSessions()
		})
		w.runFor(2 * time.Minute)

		leader := w.local.reportsOf(w.local.replicas[0], histories[0])
		follower := w.local.reportsOf(w.local.replicas[1], histories[1])
		if differences := leader.differencesFrom(follower); len(differences) > 0 {
			w.failf("the reports of the leader and the follower differ: %q", differences)
		}
		reached.Insert(leader.lines()...)
		w.local.ledger.checkReports(w.local.replicas[0], histories[0])
		reached.Insert(w.local.ledger.cases()...)

		givenUp := 0
		for i, r := range w.local.replicas {
			n := w.local.scrapeOf(r).sum("distlock_given_up_total")
			givenUp += n
			if n > 0 {
				reached.Insert(fmt.Sprint("given up at replica ", i))
			}
		}
		if want := w.local.countGivenUp(); givenUp != want {
			w.failf("the replicas count %d requests that gave up, want %d", givenUp, want)
		}
	})
	for _, pattern := range reportsToReach {
		if !slices.ContainsFunc(reached.UnsortedList(), regexp.MustCompile(pattern).MatchString) && !t.Failed() {
			t.Errorf("no schedule has reported %s", pattern)
		}
	}
}

// addEndingsByController schedules scheduled runs that may give up, and claims that only the controller ends.
func (g *generator) addEndingsByController() {
	w, c := g.world, g.local
	for i, run := range []request{{skip: true}, {timeout: 5}, {group: "tick", scheduled: true}} {
		run.kind = job
		run.locks = pick(w, g.keyOfA(), g.keyOfA(), "b", "b,c")
		if run.group != "" {
			run.locks = "b"
		}
		run.cronJob = c.createCronJob(fmt.Sprint("cron", i), run.locks)
		for n := range 3 {
			w.after(time.Duration(n)*10*time.Second+w.randomDuration(5*time.Second), nil, func() {
				run.scheduledTime = time.Now().Unix()
				c.submit(run)
			})
		}
	}
	abandon := pick(w, c.createUnrenewedClaim, c.createReservation, c.createSlowStart)
	w.after(w.randomDuration(30*time.Second), nil, func() { abandon("b") })
	w.after(w.randomDuration(30*time.Second), nil, func() { c.submit(request{kind: job, locks: "c", obstacle: badImage, timeout: 60}) })
	w.after(w.randomDuration(30*time.Second), nil, func() { c.submit(request{kind: claim, locks: "c", podName: "server"}) })
}

// addSessions schedules programs whose holds join a session, and outlast a lease. Some die while they hold their lock.
func (g *generator) addSessions() {
	w, c := g.world, g.local
	g.used.Insert("session")
	for i := range 2 {
		session := fmt.Sprint("session-", i)
		c.createLock(session, spec{})
		w.after(w.randomDuration(30*time.Second), nil, func() {
			r := c.submit(request{kind: program, locks: pick(w, "b", "c"), session: session, leaseSeconds: 6, duration: 10 * time.Second})
			w.spawn(nil, func() {
				w.await(&c.changed, func() bool { return r.started() || r.ended() })
				w.sleep(w.randomDuration(5 * time.Second))
				switch pick(w, "", "", "crash", "revoke") {
				case "crash":
					w.crash(r.process)
				case "revoke":
					c.revoke(r.locks)
				}
			})
		})
	}
}

func abandonedClaim(name, lock string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name}, Spec: v1alpha1.LockClaimSpec{LockName: lock}}
}

// createUnrenewedClaim creates the claim of a script that is killed before its first renewal.
func (c *cluster) createUnrenewedClaim(lock string) {
	unrenewed := abandonedClaim("unrenewed", lock)
	unrenewed.Spec.RenewSeconds = new(int32(10))
	must(c.create("user", unrenewed))
}

// createReservation creates a claim that lasts until its end time.
func (c *cluster) createReservation(lock string) {
	reservation := abandonedClaim("reservation", lock)
	reservation.Spec.HoldSeconds = new(int32(5))
	must(c.create("user", reservation))
}

// createSlowStart creates the startup claim of a pod that does not become Ready before its end time.
func (c *cluster) createSlowStart(lock string) {
	stored := must(c.create("user", &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "slow-start"}}))
	startup := abandonedClaim("slow-start", lock)
	startup.Annotations = map[string]string{
		v1alpha1.HoldForAnnotation:    lockclaim.HoldForValue(5 * time.Second),
		v1alpha1.UntilReadyAnnotation: lockclaim.Startup{Pod: stored.GetName(), UID: stored.GetUID(), Run: "run00001"}.String(),
	}
	must(c.create("user", startup))
}

// sum adds up the series whose names begin with a prefix.
func (s scrape) sum(prefix string) (total int) {
	for series, value := range s {
		if strings.HasPrefix(series, prefix) {
			total += int(value)
		}
	}
	return total
}

// countGivenUp returns how many Jobs and claims the controller has ended without a grant, according to their stored versions.
func (c *cluster) countGivenUp() int {
	ended := sets.New[string]()
	for _, version := range c.history {
		switch o := version.Object.(type) {
		case *v1alpha1.LockClaim:
			if protocol.EndingOf(lockclaim.Reason(o)).IsWithoutGrant() {
				ended.Insert(string(o.UID))
			}
		case *batchv1.Job:
			decision := workload.Decision(o)
			failed := decision != nil && workload.GiveUpOutcomes[decision.Reason] != ""
			byUser := slices.ContainsFunc(c.world.requests, func(r *request) bool { return r.deleted && r.object.GetUID() == o.UID })
			wasSkipped := version.Deleted && !byUser && decision == nil // a finished Job is deleted after its TTL
			if failed || wasSkipped {
				ended.Insert(string(o.UID))
			}
		}
	}
	return ended.Len()
}

// reports are a replica's counters and history entries, without their times. They omit what docs/reference/metrics.md lists
// as dependent on timing: the cause of a run's end, and so which lock has skipped a multi-lock run.
type reports struct {
	counts map[string]int
	// details are what a replica may lack: the reason for the end of a startup claim, and the holds of a key without waiters.
	details map[string]string
}

func (c *cluster) reportsOf(r *replica, histories *sharedStore) reports {
	all := reports{counts: map[string]int{}, details: map[string]string{}}
	for series, value := range c.scrapeOf(r) {
		isCounter := strings.Contains(series, "_total{lock") || strings.HasPrefix(series, "distlock_intruders_total")
		if value > 0 && isCounter && !strings.HasPrefix(series, "distlock_given_up_total") {
			all.counts[series] = int(value)
		}
	}
	histories.mu.Lock()
	defer histories.mu.Unlock()
	for _, o := range histories.objects["LockHistory"] {
		all.addHistory(c, o.(*v1alpha1.LockHistory))
	}
	return all
}

func (r reports) addHistory(c *cluster, h *v1alpha1.LockHistory) {
	for _, turn := range h.Turns {
		hold := fmt.Sprint("turn ", h.Name, " ", turn.Holder, " ", turn.FencingToken)
		end := fmt.Sprint(turn.State, " ", turn.Outcome)
		if isKey := strings.Contains(h.Name, "."); isKey {
			r.details[hold] = end
		} else {
			r.counts[hold+" "+end]++
		}
		if turn.EndReason != "" {
			r.details[hold+" reason"] = turn.EndReason
		}
	}
	for _, run := range h.Runs {
		r.counts[fmt.Sprint("run ", h.Name, " ", run.CronJob, " ", run.Outcome)] += int(run.Runs)
	}
	for _, s := range h.Skipped {
		cron := c.store["CronJob"][lockKey(s.CronJob)]
		if cron != nil && !protocol.IsMultiLock(workload.LockNamedBy(cron)) {
			r.counts[fmt.Sprint("skipped ", h.Name, " ", s.CronJob)] += int(s.Runs)
		}
	}
}

// lines returns everything that is reported.
func (r reports) lines() (all []string) {
	for subject, detail := range r.details {
		all = append(all, subject+" "+detail)
	}
	return slices.AppendSeq(all, maps.Keys(r.counts))
}

// differencesFrom describes how two replicas' reports differ.
func (r reports) differencesFrom(other reports) (differences []string) {
	for _, subject := range sets.List(sets.KeySet(r.counts).Union(sets.KeySet(other.counts))) {
		if r.counts[subject] != other.counts[subject] {
			differences = append(differences, fmt.Sprintf("%s: %d and %d", subject, r.counts[subject], other.counts[subject]))
		}
	}
	for subject, detail := range r.details {
		if others, known := other.details[subject]; known && others != detail {
			differences = append(differences, fmt.Sprintf("%s: %s and %s", subject, detail, others))
		}
	}
	return differences
}

// withActingFollower creates the lock a, and records its history in a leader that always reconciles after the follower.
func (w *world) withActingFollower(s spec) *sharedStore {
	w.withLocks(s, "a")
	histories := &sharedStore{objects: store{}}
	w.local.recordHistory(histories)
	w.leaderDelay = 2 * time.Second
	w.runFor(5 * time.Second)
	return histories
}

// The leader's history and counters say why the follower has deleted a claim.
func TestFollower_EndsClaim(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		create   func(c *cluster, lock string)
		want     string
		expiries int
	}{
		"not renewed":        {create: (*cluster).createUnrenewedClaim, want: "Expired ", expiries: 1},
		"end of its time":    {create: (*cluster).createReservation, want: "Expired "},
		"pod is never Ready": {create: (*cluster).createSlowStart, want: "Expired ", expiries: 1},
		"pod is Ready": {want: "Released PodReady", create: func(c *cluster, lock string) {
			c.submit(request{kind: claim, locks: lock, podName: "server", duration: 10 * time.Second})
		}},
		"pod is deleted": {want: "Released PodDeleted", create: func(c *cluster, _ string) {
			c.start(startup("server", time.Minute)).starting.remove(0, true)
		}},
		"pod yields": {want: "Released StartFailed", create: func(c *cluster, _ string) {
			failing := c.start(c.world.replicaOf("shop-bad"))
			c.submit(c.world.replicaOf("shop-good"))
			failing.starting.crashLoop()
		}},
		"stored pause with its end in the spec": {want: "Released ", create: func(c *cluster, lock string) {
			pause := protocol.PauseClaim(lockKey(lock), "upgrade", "maintenance")
			pause.Spec.RenewSeconds = new(int32(60))
			must(c.create("admin", pause))
		}},
		"renewed until its release": {want: "Released ", create: func(c *cluster, lock string) {
			c.submit(request{kind: claim, locks: lock, renewSeconds: 10, duration: time.Minute})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				histories := w.withActingFollower(spec{})
				c.create(w.local, "a")
				w.runFor(3 * time.Minute)
				turn := w.storedHistory(histories).Turns[0]
				got := turn.State + " " + turn.EndReason
				expiries := w.local.scrape().sum("distlock_expiries_total")
				if got != c.want || expiries != c.expiries {
					w.failf("the history has %q with %d expiries, want %q with %d", got, expiries, c.want, c.expiries)
				}
			})
		})
	}
}

// The leader counts a revocation once and with its cause, although the follower has stopped the Job.
func TestFollower_RevokesHold(t *testing.T) {
	t.Parallel()
	running := request{kind: job, locks: "a", duration: 30 * time.Second}
	for name, c := range map[string]struct {
		spec    spec
		arrange func(w *world)
		reason  string
	}{
		"yield": {spec: withStartTimeout(10), reason: "notStarted", arrange: func(w *world) {
			broken := w.local.submit(request{kind: job, locks: "a", obstacle: rejectedPod})
			w.runFor(2 * time.Second)
			w.local.complete(request{kind: job, locks: "a"})
			broken.removeObstacle()
		}},
		"time limit": {spec: spec{MaxHoldSeconds: new(int32(10))}, reason: "maxHold", arrange: func(w *world) { w.local.start(running) }},
		"time limit of a claim": {spec: spec{MaxHoldSeconds: new(int32(10))}, reason: "maxHold", arrange: func(w *world) {
			w.local.start(request{kind: claim, locks: "a", duration: 30 * time.Second})
		}},
		"yield just before the time limit": {spec: spec{StartTimeoutSeconds: new(int32(10)), MaxHoldSeconds: new(int32(12))}, reason: "notStarted", arrange: func(w *world) {
			broken := w.local.submit(request{kind: job, locks: "a", obstacle: rejectedPod})
			w.runFor(2 * time.Second)
			w.local.complete(request{kind: job, locks: "a"})
			broken.removeObstacle()
		}},
		"suspended by another actor": {reason: "job", arrange: func(w *world) {
			w.local.start(running).editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
		}},
		"superseded": {reason: "job", arrange: func(w *world) {
			canceling := running
			canceling.group = "deploy"
			canceling.cancels = true
			w.local.start(canceling)
			w.runFor(2 * time.Second)
			w.local.submit(canceling)
		}},
		"held back": {reason: "job", arrange: func(w *world) {
			postponed := w.local.start(running)
			postponed.holdBack()
			w.runFor(time.Minute)
			postponed.resume()
		}},
		"administrator": {reason: "admin", arrange: func(w *world) {
			w.local.start(running)
			w.local.revoke("a")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				w.withActingFollower(c.spec)
				c.arrange(w)
				w.runFor(2 * time.Minute)
				counters := w.local.scrape()
				series := fmt.Sprintf(`distlock_revocations_total{lock="a",namespace="app",reason=%q}`, c.reason)
				if total := counters.sum("distlock_revocations_total"); counters[series] != 1 || total != 1 {
					w.failf("%v of %d revocations have the reason %s, want 1 of 1", counters[series], total, c.reason)
				}
			})
		})
	}
}

// A time limit also counts as the cause at the holder's other lock, and in the member whose Job a hub's limit has failed.
func TestFollower_TimeLimitElsewhere(t *testing.T) {
	t.Parallel()
	limited := spec{MaxHoldSeconds: new(int32(10))}
	for name, c := range map[string]struct {
		create func(w *world)
		holder request
	}{
		"other lock": {holder: request{kind: claim, locks: "a,b"}, create: func(w *world) {
			w.local.createLock("b", limited)
			w.withLocks(spec{}, "a")
		}},
		"hub": {holder: request{kind: job, locks: "a"}, create: func(w *world) {
			w.withHubLock(spec{})
			w.hub.editSpec("a", func(s *spec) { s.MaxHoldSeconds = limited.MaxHoldSeconds })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				c.create(w)
				w.leaderDelay = 2 * time.Second
				c.holder.duration = time.Minute
				w.local.start(c.holder)
				w.runFor(2 * time.Minute)
				if n := w.local.scrape()[`distlock_revocations_total{lock="a",namespace="app",reason="maxHold"}`]; n != 1 {
					w.failf("%v revocations have the reason maxHold, want 1", n)
				}
			})
		})
	}
}

// A failed start that no waiter makes yield has expired at its end time.
func TestFollower_FailedStartReachesEndTime(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		histories := w.withActingFollower(spec{})
		failing := w.local.start(request{kind: claim, locks: "a", podName: "server", replicaSet: "shop-1", yields: true, duration: time.Hour})
		failing.starting.crashLoop()
		w.runFor(startupEndTime + 2*time.Minute)
		if turn := w.storedHistory(histories).Turns[0]; turn.State != string(protocol.Expired) || turn.EndReason != "" {
			w.failf("the history has %+v", turn)
		}
	})
}

// The leader's history says whether the follower has superseded a scheduled run. It does not blame a held-back Job, or the run itself.
func TestFollower_SupersedesRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(c *cluster, waiting *request)
		want v1alpha1.Outcome
	}{
		"newer Job": {want: v1alpha1.OutcomeSuperseded, end: func(c *cluster, _ *request) {
			c.submit(request{kind: job, locks: "a", group: "tick"})
		}},
		"deleted": {want: v1alpha1.OutcomeUnknown, end: func(_ *cluster, waiting *request) { waiting.deleteJob(false) }},
		"deleted beside a held-back Job": {want: v1alpha1.OutcomeUnknown, end: func(c *cluster, waiting *request) {
			c.submit(request{kind: job, locks: "a", group: "tick", suspended: true})
			c.world.runFor(5 * time.Second)
			waiting.deleteJob(false)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				histories := w.withActingFollower(spec{})
				w.local.start(request{kind: claim, locks: "a", duration: time.Hour})
				cron := w.local.createCronJob("tick", "a")
				waiting := w.local.submit(request{kind: job, locks: "a", group: "tick", scheduled: true, cronJob: cron, scheduledTime: time.Now().Unix()})
				w.runFor(10 * time.Second)
				c.end(w.local, waiting)
				w.runFor(2 * time.Minute)
				if runs := w.storedHistory(histories).Runs; len(runs) != 1 || runs[0].Outcome != c.want {
					w.failf("the history has the runs %+v, want one that is %s", runs, c.want)
				}
			})
		})
	}
}

// A Job that runs without its lock gets a hold that is revoked from the start, and no administrator is blamed for that.
func TestFollower_RevokesIntruder(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
		w.local.drainWithoutLock(request{kind: job, locks: "a"})
		w.leaderDelay = 2 * time.Second
		w.runFor(time.Minute)
		if count := w.local.scrape()[`distlock_revocations_total{lock="a",namespace="app",reason="job"}`]; count != 1 {
			w.failf("%v revocations have the reason job, want 1", count)
		}
	})
}

// A Job that fails at a yield, because its attempts have used up maxHoldSeconds, counts as not started.
func TestFollower_FailsJobAtYield(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withActingFollower(spec{StartTimeoutSeconds: new(int32(10)), MaxHoldSeconds: new(int32(20)), MaxHoldPolicy: v1alpha1.MaxHoldFail})
		broken := w.local.submit(request{kind: job, locks: "a", obstacle: rejectedPod})
		for range 6 {
			w.runFor(5 * time.Second)
			w.local.submit(request{kind: job, locks: "a"})
		}
		w.within(5*time.Minute, "the Job fails at a yield", func() bool { return workload.FailedAtYieldCause(broken.storedJob()) != "" })
		w.runFor(time.Minute)
		counters := w.local.scrape()
		yields := int(counters[`distlock_revocations_total{lock="a",namespace="app",reason="notStarted"}`])
		if total := counters.sum("distlock_revocations_total"); yields == 0 || yields != total {
			w.failf("%d of %d revocations are yields, want all", yields, total)
		}
	})
}
