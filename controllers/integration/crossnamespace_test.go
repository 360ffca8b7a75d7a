package integration_test

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// twoNamespaces returns a namespace for locks and one for their Jobs, both served by one controller.
func twoNamespaces(t *testing.T) (shared, team string) {
	t.Helper()
	shared, team = uncheckedNamespace(t), uncheckedNamespace(t)
	startController(t, shared, func(s *settings) { s.others = []string{team} })
	return shared, team
}

// A Job acquires a lock in another namespace that allows it.
func TestCrossNamespace_AllowedJob(t *testing.T) {
	t.Parallel()
	shared, team := twoNamespaces(t)
	lockIn(t, shared, "ledger", v1alpha1.DistLockSpec{AllowedNamespaces: []string{team}})
	name := shared + "/ledger"
	first := jobOn(t, shared, "first", "ledger")
	pod := podOf(t, first)
	second := jobOn(t, team, "second", name)
	untilQueued(t, shared, "ledger", 1)
	claim := untilClaim(t, claimOn(t, team, "claim", name, nil), v1alpha1.ReasonWaiting)
	fixture.AwaitEvent(t, admin, team, "", "Waiting for DistLock "+name+": it is held")
	setPhase(t, pod, corev1.PodSucceeded)
	pod = podOf(t, second)
	if pod.Annotations[v1alpha1.LockAnnotation] != name {
		t.Errorf("the pod has %v", pod.Annotations)
	}
	third := jobOn(t, shared, "third", "ledger")
	untilQueued(t, shared, "ledger", 2)
	fixture.Must(t, admin.Delete(t.Context(), second, client.PropagationPolicy("Orphan"))) // its pod runs on
	untilLock(t, shared, "ledger", "held while the pod runs", heldBy(second))
	setPhase(t, pod, corev1.PodSucceeded)
	untilClaim(t, claim, v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Delete(t.Context(), claim))
	setPhase(t, podOf(t, third), corev1.PodSucceeded)
	untilFree(t, shared, "ledger")
	for _, said := range eventMessages(t, team) {
		if strings.Contains(said, "first") || strings.Contains(said, "third") {
			t.Errorf("the holder is disclosed to the other namespace: %s", said)
		}
	}
}

// A replica stalls between a grant and its report. Meanwhile the namespace is disallowed, and another replica grants
// the lock to the next waiter.
func TestCrossNamespace_NoLateStartAfterRemoval(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct {
		ask    func(t *testing.T, ns, lock string)
		starts func(*http.Request) bool
	}{
		"Job":       {func(t *testing.T, ns, lock string) { jobOn(t, ns, "late", lock) }, writes(http.MethodPatch, "/jobs/late")},
		"LockClaim": {func(t *testing.T, ns, lock string) { claimOn(t, ns, "late", lock, nil) }, writes(http.MethodPut, "/lockclaims/late/status")},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			shared, team := uncheckedNamespace(t), uncheckedNamespace(t)
			both := func(s *settings) { s.others = []string{team} }
			stalls := startController(t, shared, both)
			reached, unblock := stalls.block(c.starts)
			t.Cleanup(unblock)
			l := lockIn(t, shared, "ledger", v1alpha1.DistLockSpec{AllowedNamespaces: []string{team}})
			c.ask(t, team, shared+"/ledger")
			await(t, reached, "its start")
			fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(l), l))
			l.Spec.AllowedNamespaces = nil
			fixture.Must(t, admin.Update(t.Context(), l))
			next := jobOn(t, shared, "next", "ledger")
			startController(t, shared, both)
			podOf(t, next)
			answer := stalls.responseCodes(c.starts)
			unblock()
			if code := await(t, answer, "an answer"); code == http.StatusOK {
				t.Error("the Job was started concurrently with the next holder")
			}
		})
	}
}

