package integration_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// startLeader starts a controller that is the leader, and therefore records histories.
func startLeader(t *testing.T, ns string) *instance {
	t.Helper()
	i := startController(t, ns)
	await(t, i.mgr.Elected(), "the election")
	return i
}

// stopAfter stops the controller gracefully once it has observed n holds end.
func (i *instance) stopAfter(t *testing.T, ns, lock string, ends int64) {
	t.Helper()
	i.awaitMetric(t, "distlock_releases_total", float64(ends), `lock="`+lock+`"`)
	later := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "later-"}}
	fixture.Must(t, admin.Create(t.Context(), later))
	i.awaitMetric(t, "distlock_holds", 0, `lock="`+later.Name+`"`) // each change must be observed before the next
	i.stop()
	<-i.done
}

func historyOf(t *testing.T, ns, lock string) *v1alpha1.LockHistory {
	t.Helper()
	h := &v1alpha1.LockHistory{}
	fixture.Must(t, admin.Get(t.Context(), types.NamespacedName{Namespace: ns, Name: lock}, h))
	return h
}

// summarizeHistory summarizes each hold in a history as its holder and outcome.
func summarizeHistory(h *v1alpha1.LockHistory) string {
	var all []string
	for _, turn := range h.Turns {
		all = append(all, strings.TrimSpace(turn.Holder+" "+turn.State))
	}
	return strings.Join(all, ", ")
}

// Holds are recorded in a history that is deleted with the lock.
func TestHistory_RecordedAndDeletedWithLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startLeader(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	_, pod, b := twoJobs(t, ns)
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
	i.stopAfter(t, ns, "nightly", 2)
	h := historyOf(t, ns, "nightly")
	if got := summarizeHistory(h); got != "Job/a Released, Job/b Released" {
		t.Errorf("recorded: %s", got)
	}
	fixture.Must(t, admin.Delete(t.Context(), l))
	fixture.AwaitGone(t, admin, h)
}

// After a late release, the history has the time at which the Job finished.
func TestHistory_LateReleaseRecordsFinishTime(t *testing.T) {
	t.Parallel()
	ns, c := namespace(t), &jumpingClock{}
	i := startController(t, ns, func(s *settings) { s.clock = c })
	await(t, i.mgr.Elected(), "the election")
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{Remember: 1})
	pod := podOf(t, jobOn(t, ns, "a", "nightly", withRequest(v1alpha1.OnceAnnotation, "w"))) // holds the lock until it is Complete
	untilHistory(t, ns, "nightly", "Job/a Holding")
	c.seconds.Add(600)
	setPhase(t, pod, corev1.PodSucceeded)
	i.stopAfter(t, ns, "nightly", 1)
	if turn := historyOf(t, ns, "nightly").Turns[0]; turn.FinishedAt == nil || turn.Until.Sub(turn.FinishedAt.Time) < 9*time.Minute {
		t.Errorf("recorded: %+v", turn)
	}
}

// Clients hand the lock over during a controller outage, which the history records as a gap.
func TestHistory_GapAfterOutage(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startLeader(t, ns)
	h := newHolder(t, ns, "service", 3600)
	untilHistory(t, ns, "service", "program Holding")
	first.kill()
	release := func(s protocol.State) (protocol.State, error) {
		return s.Release(s.Status.Holders[0].Owner, s.Status.Holders[0].FencingToken, 0, time.Now())
	}
	grant := func(owner string) {
		t.Helper()
		fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
			return s.Grant(protocol.NewWaiter(s.Spec, owner, nil, nil, new(h.lease), nil), time.Now())
		}))
	}
	fixture.Must(t, h.write(t.Context(), release))
	grant("unseen")
	fixture.Must(t, h.write(t.Context(), release))

	second := startLeader(t, ns)
	grant("seen")
	fixture.Must(t, h.write(t.Context(), release))
	second.stopAfter(t, ns, "service", 1)
	if got := summarizeHistory(historyOf(t, ns, "service")); got != "program Unknown, Gap, seen Released" {
		t.Errorf("recorded: %s", got)
	}

	third := startLeader(t, ns) // the lock was idle, so there is no gap
	grant("later")
	fixture.Must(t, h.write(t.Context(), release))
	third.stopAfter(t, ns, "service", 1)
	if got := summarizeHistory(historyOf(t, ns, "service")); got != "program Unknown, Gap, seen Released, later Released" {
		t.Errorf("recorded: %s", got)
	}
}

// untilHistory waits until a history has the given holds.
func untilHistory(t *testing.T, ns, lock, turns string) {
	t.Helper()
	fixture.Await(t, admin, &v1alpha1.LockHistory{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: lock}}, "with "+turns, func(h *v1alpha1.LockHistory) bool {
		return summarizeHistory(h) == turns
	})
}

