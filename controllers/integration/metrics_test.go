package integration_test

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Grants and ends of holds are counted regardless of who writes them.
func TestMetrics_CountsClientGrantsAndReleases(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	c := startReplicas(t, ns)
	const lock = `lock="nightly"`
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	c.awaitMetric(t, "distlock_holds", 0, lock) // the watch has begun
	h := &holder{ns: ns, lock: "nightly", lease: fixture.SteadyLeaseSeconds}
	h.removeHold(t)
	c.awaitMetric(t, "distlock_grants_total", 1, lock)
	c.awaitMetric(t, "distlock_holds", 1, lock)
	h.renewTimes(t, 10) // for longer than the lease
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		return s.Release(h.owner, h.token, time.Minute, time.Now())
	}))
	c.awaitMetric(t, "distlock_releases_total", 1, lock)
	c.awaitMetric(t, "distlock_holds", 0, lock)
	c.expectNoMetric(t, "distlock_held_since_timestamp_seconds", lock)
	c.awaitMetric(t, "distlock_expiries_total", 0, lock)

	h.lease = 3 // this hold is left to expire
	h.removeHold(t)
	c.awaitMetric(t, "distlock_grants_total", 2, lock)
	c.awaitMetric(t, "distlock_expiries_total", 1, lock)
	c.awaitMetric(t, "distlock_releases_total", 1, lock)
	c.awaitMetric(t, "distlock_hold_seconds", 2)
	c.awaitMetric(t, "distlock_revocations_total", 0, lock, `reason="admin"`)
}

// Revocations are counted by their cause.
func TestMetrics_RevocationsByCause(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startReplicas(t, ns)
	lockIn(t, ns, "short", v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(1))})
	untilClaim(t, claimOn(t, ns, "late", "short", nil), v1alpha1.ReasonRevoked)
	c.awaitMetric(t, "distlock_revocations_total", 1, `lock="short"`, `reason="maxHold"`)
	c.awaitMetric(t, "distlock_revocations_total", 0, `lock="short"`, `reason="admin"`)

	lockIn(t, ns, "long", v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(3600))})
	claim := untilClaim(t, claimOn(t, ns, "asked", "long", nil), v1alpha1.ReasonGranted)
	revoke(t, ns, "long", "claim/"+string(claim.UID))
	untilClaim(t, claim, v1alpha1.ReasonRevoked)
	c.awaitMetric(t, "distlock_revocations_total", 1, `lock="long"`, `reason="admin"`)
	c.awaitMetric(t, "distlock_revocations_total", 0, `lock="long"`, `reason="maxHold"`)
	c.awaitMetric(t, "distlock_revocations_total", 0, `lock="long"`, `reason="job"`)
}

// The time that a request has waited in its client counts as waiting, but does not change its position.
func TestMetrics_WaitInClient(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startReplicas(t, ns)
	const lock = `lock="nightly"`
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	second := claimOn(t, ns, "second", "nightly", nil)
	late := fixture.In(t, admin, ns).CreateClaim("late", "nightly", func(c *v1alpha1.LockClaim) { lockclaim.AnnotateWaited(c, time.Hour) })
	untilClaim(t, late, v1alpha1.ReasonWaiting)
	fixture.Must(t, admin.Delete(t.Context(), first))
	untilClaim(t, second, v1alpha1.ReasonGranted)
	c.awaitMetric(t, "distlock_waiting_since_timestamp_seconds", float64(late.CreationTimestamp.Unix()-3600), lock)
	fixture.Must(t, admin.Delete(t.Context(), second))
	fixture.Until(t, "the histogram includes the hour", func() bool {
		sum, _ := c.metricValue(t, "distlock_wait_seconds_sum", nil)
		return sum >= 3600
	})
}

