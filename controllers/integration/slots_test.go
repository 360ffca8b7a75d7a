package integration_test

import (
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each holder receives the name of its slot.
func TestSlots_HolderLearnsSlot(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "phones", v1alpha1.DistLockSpec{Slots: []string{"pixel", "nexus", "galaxy"}})
	slotOf := func(j *batchv1.Job) (*corev1.Pod, string) {
		pod := podOf(t, j)
		return pod, pod.Annotations[v1alpha1.SlotAnnotation]
	}
	first, a := slotOf(jobOn(t, ns, "first", "phones"))
	_, b := slotOf(jobOn(t, ns, "second", "phones"))
	claim := untilClaim(t, claimOn(t, ns, "claim", "phones", nil), v1alpha1.ReasonGranted)
	if got := []string{a, b, claim.Status.Slot}; !slices.Equal(got, []string{"pixel", "nexus", "galaxy"}) {
		t.Errorf("got %q", got)
	}
	next := jobOn(t, ns, "next", "phones")
	untilQueued(t, ns, "phones", 1)
	setPhase(t, first, corev1.PodSucceeded)
	if _, got := slotOf(next); got != "pixel" {
		t.Errorf("the next one got %q, and only pixel was free", got)
	}
}

// A revoked Job receives another slot when it runs again.
func TestSlots_RevokedJobGetsAnother(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "phones", v1alpha1.DistLockSpec{Slots: []string{"pixel", "nexus"}})
	job := jobOn(t, ns, "job", "phones")
	pod := podOf(t, job)
	revoke(t, ns, "phones", ownerOf(job))
	untilJob(t, ns, job.Name, "suspended", fixture.Suspended)
	setPhase(t, pod, corev1.PodFailed)
	again := untilJob(t, ns, job.Name, "started again", func(j *batchv1.Job) bool {
		return !fixture.Suspended(j) && j.Spec.Template.Annotations[v1alpha1.SlotAnnotation] == "nexus"
	})
	setPhase(t, podOf(t, again), corev1.PodSucceeded)
	untilFree(t, ns, "phones")
}

// If a lock's status is cleared, the pod of its former holder blocks every slot until it has ended. Both Jobs then get one
// slot each.
func TestLostSlot_NextJobWaitsForPod(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t) // the pod outlasts its hold
	startController(t, ns)
	l := lockIn(t, ns, "phones", v1alpha1.DistLockSpec{Slots: []string{"left", "right"}})
	first := jobOn(t, ns, "first", "phones")
	pod := podOf(t, first)
	cleared := []byte(`{"status": {"holders": null, "slots": null, "pinned": null, "lastSlot": null}}`)
	fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.MergePatchType, cleared)))
	untilJob(t, ns, first.Name, "suspended", fixture.Suspended)

	second := jobOn(t, ns, "second", "phones")
	l = untilLock(t, ns, "phones", "decided", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders)+len(l.Status.Queue) == 2 })
	if len(l.Status.Holders) != 1 || len(l.Status.Slots) != 2 {
		t.Fatalf("the pod does not block every slot: %+v", l.Status)
	}

	setPhase(t, pod, corev1.PodFailed)
	slotOf := func(job *batchv1.Job) string {
		return untilStarted(t, ns, job.Name).Spec.Template.Annotations[v1alpha1.SlotAnnotation]
	}
	if slots := slotOf(second) + " " + slotOf(first); slots != "left right" && slots != "right left" {
		t.Errorf("the Jobs have the slots %q", slots)
	}
}
