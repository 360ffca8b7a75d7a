package integration_test

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Jobs run one at a time, each with its own token.
func TestJobs_MutualExclusion(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	jobs := make([]*batchv1.Job, 5)
	for i := range jobs {
		jobs[i] = jobOn(t, ns, "run-"+strconv.Itoa(i), "nightly")
	}
	var last int64
	for range jobs {
		var running *batchv1.Job
		held := untilLock(t, ns, "nightly", "held with a new token", func(l *v1alpha1.DistLock) bool {
			return len(l.Status.Holders) == 1 && l.Status.FencingToken > last
		})
		for _, j := range jobs {
			if heldBy(j)(held) {
				running = j
			}
		}
		last = held.Status.FencingToken
		pod := podOf(t, running)
		if got := pod.Annotations[v1alpha1.TokenAnnotation]; got != strconv.FormatInt(last, 10) {
			t.Errorf("pod of %s has the token %q, its hold %d", running.Name, got, last)
		}
		setPhase(t, pod, corev1.PodSucceeded)
		untilJob(t, ns, running.Name, "completed", fixture.Complete)
	}
	untilFree(t, ns, "nightly")
}

// The hold of a deleted Job lasts until its pod has terminated.
func TestJobRelease_DeletedJobWaitsForPod(t *testing.T) {
	t.Parallel()
	for _, propagation := range []metav1.DeletionPropagation{
		metav1.DeletePropagationBackground, metav1.DeletePropagationForeground, metav1.DeletePropagationOrphan,
	} {
		t.Run(string(propagation), func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			c := startController(t, ns)
			lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
			a, pod, b := twoJobs(t, ns)

			listed := c.responseCodes(writes(http.MethodGet, "/namespaces/"+ns+"/pods"))
			fixture.Must(t, admin.Delete(t.Context(), a, client.PropagationPolicy(propagation)))
			await(t, listed, "the look for pods") // the controller lists the pods after five seconds
			if l := untilQueued(t, ns, "nightly", 1); !heldBy(a)(l) {
				t.Fatalf("the lock was handed over while the pod was running: %+v", l.Status)
			}
			setPhase(t, pod, corev1.PodFailed)
			untilStarted(t, ns, b.Name)
		})
	}
}

// A Job whose status is edited to look finished keeps the lock until its pod has terminated.
func TestJobRelease_ForgedCompletion(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a, pod, b := twoJobs(t, ns)

	listed := c.responseCodes(writes(http.MethodGet, "/namespaces/"+ns+"/pods"))
	now := metav1.Now()
	fixture.Must(t, retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(a), a))
		a.Status.Conditions = append(a.Status.Conditions,
			batchv1.JobCondition{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue, LastTransitionTime: now},
			batchv1.JobCondition{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, LastTransitionTime: now})
		a.Status.Active, a.Status.Ready, a.Status.Terminating = 0, new(int32(0)), new(int32(0))
		return admin.Status().Update(t.Context(), a)
	}))
	await(t, listed, "the look for pods")
	if l := untilQueued(t, ns, "nightly", 1); !heldBy(a)(l) {
		t.Fatalf("the lock was handed over while the pod was running: %+v", l.Status)
	}
	setPhase(t, pod, corev1.PodSucceeded)
	untilStarted(t, ns, b.Name)
}

// A revoked Job stops and rejoins the end of the queue.
func TestRevoke_JobRequeuedAtEnd(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	b, c := jobOn(t, ns, "b", "nightly"), jobOn(t, ns, "c", "nightly")
	untilQueued(t, ns, "nightly", 2) // within a second, the order of observation applies
	waiting := untilClaim(t, claimOn(t, ns, "d", "nightly", nil), v1alpha1.ReasonWaiting)
	token := untilQueued(t, ns, "nightly", 3).Status.FencingToken

	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", func(j *batchv1.Job) bool {
		return fixture.Suspended(j) && len(j.Status.Conditions) > 0 && j.Status.Conditions[0].Status == corev1.ConditionTrue
	})
	fixture.AwaitEvent(t, admin, ns, "LockRevoked", "")
	again := untilClaim(t, claimOn(t, ns, "e", "nightly", nil), v1alpha1.ReasonWaiting) // the controller has reconciled the lock again
	fixture.Must(t, admin.Delete(t.Context(), again))
	if l := untilQueued(t, ns, "nightly", 3); !heldBy(a)(l) {
		t.Fatalf("the lock was passed on while the pod of a was terminating: %+v", l.Status)
	}
	setPhase(t, pod, corev1.PodFailed)

	for _, j := range []*batchv1.Job{b, c} {
		untilLock(t, ns, "nightly", "held by "+j.Name, heldBy(j))
		setPhase(t, podOf(t, j), corev1.PodSucceeded)
	}
	untilClaim(t, waiting, v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Delete(t.Context(), waiting))
	if l := untilLock(t, ns, "nightly", "held by a again", heldBy(a)); l.Status.FencingToken <= token {
		t.Errorf("granted again with token %d after token %d", l.Status.FencingToken, token)
	}
	untilStarted(t, ns, "a")
}