// Waiters are counted and their wait time is measured.
func TestMetrics_WaitersAndWaitTime(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	const lock = `lock="nightly"`
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	j := jobOn(t, ns, "next", "nightly")
	untilQueued(t, ns, "nightly", 1)
	untilClaim(t, claimOn(t, ns, "last", "nightly", nil), v1alpha1.ReasonWaiting)
	c.awaitMetric(t, "distlock_waiting", 2, lock)
	c.awaitMetric(t, "distlock_waiting_since_timestamp_seconds", float64(j.CreationTimestamp.Unix()), lock)
	c.awaitMetric(t, "distlock_wait_seconds", 1)
	fixture.Must(t, admin.Delete(t.Context(), first))
	untilStarted(t, ns, j.Name)
	c.awaitMetric(t, "distlock_waiting", 1, lock)
	c.awaitMetric(t, "distlock_wait_seconds", 2)
	for i := range 2 * v1alpha1.MaxQueue { // more than the lock stores
		claimOn(t, ns, "more-"+strconv.Itoa(i), "nightly", new(int32(60)))
	}
	c.awaitMetric(t, "distlock_waiting", 1+2*v1alpha1.MaxQueue, lock)

	// A claim that is older than the controller has waited since its creation. Grants
	// before the controller's start are not counted.
	clk := &steppedClock{}
	clk.step(time.Hour)
	later := startController(t, ns, withClock(clk))
	later.awaitMetric(t, "distlock_waiting", 1+2*v1alpha1.MaxQueue, lock)
	later.awaitMetric(t, "distlock_holds", 1, lock)
	later.awaitMetric(t, "distlock_grants_total", 0, lock)
	later.expectNoMetric(t, "distlock_wait_seconds")
	setPhase(t, podOf(t, j), corev1.PodSucceeded)
	later.awaitMetric(t, "distlock_wait_seconds", 1)
	if sum, ok := later.metricValue(t, "distlock_wait_seconds_sum", nil); !ok || sum < 3600 {
		t.Errorf("a one-hour wait by the controller's clock is measured as %v seconds", sum)
	}
}

// The series of a deleted lock are removed.
func TestMetrics_DeletedLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startReplicas(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	other := lockIn(t, ns, "other", v1alpha1.DistLockSpec{})
	claim := untilClaim(t, claimOn(t, ns, "claim", "nightly", nil), v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Delete(t.Context(), claim))
	untilFree(t, ns, "nightly")
	c.awaitMetric(t, "distlock_hold_seconds", 1)
	fixture.Must(t, admin.Delete(t.Context(), l))
	c.untilNoSeries(t, `lock="nightly"`)
	c.awaitMetric(t, "distlock_holds", 0, `lock="other"`)
	c.awaitMetric(t, "distlock_hold_seconds", 1)
	fixture.Must(t, admin.Delete(t.Context(), other))
	c.untilNoSeries(t, `namespace="`+ns+`"`)
}

// Write conflicts are counted.
func TestMetrics_Conflicts(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{Capacity: new(int32(2))})
	c.awaitMetric(t, "distlock_conflicts_total", 0)
	reached, unblock := c.block(writes(http.MethodPut, "/distlocks/nightly/status"))
	claim := claimOn(t, ns, "claim", "nightly", nil)
	await(t, reached, "the grant")
	h := &holder{ns: ns, lock: "nightly"}
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		return s.Grant(protocol.NewWaiter(s.Spec, "program", nil, nil, new(int32(60)), nil), time.Now())
	}))
	unblock()
	untilClaim(t, claim, v1alpha1.ReasonGranted)
	c.awaitMetric(t, "distlock_conflicts_total", 1)
}

// A Job that is running although its lock does not exist is counted.
func TestMetrics_CountsRunningJobWhoseLockIsMissing(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	c := startController(t, ns)
	j := jobOn(t, ns, "orphan", "nightly")
	fixture.AwaitEvent(t, admin, ns, "LockNotFound", "")
	c.awaitMetric(t, "distlock_intruders_total", 0)
	found, unblock := c.block(writes(http.MethodPatch, "/jobs/orphan"))
	defer unblock()
	patchAsController(t, j, `{"spec":{"suspend":false}}`)
	await(t, found, "the suspension")
	podOf(t, j) // a Job that is suspended again this soon may get no pod
	unblock()
	untilJob(t, ns, "orphan", "suspended", fixture.Suspended)
	c.awaitMetric(t, "distlock_intruders_total", 1)
}

// rejectEndings keeps a replica from ending any request or hold. Its watches stay current, and it can write histories.
func (i *instance) rejectEndings() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.intercept = func(req *http.Request) *http.Response {
		if req.Method == http.MethodGet || strings.Contains(req.URL.Path, "/lockhistories") {
			return nil
		}
		return internalError(req)
	}
}

