package integration_test

import (
	"net/http"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The Job is deleted while another holds the lock, so it has no hold to cover its pods.
func TestRunningWithoutLock_DeletedJobBlocksGrants(t *testing.T) {
	t.Parallel()
	for name, suspendFirst := range map[string]bool{"after it was suspended": true, "while it runs": false} {
		for _, propagation := range []metav1.DeletionPropagation{metav1.DeletePropagationBackground, metav1.DeletePropagationForeground} {
			t.Run(name+" in the "+string(propagation), func(t *testing.T) {
				t.Parallel()
				ns := uncheckedNamespace(t)
				c := startController(t, ns)
				lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
				holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
				later, intruder := jobOn(t, ns, "later", "nightly"), jobOn(t, ns, "intruder", "nightly")
				untilQueued(t, ns, "nightly", 2)
				found, unblock := c.block(writes(http.MethodPatch, "/jobs/intruder"))
				defer unblock()
				patchAsController(t, intruder, `{"spec":{"suspend":false}}`)
				await(t, found, "the suspension")
				pod := podOf(t, intruder)
				if suspendFirst {
					unblock()
					untilJob(t, ns, "intruder", "known to be suspended", isStopped)
				}
				fixture.Must(t, admin.Delete(t.Context(), intruder, client.PropagationPolicy(propagation)))
				unblock()
				reconcileAndGet(t, ns, "nightly")

				fixture.Must(t, admin.Delete(t.Context(), holder))
				untilLock(t, ns, "nightly", "let go by the claim", func(l *v1alpha1.DistLock) bool { return !heldByClaim(holder)(l) })
				if l := reconcileAndGet(t, ns, "nightly"); heldBy(later)(l) {
					t.Fatalf("the lock was handed over while the pod was running: %+v", l.Status)
				}
				setPhase(t, pod, corev1.PodFailed)
				setPhase(t, podOf(t, later), corev1.PodSucceeded)
				untilFree(t, ns, "nightly")
			})
		}
	}
}

// patchAsController makes a change to a Job that the policies allow only to the controller.
func patchAsController(t *testing.T, j *batchv1.Job, patch string) {
	t.Helper()
	asController, err := client.New(controllerConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, asController.Patch(t.Context(), j.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch))))
}

var propagations = []metav1.DeletionPropagation{metav1.DeletePropagationBackground, metav1.DeletePropagationForeground, metav1.DeletePropagationOrphan}

// drainingJob is a suspended Job without a hold whose pod is terminating. A claim holds the lock, and another claim is
// waiting. The controller started after the suspension, so it has never seen the Job running.
type drainingJob struct {
	job            *batchv1.Job
	pod            *corev1.Pod
	holder, waiter *v1alpha1.LockClaim
	controller     *instance
}

func newDrainingJob(t *testing.T) drainingJob {
	t.Helper()
	ns := uncheckedNamespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	d := drainingJob{holder: untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)}
	first.kill()

	d.job = jobOn(t, ns, "draining", "nightly")
	untilJob(t, ns, d.job.Name, "known to be suspended", isStopped)
	patchAsController(t, d.job, `{"spec":{"suspend":false}}`)
	d.pod = podOf(t, d.job)
	untilJob(t, ns, d.job.Name, "active", func(j *batchv1.Job) bool { return j.Status.Active == 1 })
	patchAsController(t, d.job, `{"spec":{"suspend":true}}`)
	untilJob(t, ns, d.job.Name, "draining", func(j *batchv1.Job) bool { return isStopped(j) && ptr.Deref(j.Status.Terminating, 0) == 1 })

	d.waiter, d.controller = claimOn(t, ns, "waiter", "nightly", nil), startController(t, ns)
	untilQueued(t, ns, "nightly", 2)
	return d
}

// awaitJobWatch waits until the controller has observed all earlier changes to Jobs, by queuing another Job.
func (d drainingJob) awaitJobWatch(t *testing.T) {
	t.Helper()
	last := jobOn(t, d.job.Namespace, "last", "nightly")
	untilLock(t, last.Namespace, "nightly", "with the last Job in its queue", func(l *v1alpha1.DistLock) bool {
		return slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == ownerOf(last) })
	})
}

// wantHandoverAfterPod releases the lock, and checks that the waiter acquires it only after the pod has terminated.
func (d drainingJob) wantHandoverAfterPod(t *testing.T) {
	t.Helper()
	fixture.Must(t, admin.Delete(t.Context(), d.holder))
	untilLock(t, d.job.Namespace, "nightly", "released by the claim", func(l *v1alpha1.DistLock) bool { return !heldByClaim(d.holder)(l) })
	if l := reconcileAndGet(t, d.job.Namespace, "nightly"); heldByClaim(d.waiter)(l) {
		t.Fatalf("the lock was granted while the pod was terminating: %+v", l.Status.Holders)
	}
	setPhase(t, d.pod, corev1.PodFailed)
	untilClaim(t, d.waiter, v1alpha1.ReasonGranted)
}

// A Job that is deleted while its pod is terminating blocks the lock, even if this replica did not suspend it.
func TestRunningWithoutLock_DeletedAfterFailover(t *testing.T) {
	t.Parallel()
	for _, propagation := range propagations {
		t.Run(string(propagation), func(t *testing.T) {
			t.Parallel()
			d := newDrainingJob(t)
			deleteJob(t, d.job, propagation)
			d.awaitJobWatch(t)
			d.wantHandoverAfterPod(t)
		})
	}
}

// An orphaned pod no longer counts in its Job's status, which the Job controller updates while a finalizer delays the
// deletion. The pod still blocks the lock.
func TestRunningWithoutLock_OrphanedPodLeavesJobStatus(t *testing.T) {
	t.Parallel()
	d := newDrainingJob(t)
	fixture.Must(t, admin.Patch(t.Context(), d.job, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":["example.com/f"]}}`))))
	deleteJob(t, d.job, metav1.DeletePropagationOrphan)
	untilJob(t, d.job.Namespace, d.job.Name, "without pods", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Terminating, 0) == 0 })
	d.awaitJobWatch(t)
	d.wantHandoverAfterPod(t)
}

// The Job controller had acknowledged the suspension, so the deleted Job needs no grace period for a late pod.
func TestRunningWithoutLock_DeletedJobLeavesQueueWithItsPod(t *testing.T) {
	t.Parallel()
	d := newDrainingJob(t)
	deleteJob(t, d.job, metav1.DeletePropagationForeground)
	d.awaitJobWatch(t)
	setPhase(t, d.pod, corev1.PodFailed)
	queue := reconcileAfreshAndGet(t, d.job.Namespace, "nightly").Status.Queue
	if slices.ContainsFunc(queue, func(w v1alpha1.Waiter) bool { return w.Owner == ownerOf(d.job) }) {
		t.Errorf("the Job is still queued after its pod has terminated: %+v", queue)
	}
}
