package integration_test

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A revoked Job's pod handles SIGTERM and exits successfully. The Job controller doesn't count it, so the Job must run
// again under its next hold.

// A pod from a Job's earlier hold does not end its next hold.
func TestJobRelease_IgnoresPodOfEarlierHold(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly", canSucceedWhileTerminating)
	pod := podOf(t, untilStarted(t, ns, "a"))
	reached, unblock := blockPodCreation(t, ns, "a")
	succeedWhenRevoked(t, a, pod) // the kubelet removes the pod later
	await(t, reached, "the pod of the second run")
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Errorf("the hold ended while a pod was in flight: %+v", l.Status)
	}
	unblock()
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
}

// Another replica has suspended the Job. This replica sees that the pod has succeeded, and learns of the suspension
// only while it checks for other pods.
func TestRevoke_SuspensionObservedLate(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly", canSucceedWhileTerminating)
	pod := podOf(t, untilStarted(t, ns, "a"))
	second := startController(t, ns)
	fixture.Until(t, "the second controller has cached the Job", func() bool { // the first one may have answered for it
		return second.mgr.GetCache().Get(t.Context(), client.ObjectKeyFromObject(a), &batchv1.Job{}) == nil
	})
	reconcileAndGet(t, ns, "nightly")
	second.watchMutex("jobs").Lock()
	var seen atomic.Bool
	second.mu.Lock()
	second.intercept = func(req *http.Request) *http.Response {
		if seen.Load() || !writes(http.MethodPatch, "/jobs/a")(req) {
			return nil
		}
		return internalError(req) // so that the first controller suspends a
	}
	second.mu.Unlock()
	see := sync.OnceFunc(func() { seen.Store(true); second.watchMutex("jobs").Unlock() })
	defer see()
	revoke(t, ns, "nightly", ownerOf(a))
	fixture.Await(t, admin, pod, "being deleted", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	first.kill()
	listed, unblock := second.block(func(req *http.Request) bool {
		return strings.HasSuffix(req.URL.Path, "/pods") && strings.Contains(req.URL.Query().Get("fieldSelector"), "status.phase!=")
	})
	defer unblock()
	setPhase(t, pod, corev1.PodSucceeded)
	await(t, listed, "the look for pods")
	untilJob(t, ns, "a", "stopped, without pods", func(j *batchv1.Job) bool {
		return isStopped(j) && j.Status.Active == 0 && ptr.Deref(j.Status.Terminating, 0) == 0
	})
	fixture.Must(t, admin.Delete(t.Context(), pod, client.GracePeriodSeconds(0)))
	lockIn(t, ns, "other", v1alpha1.DistLockSpec{})
	jobOn(t, ns, "after", "other")
	see()
	untilStarted(t, ns, "after") // so all earlier changes of Jobs have been seen, too
	unblock()
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
}

// succeedWhenRevoked revokes a Job's hold, and makes its pod succeed while the Job is being
// stopped.
func succeedWhenRevoked(t *testing.T, j *batchv1.Job, pod *corev1.Pod) {
	t.Helper()
	revoke(t, j.Namespace, "nightly", ownerOf(j))
	fixture.Await(t, admin, pod, "being deleted", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	setPhase(t, pod, corev1.PodSucceeded)
}

// canSucceedWhileTerminating stops the gate from marking an interrupted pod as Failed.
func canSucceedWhileTerminating(j *batchv1.Job) { j.Spec.PodReplacementPolicy = new(batchv1.Failed) }

// A replica stalls while it removes a revoked Job's start time to resume it. Meanwhile, the Job is told to fail, which
// it can't do without that time.
func TestResume_LateWriteKeepsStartTimeOfDecidedJob(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	stalled := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	podOf(t, a)
	b := jobOn(t, ns, "b", "nightly")
	revoke(t, ns, "nightly", ownerOf(a))
	stop(t, ns, "a")
	next := podOf(t, b)
	a = untilJob(t, ns, "a", "suspended", fixture.Suspended)
	if a.Status.StartTime == nil {
		t.Skip("since Kubernetes 1.36, a suspended Job has no start time to remove")
	}

	removesStartTime := writes(http.MethodPatch, "/jobs/a/status")
	reached, unblock := stalled.block(removesStartTime)
	defer unblock()
	setPhase(t, next, corev1.PodSucceeded)
	await(t, reached, "the removal of the start time")
	before := a.DeepCopy()
	a.Status.Conditions = append(a.Status.Conditions, batchv1.JobCondition{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue})
	fixture.Must(t, admin.Status().Patch(t.Context(), a, client.MergeFrom(before)))

	answer := stalled.responseCodes(removesStartTime)
	unblock()
	if code := await(t, answer, "the late write"); code != http.StatusUnprocessableEntity {
		t.Errorf("the late write got status %d", code)
	}
}
