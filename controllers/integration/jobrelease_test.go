package integration_test

import (
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

func withRunOnce(work string) func(*batchv1.Job) {
	return func(j *batchv1.Job) { j.Annotations[v1alpha1.OnceAnnotation] = work }
}

// holderAndWaiter starts the Job a on a new lock, and queues b behind it.
func holderAndWaiter(t *testing.T, change ...func(*batchv1.Job)) (a *batchv1.Job, pod *corev1.Pod, c *instance) {
	t.Helper()
	ns := namespace(t)
	c = startController(t, ns)
	a, pod = holderAndWaiterIn(t, ns, change...)
	return a, pod, c
}

// holderAndWaiterIn is holderAndWaiter for a namespace that has a controller.
func holderAndWaiterIn(t *testing.T, ns string, change ...func(*batchv1.Job)) (a *batchv1.Job, pod *corev1.Pod) {
	t.Helper()
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{Remember: 5})
	jobOn(t, ns, "a", "nightly", change...)
	a = untilStarted(t, ns, "a")
	pod = podOf(t, a)
	jobOn(t, ns, "b", "nightly", change...)
	untilQueued(t, ns, "nightly", 1)
	return a, pod
}

func expectStillHeld(t *testing.T, job *batchv1.Job) {
	t.Helper()
	for range 2 { // the second decision follows every event that preceded the first
		if l := reconcileAndGet(t, job.Namespace, "nightly"); !heldBy(job)(l) {
			t.Fatalf("the hold of %s has ended: %+v", job.Name, l.Status)
		}
	}
}

func untilSkippedAsDone(t *testing.T, ns, name string) {
	t.Helper()
	job := untilJob(t, ns, name, "started or skipped", func(j *batchv1.Job) bool { return !fixture.Suspended(j) })
	if end := workload.FinalCondition(job); end == nil || end.Reason != v1alpha1.ReasonAlreadyDone {
		t.Errorf("%s repeats the work: %+v", name, job.Status)
	}
}

func patchObject(t *testing.T, o client.Object, patch string) {
	t.Helper()
	fixture.Must(t, admin.Patch(t.Context(), o, client.RawPatch(types.MergePatchType, []byte(patch))))
}

// The Job controller may never count a pod, so its success alone doesn't end the hold.
func TestJobRelease_WaitsForTheJobsCondition(t *testing.T) {
	t.Parallel()
	a, pod, _ := holderAndWaiter(t)
	allow := rejectUpdates(t, a, batchv1.GroupName, "jobs/status")
	setPhase(t, pod, corev1.PodSucceeded)
	expectStillHeld(t, a)
	allow()
	untilStarted(t, a.Namespace, "b")
}

// A Job that is scaled to zero discards its pod, whatever the exit code, and can be scaled up again.
func TestJobRelease_ScaledToZero(t *testing.T) {
	t.Parallel()
	a, pod, _ := holderAndWaiter(t, func(j *batchv1.Job) { j.Spec.PodReplacementPolicy = new(batchv1.Failed) })
	patchObject(t, a, `{"spec": {"parallelism": 0}}`)
	fixture.Await(t, admin, pod, "being deleted", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	setPhase(t, pod, corev1.PodSucceeded)
	expectStillHeld(t, a)
	patchObject(t, a, `{"spec": {"parallelism": 1}}`)
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilStarted(t, a.Namespace, "b")
}

// A kubelet can resend Succeeded after the Job controller has counted the pod as failed.
func TestJobRelease_FailedPodReportsSuccess(t *testing.T) {
	t.Parallel()
	a, pod, _ := holderAndWaiter(t)
	setPhase(t, pod, corev1.PodFailed)
	untilJob(t, a.Namespace, "a", "backing off", func(j *batchv1.Job) bool { return j.Status.Failed == 1 })
	setPhase(t, pod, corev1.PodSucceeded)
	expectStillHeld(t, a)
}

// A Job can't finish while a policy protects its pod's finalizer. The metric shows that, and a revocation
// frees the lock.
func TestJobRelease_FinalizerCannotBeRemoved_Slow(t *testing.T) {
	t.Parallel()
	a, pod, c := holderAndWaiter(t, func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32(0)) })
	rejectUpdates(t, pod.DeepCopy(), corev1.GroupName, "pods")
	setPhase(t, pod, corev1.PodFailed)
	c.awaitMetric(t, "distlock_waiting_for", 1, `reason="pods"`)
	revoke(t, a.Namespace, "nightly", ownerOf(a))
	if l := reconcileAfreshAndGet(t, a.Namespace, "nightly"); heldBy(a)(l) {
		t.Errorf("the revoked Job keeps the lock: %+v", l.Status)
	}
}