// The skipped runs that a follower has deleted count in the sum of the replicas, and in the leader's history.
func TestMetrics_FollowerSkipsRuns(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startReplicas(t, ns)
	c.rejectEndings()
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	untilClaim(t, claimOn(t, ns, "forgotten", "ledger", nil), v1alpha1.ReasonGranted)
	cronJobs := []string{"backup", "export", "report"}
	for _, name := range cronJobs {
		jobOn(t, ns, name+"-1", "ledger", fromCronJob(t, ns, name), withRequest(v1alpha1.IfHeldAnnotation, "Skip"),
			withRequest(batchv1.CronJobScheduledTimestampAnnotation, time.Now().UTC().Format(time.RFC3339)))
	}
	c.awaitMetric(t, "distlock_given_up_total", float64(len(cronJobs)), `lock="ledger"`, `reason="LockHeld"`)
	fixture.Until(t, "the leader has seen the deletions", func() bool {
		var cached batchv1.JobList
		return c.mgr.GetCache().List(t.Context(), &cached) == nil && len(cached.Items) == 0
	})
	c.stopAfter(t, ns, "ledger", 0)
	if skipped := historyOf(t, ns, "ledger").Skipped; len(skipped) != len(cronJobs) {
		t.Errorf("the history has the skipped runs %+v", skipped)
	}
}

// A yield that a follower has carried out counts as one, and not as an administrator's revocation.
func TestMetrics_FollowerRevokesUnstartedJob(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startReplicas(t, ns)
	c.rejectEndings()
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{StartTimeoutSeconds: new(int32(1))})
	jobOn(t, ns, "unscheduled", "ledger")
	untilStarted(t, ns, "unscheduled")
	claimOn(t, ns, "next", "ledger", nil)
	c.awaitMetric(t, "distlock_revocations_total", 1, `lock="ledger"`, `reason="notStarted"`)
	c.awaitMetric(t, "distlock_revocations_total", 0, `lock="ledger"`, `reason="admin"`)
}

// scrapeMetrics returns the scraped values by name and labels, summed over the leader and its follower. A histogram has one
// entry for its count and one for its sum.
func (i *instance) scrapeMetrics(t *testing.T) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	fixture.Must(t, registry.Register(i.metrics))
	families, err := registry.Gather()
	fixture.Must(t, err)
	shown := map[string]float64{}
	if i.follower != nil {
		shown = i.follower.scrapeMetrics(t)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+`="`+l.GetValue()+`"`)
			}
			series := "{" + strings.Join(labels, ",") + "}"
			if h := m.GetHistogram(); h != nil {
				shown[f.GetName()+"_sum"+series] += h.GetSampleSum()
			}
			shown[f.GetName()+series] +=
				m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return shown
}

// metricValue returns the value of the metric that has at least the given labels.
func (i *instance) metricValue(t *testing.T, name string, labels []string) (float64, bool) {
	t.Helper()
	for series, v := range i.scrapeMetrics(t) {
		if !strings.HasPrefix(series, name+"{") {
			continue
		}
		if !slices.ContainsFunc(labels, func(l string) bool { return !strings.Contains(series, l) }) {
			return v, true
		}
	}
	return 0, false
}

func (i *instance) awaitMetric(t *testing.T, name string, want float64, labels ...string) {
	t.Helper()
	err := fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		got, ok := i.metricValue(t, name, labels)
		return ok && got == want, nil
	})
	if err != nil {
		t.Fatalf("%s %v is never %v: %v", name, labels, want, i.scrapeMetrics(t))
	}
}

func (i *instance) expectNoMetric(t *testing.T, name string, labels ...string) {
	t.Helper()
	if got, ok := i.metricValue(t, name, labels); ok {
		t.Errorf("%s %v is %v, want none", name, labels, got)
	}
}

func (i *instance) untilNoSeries(t *testing.T, label string) {
	t.Helper()
	var left []string
	err := fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		left = slices.DeleteFunc(slices.Collect(maps.Keys(i.scrapeMetrics(t))), func(s string) bool { return !strings.Contains(s, label) })
		return len(left) == 0, nil
	})
	if err != nil {
		t.Fatalf("series are left: %v", left)
	}
}
