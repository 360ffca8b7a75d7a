package integration_test

import (
	"strings"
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

// The Job holds the lock but can't run. Events on the lock and its waiters report that.
func TestEvents_HolderHasNoPod(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	rejectPods(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	untilLock(t, ns, "nightly", "held by a", heldBy(a))
	b := jobOn(t, ns, "b", "nightly")
	for _, o := range []client.Object{b, l} {
		if said := awaitEvent(t, o, "LockHeldUp").Note; !strings.Contains(said, "held by Job/a with") || !strings.Contains(said, "violates PodSecurity") {
			t.Errorf("%s got %q", o.GetName(), said)
		}
	}
	c.awaitMetric(t, "distlock_waiting_for", 1, `reason="start"`)
	if said := awaitEvent(t, jobOn(t, ns, "c", "nightly"), "WaitingForLock").Note; !strings.Contains(said, "violates PodSecurity") {
		t.Errorf("a later waiter got %q", said)
	}
}

// rejectPods enforces the restricted Pod Security Standard in a namespace.
func rejectPods(t *testing.T, ns string) {
	t.Helper()
	fixture.Must(t, admin.Patch(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}},
		client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}`))))
}

// After a Job's deletion, the controller waits for a possible late pod. Once it has observed all the Job's pods, it
// waits only for those.
func TestEvents_HolderDeleted_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { j.Spec.Completions = new(int32(2)) })
	pod := podOf(t, untilStarted(t, ns, "a"))
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	deleteJob(t, a, metav1.DeletePropagationBackground)
	deleted := time.Now()
	for _, o := range []client.Object{l, b} {
		said := awaitEvent(t, o, "LockHeldUp").Note
		_, until, _ := strings.Cut(said, "the Job was deleted, but a pod might still be created until ")
		end, err := time.Parse(time.RFC3339, strings.SplitN(until, " ", 2)[0])
		if left := end.Sub(deleted); err != nil || left < 50*time.Second || left > 70*time.Second {
			t.Errorf("%s got %q, %v after the deletion", o.GetName(), said, left)
		}
	}
	awaitEventContaining(t, b, "LockHeldUp", "its pod "+pod.Name+" has not terminated")
	c.awaitMetric(t, "distlock_waiting_for", 1, `reason="pods"`)
	setPhase(t, pod, corev1.PodFailed)
	awaitPromptStart(t, b, time.Now())
}

// A holder's pod is deleted, and no kubelet confirms that it has stopped. After its grace period, the events name its node
// and the metrics report the problem, until the pod has terminated.
func TestEvents_HolderOnLostNode_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	l := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	pod := podOf(t, jobOn(t, ns, "a", "nightly"))
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	fixture.Must(t, admin.Delete(t.Context(), pod, client.GracePeriodSeconds(1)))
	for _, o := range []client.Object{l, b} {
		awaitEventContaining(t, o, "LockHeldUp", "its pod "+pod.Name+" on node "+node+" has not terminated within its grace period")
	}
	c.awaitMetric(t, "distlock_waiting_for", 1, `reason="pods"`)
	c.awaitMetric(t, "distlock_lock_problem", 1, `reason="PodNotTerminated"`)
	setPhase(t, pod, corev1.PodFailed)
	c.untilNoSeries(t, `reason="PodNotTerminated"`)
}

// A failed pod has been replaced, so the Job again has its maximum number of pods.
func TestJobRelease_PromptIfDeletedAfterPodReplacement_Slow(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	setPhase(t, podOf(t, a), corev1.PodFailed)
	pod := podOf(t, a)
	untilJob(t, ns, "a", "known to have its second pod", func(j *batchv1.Job) bool { return j.Status.Failed == 1 && j.Status.Active == 1 })
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	deleteJob(t, a, metav1.DeletePropagationBackground)
	setPhase(t, pod, corev1.PodFailed)
	awaitPromptStart(t, b, time.Now())
}

// A pause that waits for a cooldown is not reported as waiting for a holder.
func TestBlocker_PauseDuringCooldown(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{MinHoldSeconds: 600})
	setPhase(t, podOf(t, jobOn(t, ns, "first", "nightly")), corev1.PodSucceeded)
	l := untilLock(t, ns, "nightly", "in cooldown", func(l *v1alpha1.DistLock) bool { return l.Status.ClosedSeconds > 0 })
	pause := protocol.PauseClaim(client.ObjectKeyFromObject(l), "upgrade", "maintenance")
	fixture.Must(t, admin.Create(t.Context(), pause))
	awaitEvent(t, jobOn(t, ns, "second", "nightly"), "LockPaused")
	c.awaitMetric(t, "distlock_waiting_for", 1, `reason="opening"`)
}