// Work that has succeeded before a revocation completes its Job and is recorded.
func TestRevoke_AfterTheWorkHasEnded(t *testing.T) {
	t.Parallel()
	exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
	for name, c := range map[string]struct {
		phase corev1.PodPhase
		fail  bool
	}{
		"fail":                          {corev1.PodSucceeded, true},
		"fail while a sidecar stops":    {corev1.PodRunning, true},
		"requeue while a sidecar stops": {corev1.PodRunning, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			startController(t, ns, withClock(stoppedClock())) // the time for the sidecar to stop never runs out
			a, pod := holderAndWaiterIn(t, ns, withRunOnce("schema-42"))
			allow := rejectUpdates(t, a, batchv1.GroupName, "jobs/status")
			setStatus(t, pod, c.phase, exited)
			if c.phase == corev1.PodRunning {
				allow()
			}
			fixture.Must(t, (&holder{ns: a.Namespace, lock: "nightly"}).write(t.Context(), func(s protocol.State) (protocol.State, error) {
				next, err := s.Revoke(ownerOf(a), time.Now())
				if c.fail {
					next = next.FailJob(ownerOf(a), v1alpha1.ReasonRevoked)
				}
				return next, err
			}))
			if c.phase == corev1.PodSucceeded {
				allow()
			} else {
				expectStillHeld(t, a)
				setPhase(t, pod, corev1.PodSucceeded)
			}
			untilSkippedAsDone(t, a.Namespace, "b")
			if a = untilJob(t, a.Namespace, "a", "finished", func(j *batchv1.Job) bool { return workload.FinalCondition(j) != nil }); !fixture.Complete(a) {
				t.Errorf("the Job has failed: %+v", a.Status)
			}
		})
	}
}

// Work that ended before an eviction counts, although a sidecar was still running.
func TestRunOnce_EvictedWhileASidecarStops(t *testing.T) {
	t.Parallel()
	a, pod, _ := holderAndWaiter(t, withRunOnce("schema-42"))
	setStatus(t, pod, corev1.PodRunning, corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}})
	fixture.Must(t, admin.Delete(t.Context(), pod))
	setPhase(t, pod, corev1.PodSucceeded)
	if pod.Status.Phase != corev1.PodSucceeded {
		t.Fatalf("the pod is marked as %s", pod.Status.Phase)
	}
	untilSkippedAsDone(t, a.Namespace, "b")
}

// The lock records the work that it was granted for, even if the finished Job is edited before the controller sees it.
func TestRunOnce_FinishedJobIsEdited(t *testing.T) {
	t.Parallel()
	a, pod, c := holderAndWaiter(t, withRunOnce("schema-42"))
	c.kill()
	setPhase(t, pod, corev1.PodSucceeded)
	untilJob(t, a.Namespace, "a", "completed", fixture.Complete)
	patchObject(t, a, `{"metadata": {"annotations": {"distlock.dev/once": "schema-43"}}}`)
	startController(t, a.Namespace)
	untilSkippedAsDone(t, a.Namespace, "b")
	if done := getLock(t, a.Namespace, "nightly").Status.Done; !slices.Equal(done, []string{"schema-42"}) {
		t.Errorf("the lock records %q", done)
	}
}

// A revoked Indexed Job with a failed index is marked Complete once another Job has done its run-once work.
func TestRunOnce_AlreadyDoneWithAFailedIndex(t *testing.T) {
	t.Parallel()
	a, pod, _ := holderAndWaiter(t, withRunOnce("schema-42"), func(j *batchv1.Job) {
		if j.Name == "a" {
			j.Spec.CompletionMode, j.Spec.Completions, j.Spec.BackoffLimitPerIndex = new(batchv1.IndexedCompletion), new(int32(2)), new(int32(0))
		}
	})
	ns := a.Namespace
	setPhase(t, pod, corev1.PodFailed)
	podOf(t, a)
	untilJob(t, ns, "a", "with a failed index", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.FailedIndexes, "") == "0" })
	requeues := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"maxHoldPolicy": "Requeue"}}`)) // the Job has no retries
	fixture.Must(t, admin.Patch(t.Context(), getLock(t, ns, "nightly"), requeues))
	revoke(t, ns, "nightly", ownerOf(a))
	stop(t, ns, "a")
	setPhase(t, podOf(t, untilStarted(t, ns, "b")), corev1.PodSucceeded)
	a = untilJob(t, ns, "a", "complete and unsuspended", func(j *batchv1.Job) bool { return fixture.Complete(j) && !fixture.Suspended(j) })
	if a.Status.Succeeded != 2 || a.Status.CompletedIndexes != "0-1" {
		t.Errorf("the Job does not look complete: %+v", a.Status)
	}
}

// A successor waits for the pod of the Job that it canceled, even if that Job is deleted and the controller restarts.
func TestSupersede_CanceledJobIsDeleted(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
	cancels := func(j *batchv1.Job) {
		j.Annotations[v1alpha1.SupersedeAnnotation], j.Annotations[v1alpha1.SupersedeRunningAnnotation] = "deploy", "true"
	}
	old := jobOn(t, ns, "old", "nightly", cancels)
	pod := podOf(t, old)
	jobOn(t, ns, "new", "nightly", cancels)
	fixture.Await(t, admin, pod, "being deleted", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	fixture.Must(t, admin.Delete(t.Context(), old, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	expectStillHeld(t, old)
	first.kill()
	clk := &steppedClock{}
	startController(t, ns, withClock(clk))
	expectStillHeld(t, old)
	clk.step(2 * time.Minute)
	setPhase(t, pod, corev1.PodFailed)
	untilStarted(t, ns, "new")
}
