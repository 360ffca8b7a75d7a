package integration_test

import (
	"net/http"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A Job that is revoked before its resume is requeued without having run.
func TestRevoke_BeforeResume(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := first.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	a := jobOn(t, ns, "a", "nightly")
	await(t, reached, "the resume")
	first.cut()
	unblock()
	first.kill() // between its write of the lock and that of the Job
	b := jobOn(t, ns, "b", "nightly")
	revoke(t, ns, "nightly", ownerOf(a))

	startController(t, ns)
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
	pod := podOf(t, b)
	eventsSince(t, a, &corev1.PodList{}, func(e watch.Event) bool {
		p := e.Object.(*corev1.Pod)
		if p.Labels[batchv1.ControllerUidLabel] == string(a.UID) {
			t.Errorf("pod %s of a was started", p.Name)
		}
		return p.UID == pod.UID
	})
	setPhase(t, pod, corev1.PodSucceeded)
	untilStarted(t, ns, "a")
}

// A Job that is revoked while its resume is in flight stops.
func TestRevoke_ResumeInFlight(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := c.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	a := jobOn(t, ns, "a", "nightly")
	await(t, reached, "the resume")
	revoke(t, ns, "nightly", ownerOf(a))
	b := jobOn(t, ns, "b", "nightly")
	unblock()
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilStarted(t, ns, "a")
}

// Until the resume is acknowledged, the Suspended condition doesn't rule out in-flight pods.
func TestRevoke_BeforeJobControllerSeesResume(t *testing.T) {
	ns := newServedLock(t, "nightly")
	unfreeze := pauseJobController(t)
	a := jobOn(t, ns, "a", "nightly")
	b := jobOn(t, ns, "b", "nightly")
	untilJob(t, ns, "a", "resumed", func(j *batchv1.Job) bool { return !fixture.Suspended(j) })
	revoke(t, ns, "nightly", ownerOf(a))
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("the lock was passed on: %+v", l.Status)
	}
	if j := untilJob(t, ns, "a", "there", func(*batchv1.Job) bool { return true }); fixture.Suspended(j) {
		t.Error("a was suspended before its resume was acknowledged")
	}
	unfreeze()
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilStarted(t, ns, "a")
}

// Revoking twice has the same effect as revoking once.
func TestRevoke_Idempotent(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	created := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a, pod, b := twoJobs(t, ns)

	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "suspended", fixture.Suspended)
	revokeAt(t, ns, ownerOf(a), time.Now().Add(time.Hour))
	reconcileAndGet(t, ns, "nightly")
	setPhase(t, pod, corev1.PodFailed)
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilStarted(t, ns, "a")

	times := map[string]bool{}
	for _, l := range lockVersions(t, created, func(l *v1alpha1.DistLock) bool { return heldBy(b)(l) }) {
		if heldBy(a)(l) && l.Status.Holders[0].RevokeTime != nil {
			times[l.Status.Holders[0].RevokeTime.String()] = true
		}
	}
	queued := map[string]bool{}
	for _, j := range versions(t, a, &batchv1.JobList{}, func(j *batchv1.Job) bool {
		return !fixture.Suspended(j) && j.Annotations[v1alpha1.QueuedAtAnnotation] != ""
	}) {
		queued[j.Annotations[v1alpha1.QueuedAtAnnotation]] = true
	}
	delete(queued, "")
	if len(times) != 1 || len(queued) != 1 {
		t.Errorf("revoke times %v, places in the queue %v, want one of each", times, queued)
	}
}

func holderOf(l *v1alpha1.DistLock, j *batchv1.Job) *v1alpha1.Hold {
	for i, h := range l.Status.Holders {
		if h.Owner == ownerOf(j) {
			return &l.Status.Holders[i]
		}
	}
	return nil
}

// With maxHoldPolicy Requeue, a revoked Job is requeued even if it has no retries.
func TestRevoke_JobWithoutRetries(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{MaxHoldPolicy: v1alpha1.MaxHoldRequeue})
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32(0)) })
	pod := podOf(t, a)
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	setPhase(t, pod, corev1.PodFailed)
	untilJob(t, ns, "a", "started again", func(j *batchv1.Job) bool { return !fixture.Suspended(j) && j.Status.Active == 1 })
}

// The suspension is acknowledged, so no pod is in flight when the Job is deleted.
func TestJobRelease_DeletedWhileSuspended_Slow(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a, pod, b := twoJobs(t, ns)
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	reconcileAndGet(t, ns, "nightly")
	fixture.Must(t, admin.Delete(t.Context(), a, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("the lock was handed over while the pod was running: %+v", l.Status)
	}
	ended := time.Now()
	setPhase(t, pod, corev1.PodFailed)
	untilStarted(t, ns, b.Name)
	if d := time.Since(ended); d > 40*time.Second {
		t.Errorf("b was started %v after the pod had ended", d)
	}
}
