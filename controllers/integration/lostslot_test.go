package integration_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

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
