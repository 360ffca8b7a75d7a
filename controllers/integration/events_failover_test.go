package integration_test

import (
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A new leader does not repeat a Job's waiting event.
func TestEvents_WaitingNotRepeatedByNewLeader(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	a := jobOn(t, ns, "a", "nightly")
	awaitEvent(t, a, "WaitingForLock")
	c.kill()
	startController(t, ns)
	b := jobOn(t, ns, "b", "nightly")
	if e := awaitEvent(t, b, "WaitingForLock"); e.Note == "" || e.Related == nil || e.Related.Name != "nightly" {
		t.Errorf("event %+v", e)
	}
	expectEventCounts(t, a, map[string]int{"WaitingForLock": 1})
}

// A follower acts on locks too. It does not repeat the events for those actions when it becomes the leader.
func TestEvents_RecordedOnceAcrossFailover(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	leader := startController(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	other, election := newStandby(t, ns)
	other.start(t)
	a := jobOn(t, ns, "a", "nightly")
	pod := running(t, a)
	b, c := jobOn(t, ns, "b", "nightly"), jobOn(t, ns, "c", "nightly")
	awaitEvent(t, b, "WaitingForLock")
	awaitEvent(t, c, "WaitingForLock")
	leader.kill()
	setPhase(t, pod, corev1.PodSucceeded)
	running(t, b)
	revoke(t, ns, "nightly", ownerOf(b))
	stop(t, ns, "b")
	pod = running(t, c)
	d := jobOn(t, ns, "d", "nightly")
	election.won.Store(true)
	awaitEvent(t, d, "WaitingForLock")
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, running(t, b), corev1.PodSucceeded)
	awaitEvent(t, d, "LockGranted")
	expectEventCounts(t, l, map[string]int{"LockRevoked": 1})
	expectEventCounts(t, a, map[string]int{"LockGranted": 1})
	expectEventCounts(t, b, map[string]int{"WaitingForLock": 2, "LockGranted": 2, "LockRevoked": 1})
	expectEventCounts(t, c, map[string]int{"WaitingForLock": 1, "LockGranted": 1})
}

// A new leader does not repeat the waiting event, even if the Job's latest event has another reason.
func TestEvents_CooldownNotRepeatedByNewLeader(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{MinHoldSeconds: 3600})
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	a := jobOn(t, ns, "a", "nightly")
	awaitEvent(t, a, "WaitingForLock")
	fixture.Must(t, admin.Delete(t.Context(), first))
	awaitEvent(t, a, "LockClosed")
	c.kill()
	startController(t, ns)
	awaitEvent(t, jobOn(t, ns, "b", "nightly"), "WaitingForLock")
	expectEventCounts(t, a, map[string]int{"WaitingForLock": 1, "LockClosed": 1})
}

// A new leader does not repeat the event for a revoked claim.
func TestEvents_RevocationNotRepeatedByNewLeader(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	claim := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	revoke(t, ns, "nightly", "claim/"+string(claim.UID))
	awaitEvent(t, l, "LockRevoked")
	c.kill()
	startController(t, ns)
	awaitEvent(t, jobOn(t, ns, "b", "nightly"), "WaitingForLock")
	expectEventCounts(t, l, map[string]int{"LockRevoked": 1})
}

// Events with two different reasons are deduplicated separately. Otherwise they would alternate forever.
func TestEvents_TwoReasonsAreDeduplicatedSeparately(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	a := jobOn(t, ns, "a", "nightly")
	untilQueued(t, ns, "nightly", 1)
	found, unblock := c.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	patchAsController(t, a, `{"metadata":{"annotations":{"distlock.dev/rejected":"distlock.dev/mode: none"}},"spec":{"suspend":false}}`)
	await(t, found, "the suspension")
	pod := podOf(t, a)
	unblock()
	awaitEvent(t, a, "BadLockRequest")
	for range 3 {
		reconcileAndGet(t, ns, "nightly")
	}
	awaitEvent(t, jobOn(t, ns, "b", "nightly"), "WaitingForLock")
	expectEventCounts(t, a, map[string]int{"WaitingForLock": 1, "RunningWithoutLock": 1, "BadLockRequest": 1})
	setPhase(t, pod, corev1.PodFailed)
}

// A client grants the lock to the Job, and the controller only resumes it.
func TestEvents_GrantWrittenByClient(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	h := newHolder(t, ns, "ledger", 3600)
	next := jobOn(t, ns, "next", "ledger")
	untilQueued(t, ns, "ledger", 1)
	fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) { return s.Release(h.owner, h.token, 0, time.Now()) }))
	token := untilLock(t, ns, "ledger", "passed on", heldBy(next)).Status.FencingToken
	awaitEventContaining(t, next, "LockGranted", fmt.Sprintf("Holds DistLock ledger with fencing token %d", token))
}

// awaitEvent waits for an event about an object.
func awaitEvent(t *testing.T, o client.Object, reason string) *eventsv1.Event {
	t.Helper()
	return awaitEventContaining(t, o, reason, "")
}

// awaitEventContaining waits for an event about an object whose note contains a text.
func awaitEventContaining(t *testing.T, o client.Object, reason, part string) *eventsv1.Event {
	t.Helper()
	return fixture.AwaitEvent(t, admin, o.GetNamespace(), reason, part, client.MatchingFields{"regarding.uid": string(o.GetUID())})
}

// expectEventCounts checks the number of events per reason on an object. Events are stored in order, so wait for a later one
// first.
func expectEventCounts(t *testing.T, o client.Object, want map[string]int) {
	t.Helper()
	var events eventsv1.EventList
	fixture.Must(t, admin.List(t.Context(), &events, client.InNamespace(o.GetNamespace()),
		client.MatchingFields{"regarding.uid": string(o.GetUID()), "reportingController": v1alpha1.ControllerServiceAccount}))
	told := map[string]int{}
	for _, e := range events.Items {
		told[e.Reason]++
		if e.Series != nil {
			told[e.Reason] += int(e.Series.Count)
		}
	}
	if !maps.Equal(told, want) {
		t.Errorf("%s got %v, want %v", o.GetName(), told, want)
	}
}