// A Job that is running without its lock is suspended, and the lock is not granted while its pods run.
func TestRunningWithoutLock_SuspendedAndBlocksGrants(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	holderPod := podOf(t, a)
	later := jobOn(t, ns, "later", "nightly")
	intruder := jobOn(t, ns, "intruder", "nightly")
	untilQueued(t, ns, "nightly", 2)

	// This requires the controller's account, or deleting the policies.
	seen, unblock := c.block(writes(http.MethodPatch, "/jobs/intruder"))
	defer unblock()
	asController, err := client.New(controllerConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, asController.Patch(t.Context(), intruder, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"suspend":false}}`))))
	await(t, seen, "the suspension")
	pod := podOf(t, intruder)
	unblock()
	fixture.AwaitEvent(t, admin, ns, "RunningWithoutLock", "")
	untilJob(t, ns, "intruder", "suspended again", fixture.Suspended)
	c.awaitMetric(t, "distlock_intruders_total", 1)

	setPhase(t, holderPod, corev1.PodSucceeded)
	drained := untilLock(t, ns, "nightly", "held by the intruder", heldBy(intruder))
	if h := drained.Status.Holders[0]; h.RevokeTime == nil {
		t.Errorf("the intruder's hold is not revoked: %+v", h)
	}
	if j := untilJob(t, ns, "later", "there", func(*batchv1.Job) bool { return true }); !fixture.Suspended(j) {
		t.Error("another Job was started while the pod without the lock was running")
	}
	setPhase(t, pod, corev1.PodFailed)
	untilStarted(t, ns, later.Name)
}

// A Job whose lock does not exist waits until the lock is created.
func TestJobs_WaitForMissingLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	j := jobOn(t, ns, "early", "nightly")
	fixture.AwaitEvent(t, admin, ns, "LockNotFound", "")
	if pods := podsOf(t, j); len(pods) > 0 {
		t.Fatalf("it has %d pods", len(pods))
	}
	claim := untilClaim(t, claimOn(t, ns, "claim", "nightly", nil), v1alpha1.ReasonLockNotFound)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	untilStarted(t, ns, "early")
	untilClaim(t, claim, v1alpha1.ReasonWaiting)
}

// Shared Jobs run concurrently up to the capacity.
func TestSemaphore_JobsUpToCapacity(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "licences", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
	permits := func(n string) func(*batchv1.Job) {
		return func(j *batchv1.Job) { j.Annotations[v1alpha1.PermitsAnnotation] = n }
	}
	one := jobOn(t, ns, "one", "licences")
	jobOn(t, ns, "two", "licences", permits("2"))
	jobOn(t, ns, "three", "licences", permits("2"))
	small := jobOn(t, ns, "small", "licences")
	jobOn(t, ns, "huge", "licences", permits("4"))
	untilStarted(t, ns, "one")
	untilStarted(t, ns, "two")
	l := untilQueued(t, ns, "licences", 2) // small doesn't overtake three, and huge is not in the queue
	if l.Status.Queue[1].Owner != ownerOf(small) {
		t.Errorf("queue %+v", l.Status.Queue)
	}
	fixture.AwaitEvent(t, admin, ns, "TooManyPermits", "")
	setPhase(t, podOf(t, one), corev1.PodSucceeded)
	untilLock(t, ns, "licences", "held by two alone, with the others waiting", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && len(l.Status.Queue) == 2
	})
}

// The waiter count is shown to users, so it must not stay stale.
func TestQueue_WaiterCountConverges(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	claims := []*v1alpha1.LockClaim{untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)}
	for i := range 30 {
		claims = append(claims, claimOn(t, ns, fmt.Sprintf("waits-%02d", i), "nightly", nil))
	}
	for _, c := range []struct{ want, gone int32 }{{30, 0}, {25, 5}} {
		for _, last := range claims[31-c.gone:] { // none of them is in the stored queue
			fixture.Must(t, admin.Delete(t.Context(), last))
		}
		untilLock(t, ns, "nightly", fmt.Sprintf("waited for by %d", c.want), func(l *v1alpha1.DistLock) bool { return l.Status.Waiting == c.want })
	}
}
