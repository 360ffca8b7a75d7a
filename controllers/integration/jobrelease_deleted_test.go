package integration_test

import (
	"fmt"
	"net/http"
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

// promptReleaseTimeout limits how long a deleted Job that never had a pod may keep its lock. It is well below
// PodCreationGrace.
const promptReleaseTimeout = 30 * time.Second

// A Job that is deleted between its grant and its resume does not delay the next waiter.
func TestJobRelease_DeletedBeforeResume(t *testing.T) {
	t.Parallel()
	for _, propagation := range []metav1.DeletionPropagation{metav1.DeletePropagationBackground, metav1.DeletePropagationForeground} {
		t.Run("in the "+string(propagation), func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			c := startController(t, ns)
			lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
			reached, unblock := c.block(writes(http.MethodPatch, "/jobs/a"))
			defer unblock()
			a := jobOn(t, ns, "a", "nightly")
			await(t, reached, "the resume")
			b := jobOn(t, ns, "b", "nightly")
			deleteJob(t, a, propagation)
			deleted := time.Now()
			unblock()
			awaitPromptStart(t, b, deleted)
		})
	}
}

// The release is quick if the controller has observed all of the deleted Job's pods.
func TestJobRelease_DeletedWithTwoPods(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = new(int32(2)), new(int32(2)) })
	untilJob(t, ns, "a", "running with two pods", func(j *batchv1.Job) bool { return j.Status.Active == 2 })
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	deleteJob(t, a, metav1.DeletePropagationBackground)
	awaitPromptStart(t, b, time.Now())
}

// A client hands the lock over to the head of the stored queue, which is a Job that was just deleted.
func TestJobRelease_JobDeletedBeforeItsGrant(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	program := newHolder(t, ns, "nightly", 3600)
	a, b := jobOn(t, ns, "a", "nightly"), jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 2)
	reached, unblock := c.block(writes(http.MethodPut, "/distlocks/nightly/status"))
	defer unblock()
	deleteJob(t, a, metav1.DeletePropagationBackground)
	await(t, reached, "the queue without a")
	fixture.Must(t, program.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		return s.Release(program.owner, program.token, time.Hour, time.Now())
	}))
	if l := getLock(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("held by %+v, want a", l.Status.Holders)
	}
	released := time.Now()
	unblock()
	awaitPromptStart(t, b, released)
}

// A new leader must not wait for a deleted Job whose hold has already ended. In the warm case the leader was a follower
// before, and in the cold case it has just started.
func TestJobRelease_DeletedBeforeFailover_Slow(t *testing.T) {
	t.Parallel()
	for _, warm := range []bool{true, false} {
		t.Run(fmt.Sprint("warm: ", warm), func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			first := startController(t, ns)
			next, election := newStandby(t, ns)
			if warm {
				next.start(t)
			}
			lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
			a := jobOn(t, ns, "a", "nightly")
			pod := podOf(t, untilStarted(t, ns, "a"))
			b, c := jobOn(t, ns, "b", "nightly"), jobOn(t, ns, "c", "nightly")
			untilQueued(t, ns, "nightly", 2)
			fixture.Must(t, admin.Patch(t.Context(), a, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":["example.com/f"]}}`))))
			deleteJob(t, a, metav1.DeletePropagationBackground)
			setPhase(t, pod, corev1.PodFailed)
			untilLock(t, ns, "nightly", "held by b", heldBy(b))
			podOfB := podOf(t, b)
			first.kill()
			election.won.Store(true)
			if !warm {
				next.start(t)
			}
			begun := time.Now()
			setPhase(t, podOfB, corev1.PodSucceeded)
			podOf(t, c)
			if d := time.Since(begun); d > promptReleaseTimeout {
				t.Errorf("c got its pod after %v", d)
			}
		})
	}
}

// The grace period does not restart with each leader. Otherwise repeated leader crashes would delay the release
// forever.
func TestJobRelease_DeletionDelayCountsFromReplicaStart(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	pod := running(t, a)
	c.kill()
	deleteJob(t, a, metav1.DeletePropagationBackground)
	setPhase(t, pod, corev1.PodFailed)

	clock := &steppedClock{}
	next, election := newStandby(t, ns, withClock(clock))
	looked := next.responseCodes(writes(http.MethodGet, "/jobs/a"))
	next.start(t)
	await(t, looked, "a look at the Job")
	b := jobOn(t, ns, "b", "nightly")
	clock.step(time.Minute)
	election.won.Store(true)
	awaitPromptStart(t, b, time.Now())
}

func deleteJob(t *testing.T, j *batchv1.Job, propagation metav1.DeletionPropagation) {
	t.Helper()
	fixture.Must(t, admin.Delete(t.Context(), j, client.PropagationPolicy(propagation)))
}

func awaitPromptStart(t *testing.T, j *batchv1.Job, since time.Time) {
	t.Helper()
	untilStarted(t, j.Namespace, j.Name)
	if d := time.Since(since); d > promptReleaseTimeout {
		t.Errorf("%s was started after %v", j.Name, d)
	}
	setPhase(t, podOf(t, j), corev1.PodSucceeded)
	untilFree(t, j.Namespace, "nightly")
}

// A lock that is being deleted is not granted.
func TestGrant_LockBeingDeleted(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "nightly", Finalizers: []string{"example.com/f"}}}
	fixture.Must(t, admin.Create(t.Context(), l))
	fixture.Must(t, admin.Delete(t.Context(), l))
	jobOn(t, ns, "a", "nightly")
	untilQueued(t, ns, "nightly", 1)
	claim := untilClaim(t, claimOn(t, ns, "claim", "nightly", nil), v1alpha1.ReasonWaiting)
	if held := untilQueued(t, ns, "nightly", 2); len(held.Status.Holders) > 0 {
		t.Errorf("held by %+v", held.Status.Holders)
	}
	fixture.Must(t, admin.Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`))))
	untilClaim(t, claim, v1alpha1.ReasonLockNotFound)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	untilStarted(t, ns, "a")
}
