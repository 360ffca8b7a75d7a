package integration_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A revocation with an old timestamp still sends the Job to the end of the queue.
func TestRevoke_BackdatedRevocationRequeuesLast(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a, pod, b := twoJobs(t, ns)
	revokeAt(t, ns, ownerOf(a), time.Now().Add(-time.Hour))
	untilJob(t, ns, "a", "suspended", fixture.Suspended)
	setPhase(t, pod, corev1.PodFailed)
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
}

// A second revocation takes effect even if it has the same timestamp as the first.
func TestRevoke_SecondRevocationWithSameTimestamp(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	a := jobOn(t, ns, "a", "nightly")
	for range 2 {
		pod := podOf(t, a)
		revokeAt(t, ns, ownerOf(a), at)
		untilJob(t, ns, "a", "suspended", fixture.Suspended)
		setPhase(t, pod, corev1.PodFailed)
		untilStarted(t, ns, "a")
	}
}

func revokeAt(t *testing.T, ns, owner string, at time.Time) {
	t.Helper()
	h := &holder{ns: ns, lock: "nightly"}
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) { return s.Revoke(owner, at) }))
}

// The other Jobs' queue times come from the API server's clock, which is ahead of the controller's.
func TestRevoke_RequeuedAtEndWithSlowClock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := &jumpingClock{}
	c.seconds.Add(-3600)
	startController(t, ns, func(s *settings) { s.clock = c })
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a, pod, b := twoJobs(t, ns)
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "suspended", fixture.Suspended)
	setPhase(t, pod, corev1.PodFailed)
	l := untilLock(t, ns, "nightly", "held by the next", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].RevokeTime == nil
	})
	if !heldBy(b)(l) {
		t.Errorf("held by %s, and b waits", l.Status.Holders[0].Owner)
	}
}