// With two leaders, each hold is recorded once.
func TestHistory_TwoLeaders(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	leaders := []*instance{startLeader(t, ns), startLeader(t, ns)}
	runPods(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	const jobs = 8
	for n := range jobs {
		jobOn(t, ns, fmt.Sprint("job-", n), "nightly")
	}
	for n := range jobs {
		untilJob(t, ns, fmt.Sprint("job-", n), "completed", fixture.Complete)
	}
	untilFree(t, ns, "nightly")
	for _, i := range leaders {
		i.stopAfter(t, ns, "nightly", jobs)
	}
	h := historyOf(t, ns, "nightly")
	seen := map[string]int{}
	for _, turn := range h.Turns {
		seen[turn.Holder]++
	}
	for n := range jobs {
		if name := fmt.Sprint("Job/job-", n); seen[name] != 1 {
			t.Errorf("%s is recorded %d times: %s", name, seen[name], summarizeHistory(h))
		}
	}
}

// A grant and its later release are both recorded promptly.
func TestHistory_EndRecordedPromptly_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startLeader(t, ns)
	h := newHolder(t, ns, "service", 3600)
	untilHistory(t, ns, "service", "program Holding")
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) { return s.Release(h.owner, h.token, 0, time.Now()) }))
	untilHistory(t, ns, "service", "program Released")
	recorded := historyOf(t, ns, "service")
	if late := recorded.RecordedUntil.Sub(recorded.Turns[0].Until.Time); late > 30*time.Second {
		t.Errorf("recorded %s later", late)
	}
}

// A leader that shuts down with hundreds of unwritten histories does not delay the next leader.
func TestHistory_PendingWriteAfterLeadershipEnds(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startLeader(t, ns)
	var asked atomic.Int32
	many := make(chan struct{})
	i.mu.Lock()
	i.hooks = append(i.hooks, func(req *http.Request) { // one after the other would take too long
		if !strings.Contains(req.URL.Path, "/lockhistories") {
			return
		}
		if asked.Add(1) == 8 {
			close(many)
		}
		for _, first := range []chan struct{}{i.ended, many} {
			select {
			case <-first:
			case <-req.Context().Done():
			}
		}
	})
	i.mu.Unlock()
	const locks = 40 // so few are written in time even if the machine stands still for most of it
	for n := range locks {
		newHolder(t, ns, fmt.Sprint("service-", n), 3600)
	}
	i.awaitMetric(t, "distlock_grants_total", 1, fmt.Sprintf(`lock="service-%d"`, locks-1))
	i.stop()
	<-i.done
	written := &v1alpha1.LockHistoryList{}
	fixture.Must(t, admin.List(t.Context(), written, client.InNamespace(ns)))
	if n := len(written.Items); n != locks {
		t.Errorf("%d of %d histories are written", n, locks)
	}
}

// The history of a busy lock is written twice, and then once a minute.
func TestHistory_BusyLockIsRateLimited_Weekly(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startLeader(t, ns)
	var writes atomic.Int32
	i.mu.Lock()
	i.hooks = append(i.hooks, func(req *http.Request) {
		if req.Method != http.MethodGet && strings.Contains(req.URL.Path, "/lockhistories") {
			writes.Add(1)
		}
	})
	i.mu.Unlock()
	h := newHolder(t, ns, "service", 3600)
	turns := int64(1)
	take := func() { h.removeHold(t); turns++ }
	for writes.Load() == 0 {
		take()
	}
	began := time.Now()
	for range 200 {
		take()
	}
	minutes := int(time.Since(began) / time.Minute)
	if n := int(writes.Load()); n > 2+minutes {
		t.Errorf("%d writes for %d holds", n, turns)
	}
	i.stopAfter(t, ns, "service", turns-1)
	var recorded int64
	for _, turn := range historyOf(t, ns, "service").Turns {
		recorded += max(turn.Turns, 1)
	}
	if recorded != turns {
		t.Errorf("%d of %d holds are recorded", recorded, turns)
	}
}

// Six hours of skipped runs are a problem of the lock, on which an alert fires.
func TestHistory_SkippedRunsMetric(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startReplicas(t, ns)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	earlier := &v1alpha1.LockHistory{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, RecordedSince: l.CreationTimestamp, RecordedUntil: l.CreationTimestamp,
		Skipped: []v1alpha1.SkippedRuns{{CronJob: "backup", Runs: 2, First: metav1.NewTime(time.Now().Add(-7 * time.Hour)), Last: metav1.NewTime(time.Now().Add(-time.Hour))}},
	}
	fixture.Must(t, admin.Create(t.Context(), earlier))
	untilClaim(t, claimOn(t, ns, "forgotten", "ledger", nil), v1alpha1.ReasonGranted)
	jobOn(t, ns, "backup-3", "ledger", fromCronJob(t, ns, "backup"), withRequest(v1alpha1.IfHeldAnnotation, "Skip"),
		withRequest(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T03:00:00Z"))
	i.awaitMetric(t, "distlock_lock_problem", 1, `lock="ledger"`, `reason="RunsSkipped"`)
}

// A pause that ends before it gets the lock is recorded with its reason, and not as a hold.
func TestHistory_PauseWithoutGrant(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startLeader(t, ns)
	newHolder(t, ns, "service", 3600)
	untilHistory(t, ns, "service", "program Holding")
	key := types.NamespacedName{Namespace: ns, Name: "service"}
	pause := protocol.PauseClaim(key, "upgrade", "maintenance")
	fixture.Must(t, admin.Create(t.Context(), pause))
	lock := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: key.Name}}
	fixture.Await(t, admin, lock, "paused", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	fixture.Must(t, admin.Delete(t.Context(), pause))
	fixture.Until(t, "the pause is recorded", func() bool { return len(historyOf(t, ns, key.Name).Pauses) == 1 })
	h := historyOf(t, ns, key.Name)
	if h.Pauses[0].Attribution.Reason != "maintenance" || summarizeHistory(h) != "program Holding" {
		t.Errorf("recorded: %+v and %+v", h.Pauses, h.Turns)
	}
}