// A disallowed namespace gets the same message for an existing and a missing lock, so that it can't discover locks.
func TestCrossNamespace_DisallowedLockIsInvisible(t *testing.T) {
	t.Parallel()
	shared, team := twoNamespaces(t)
	lockIn(t, shared, "private", v1alpha1.DistLockSpec{AllowedNamespaces: []string{"somebody-else"}})
	said := map[string]string{}
	for _, lock := range []string{"private", "missing"} {
		timeout, skips := withRequest(v1alpha1.WaitTimeoutAnnotation, "2s"), withRequest(v1alpha1.IfHeldAnnotation, "Skip")
		waits := jobOn(t, team, "waits-"+lock, shared+"/"+lock, skips)
		late := jobOn(t, team, "late-"+lock, shared+"/"+lock, timeout)
		claim := untilClaim(t, claimOn(t, team, "claim-"+lock, shared+"/"+lock, nil), v1alpha1.ReasonLockNotFound)
		untilFailed(t, late, "WaitTimeout", "it does not exist, or does not allow this namespace")
		awaitEvent(t, waits, "LockNotFound")
		awaitEvent(t, jobOn(t, team, "after-"+lock, "none"), "LockNotFound") // events are stored in order, so all earlier ones exist
		text := claim.Status.Conditions[0].Message
		fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(late), late))
		for _, c := range late.Status.Conditions {
			text += "\n" + c.Reason + ": " + c.Message
		}
		for _, note := range eventMessages(t, team) {
			if strings.Contains(note, "/"+lock+":") && !strings.Contains(text, note) { // late may have failed before its event
				text += "\n" + note
			}
		}
		said[lock] = strings.ReplaceAll(text, lock, "LOCK")
	}
	if said["private"] != said["missing"] {
		t.Errorf("for a disallowed lock:\n%s\nfor a missing lock:\n%s", said["private"], said["missing"])
	}
	l := &v1alpha1.DistLock{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: shared, Name: "private"}, l))
	if l.Status.FencingToken != 0 || len(l.Status.Queue) > 0 {
		t.Errorf("the lock was used: %+v", l.Status)
	}
	l.Spec.AllowedNamespaces = []string{team}
	fixture.Must(t, admin.Update(t.Context(), l))
	untilStarted(t, team, "waits-private")
}

func eventMessages(t *testing.T, ns string) (notes []string) {
	t.Helper()
	var list eventsv1.EventList
	fixture.Must(t, admin.List(t.Context(), &list, client.InNamespace(ns)))
	for _, e := range list.Items {
		if e.ReportingController == v1alpha1.ControllerServiceAccount {
			notes = append(notes, e.Note)
		}
	}
	return notes
}

// "*" admits Shared requests from any namespace. An Exclusive one blocks nothing, and waits until its namespace is listed.
func TestCrossNamespace_AnyNamespace(t *testing.T) {
	t.Parallel()
	shared, team := twoNamespaces(t)
	lockIn(t, shared, "ledger", v1alpha1.DistLockSpec{Capacity: new(int32(1)), AllowedNamespaces: []string{v1alpha1.AnyNamespace}})
	name := shared + "/ledger"
	greedy := jobOn(t, team, "greedy", name, withRequest(v1alpha1.ModeAnnotation, "Exclusive"))
	awaitEventContaining(t, greedy, "LockNotFound", "only Shared requests")
	claim := fixture.In(t, admin, team).CreateClaim("greedy", name, func(c *v1alpha1.LockClaim) { c.Spec.Mode = new(v1alpha1.Exclusive) })
	if message := untilClaim(t, claim, v1alpha1.ReasonLockNotFound).Status.Conditions[0].Message; !strings.Contains(message, "only Shared requests") {
		t.Errorf("the claim has the message %q", message)
	}
	fixture.Must(t, admin.Delete(t.Context(), claim))

	pod := podOf(t, jobOn(t, team, "backup", name))
	next := untilClaim(t, claimOn(t, team, "next", name, nil), v1alpha1.ReasonWaiting)
	setPhase(t, pod, corev1.PodSucceeded)
	fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, next, v1alpha1.ReasonGranted)))

	l := untilFree(t, shared, "ledger")
	patch := client.MergeFrom(l.DeepCopy())
	l.Spec.AllowedNamespaces = append(l.Spec.AllowedNamespaces, team)
	fixture.Must(t, admin.Patch(t.Context(), l, patch))
	podOf(t, greedy)
}

// The related object of an event does not reveal that a hidden lock exists.
func TestCrossNamespace_EventHidesLock(t *testing.T) {
	t.Parallel()
	shared, team := twoNamespaces(t)
	lockIn(t, shared, "hidden", v1alpha1.DistLockSpec{})
	jobOn(t, shared, "holder", "hidden")
	untilLock(t, shared, "hidden", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) > 0 })
	for _, name := range []string{"hidden", "missing"} {
		related := awaitEvent(t, jobOn(t, team, name, shared+"/"+name), "LockNotFound").Related
		want := corev1.ObjectReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Namespace: shared, Name: name}
		if *related != want {
			t.Errorf("the event refers to %v, want %v", *related, want)
		}
	}
}
