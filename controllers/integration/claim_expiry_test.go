package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func annotate(t *testing.T, c *v1alpha1.LockClaim, name, value string) {
	t.Helper()
	fixture.Must(t, admin.Patch(t.Context(), c, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, name, value))))
}

func claimWith(t *testing.T, ns, name string, spec v1alpha1.LockClaimSpec) *v1alpha1.LockClaim {
	t.Helper()
	c := &v1alpha1.LockClaim{Spec: spec}
	c.Namespace, c.Name, c.Spec.LockName = ns, name, "ledger"
	fixture.Must(t, admin.Create(t.Context(), c))
	return c
}

// A claim that is not renewed in time ends.
func TestClaim_NotRenewed(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), &steppedClock{}
	startController(t, ns, func(s *settings) { s.clock = clk })
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	first := untilClaim(t, claimWith(t, ns, "first", v1alpha1.LockClaimSpec{RenewSeconds: new(int32(60))}), v1alpha1.ReasonGranted)
	second := untilClaim(t, claimWith(t, ns, "second", v1alpha1.LockClaimSpec{RenewSeconds: new(int32(3600))}), v1alpha1.ReasonWaiting)

	clk.step(50 * time.Second)
	annotate(t, first, v1alpha1.RenewedAnnotation, "1")
	third := untilClaim(t, claimWith(t, ns, "third", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonWaiting) // by now the controller has seen the renewal
	clk.step(50 * time.Second)
	annotate(t, third, "example.com/wake", "1")
	untilQueued(t, ns, "ledger", 2)
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(first), first)) // 50 seconds after the renewal it is still there

	clk.step(17 * time.Second)
	annotate(t, third, "example.com/wake", "2")
	untilClaim(t, second, v1alpha1.ReasonGranted)
	if err := admin.Get(t.Context(), client.ObjectKeyFromObject(first), first); client.IgnoreNotFound(err) != nil || err == nil {
		t.Errorf("the claim that was not renewed: %v", err)
	}
}

// The work of a claim that is marked as done is recorded.
func TestRunOnce_ClaimMarkedDone(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{Remember: 3})
	lockIn(t, ns, "forgets", v1alpha1.DistLockSpec{})
	once := v1alpha1.LockClaimSpec{Once: "schema-42"}
	first := untilClaim(t, claimWith(t, ns, "first", once), v1alpha1.ReasonGranted)
	second := untilClaim(t, claimWith(t, ns, "second", once), v1alpha1.ReasonWaiting)
	annotate(t, first, v1alpha1.DoneAnnotation, "true")
	untilClaim(t, first, v1alpha1.ReasonLost)
	untilClaim(t, second, v1alpha1.ReasonAlreadyDone)
	untilClaim(t, claimWith(t, ns, "third", once), v1alpha1.ReasonAlreadyDone)

	bad := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: "forgets", Once: "schema-42"}}
	bad.Namespace, bad.Name = ns, "bad"
	fixture.Must(t, admin.Create(t.Context(), bad))
	fixture.Await(t, admin, bad, "told to set spec.remember", func(c *v1alpha1.LockClaim) bool {
		return len(c.Status.Conditions) == 1 && strings.Contains(c.Status.Conditions[0].Message, protocol.ErrNoRemember.Error())
	})
	untilFree(t, ns, "forgets")
}

// A claim is deleted if its creator was killed before confirming the grant. A confirmed claim needs no renewal.
func TestClaim_Unconfirmed(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), &steppedClock{}
	startController(t, ns, func(s *settings) { s.clock = clk })
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{Capacity: new(int32(2))})
	confirmed, granted := untilClaim(t, claimWith(t, ns, "confirmed", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonGranted), claimWith(t, ns, "granted", v1alpha1.LockClaimSpec{})
	untilClaim(t, granted, v1alpha1.ReasonGranted)
	waiting := claimWith(t, ns, "waiting", v1alpha1.LockClaimSpec{})
	for _, c := range []*v1alpha1.LockClaim{confirmed, granted, waiting} {
		annotate(t, c, v1alpha1.UnconfirmedAnnotation, "true")
	}
	annotate(t, confirmed, v1alpha1.UnconfirmedAnnotation, "")
	next := untilClaim(t, claimWith(t, ns, "next", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonWaiting) // by now the controller has seen the others
	clk.step(2 * lockclaim.UnconfirmedPeriod)
	annotate(t, next, "example.com/wake", "1")
	untilClaim(t, next, v1alpha1.ReasonGranted)
	untilLock(t, ns, "ledger", "held by the confirmed claim and the next", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 2 && l.Status.Holders[0].Ref.Name == "confirmed" && len(l.Status.Queue) == 0
	})
}

// A reservation's end time is stored, so a controller restart does not extend it.
func TestClaim_HoldForSurvivesRestart(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	held := untilClaim(t, claimWith(t, ns, "held", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonGranted)
	annotate(t, held, v1alpha1.HoldForAnnotation, "1h") // a limit that is added after the grant
	held = fixture.Await(t, admin, held, "given a grant time", func(c *v1alpha1.LockClaim) bool { return c.Status.GrantTime != nil })
	next := untilClaim(t, claimWith(t, ns, "next", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonWaiting)
	first.kill()
	held.Status.GrantTime.Time = held.Status.GrantTime.Add(-time.Hour)
	fixture.Must(t, admin.Status().Update(t.Context(), held))
	startController(t, ns)
	untilClaim(t, next, v1alpha1.ReasonGranted)
}

// A claim that a follower deletes because it is not renewed counts as an expiry in the metrics and the history. One that its
// creator deletes is a release.
func TestClaim_NotRenewedCountsAsExpiry(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), &steppedClock{}
	i := startReplicas(t, ns, func(s *settings) { s.clock = clk })
	i.rejectEndings()
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	untilClaim(t, claimWith(t, ns, "first", v1alpha1.LockClaimSpec{RenewSeconds: new(int32(60))}), v1alpha1.ReasonGranted)
	i.awaitMetric(t, "distlock_wait_seconds", 1) // the leader has observed the claim
	next := untilClaim(t, claimWith(t, ns, "next", v1alpha1.LockClaimSpec{RenewSeconds: new(int32(3600))}), v1alpha1.ReasonWaiting)
	clk.step(2 * time.Minute)
	annotate(t, next, "example.com/wake", "1")
	fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, next, v1alpha1.ReasonGranted)))
	i.awaitMetric(t, "distlock_expiries_total", 1, `lock="ledger"`)
	i.stopAfter(t, ns, "ledger", 1)
	if got := summarizeHistory(historyOf(t, ns, "ledger")); got != "LockClaim/first Expired, LockClaim/next Released" {
		t.Errorf("recorded: %s", got)
	}
}

// A reservation that runs out is no fault. The history says expired, but the counter behind DistLockLeasesExpire stays.
func TestClaim_EndedReservationRaisesNoAlert(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startReplicas(t, ns)
	i.rejectEndings()
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	annotate(t, claimWith(t, ns, "maintenance", v1alpha1.LockClaimSpec{}), v1alpha1.HoldForAnnotation, "1s")
	i.awaitMetric(t, "distlock_releases_total", 1, `lock="ledger"`)
	i.awaitMetric(t, "distlock_expiries_total", 0, `lock="ledger"`)
	i.stopAfter(t, ns, "ledger", 1)
	if got := summarizeHistory(historyOf(t, ns, "ledger")); got != "LockClaim/maintenance Expired" {
		t.Errorf("recorded: %s", got)
	}
}

// A start that outlasts its time limit counts as an expiry, and its pod gets a warning.
func TestClaim_StartupOverrunCountsAsExpiry(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startReplicas(t, ns)
	i.rejectEndings()
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "shop"},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/shop"}}},
	}
	fixture.Must(t, admin.Create(t.Context(), pod))
	claim := claimWith(t, ns, "shop", v1alpha1.LockClaimSpec{})
	annotate(t, claim, v1alpha1.UntilReadyAnnotation, lockclaim.Startup{Pod: pod.Name, UID: pod.UID, Run: "firstrun"}.String())
	annotate(t, claim, v1alpha1.HoldForAnnotation, "1s")
	i.awaitMetric(t, "distlock_expiries_total", 1, `lock="ledger"`)
	warning := client.MatchingFields{"involvedObject.uid": string(pod.UID), "reason": "LeaseExpired", "type": corev1.EventTypeWarning}
	fixture.Until(t, "the pod has a warning", func() bool {
		var found corev1.EventList
		fixture.Must(t, admin.List(t.Context(), &found, client.InNamespace(ns), warning))
		return len(found.Items) == 1
	})
}
