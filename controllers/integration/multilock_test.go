package integration_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// allHeldBy waits until a Job holds these locks, and returns the token that it has for all.
func allHeldBy(t *testing.T, j *batchv1.Job, locks ...string) int64 {
	t.Helper()
	var token int64
	for i, name := range locks {
		l := untilLock(t, j.Namespace, name, "held by "+j.Name, heldBy(j))
		if h := l.Status.Holders[0]; i > 0 && h.FencingToken != token {
			t.Errorf("%s holds %s with token %d, and %s with %d", j.Name, locks[0], token, name, h.FencingToken)
		} else {
			token = h.FencingToken
		}
	}
	return token
}

// A Job acquires all of its locks or none.
func TestMultiLock_JobAllOrNone(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "disk")
	lockIn(t, ns, "network", v1alpha1.DistLockSpec{MinHoldSeconds: 3600})
	disk := podOf(t, jobOn(t, ns, "disk", "disk"))
	both := jobOn(t, ns, "both", "disk,network")
	fixture.AwaitEvent(t, admin, ns, "", "Waiting until DistLocks disk,network are free at the same time; disk: held by Job/disk with")
	l := &v1alpha1.DistLock{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: "network"}, l))
	if len(l.Status.Holders)+len(l.Status.Queue) > 0 {
		t.Errorf("it keeps others from the lock that is free: %+v", l.Status)
	}
	setPhase(t, disk, corev1.PodSucceeded)
	pod := podOf(t, both)
	token := allHeldBy(t, both, "disk", "network")
	if got := pod.Annotations[v1alpha1.TokenAnnotation]; got != strconv.FormatInt(token, 10) {
		t.Errorf("its pod has token %s, its holds have %d", got, token)
	}
	late := jobOn(t, ns, "late", "disk")
	untilQueued(t, ns, "disk", 1)
	setPhase(t, pod, corev1.PodSucceeded)
	if next := allHeldBy(t, late, "disk"); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
	setPhase(t, podOf(t, late), corev1.PodSucceeded)
}

// completeNextJob completes the next Job that acquires a lock.
func completeNextJob(t *testing.T, ns, lock string) {
	t.Helper()
	works := &batchv1.Job{}
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		l := untilLock(t, ns, lock, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 }) //nolint:contextcheck // it uses the context of t
		err := admin.Get(ctx, client.ObjectKey{Namespace: ns, Name: l.Status.Holders[0].Ref.Name}, works)
		return err == nil && !fixture.Suspended(works), err // a partial acquisition is rolled back without starting its Job
	}))
	works = untilStarted(t, ns, works.Name)
	allHeldBy(t, works, strings.Split(works.Annotations[v1alpha1.LockAnnotation], ",")...)
	setPhase(t, podOf(t, works), corev1.PodSucceeded)
	untilLock(t, ns, lock, "not held by "+works.Name, func(l *v1alpha1.DistLock) bool { return !heldBy(works)(l) })
}

// A holder that loses one of its locks releases all of them.
func TestMultiLock_LosingOneReleasesAll(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "a")
	lockIn(t, ns, "b", v1alpha1.DistLockSpec{})
	job := jobOn(t, ns, "job", "a,b")
	pod := podOf(t, job)
	first := allHeldBy(t, job, "a", "b")
	next := jobOn(t, ns, "next", "b")
	untilQueued(t, ns, "b", 1)
	revoke(t, ns, "b", ownerOf(job))
	untilJob(t, ns, job.Name, "suspended", fixture.Suspended)
	for _, name := range []string{"a", "b"} {
		untilLock(t, ns, name, "held while its pod ends", heldBy(job))
	}
	setPhase(t, pod, corev1.PodFailed)
	setPhase(t, podOf(t, next), corev1.PodSucceeded)
	again := untilStarted(t, ns, job.Name)
	if second := allHeldBy(t, again, "a", "b"); second <= first {
		t.Errorf("token %d after %d", second, first)
	}
	setPhase(t, podOf(t, again), corev1.PodSucceeded)
	untilFree(t, ns, "a")
	untilFree(t, ns, "b")
}

// A claim acquires all of its locks or none.
func TestMultiLock_ClaimAllOrNone(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "a")
	holder := untilClaim(t, claimOn(t, ns, "holder", "a", nil), v1alpha1.ReasonGranted)
	both := untilClaim(t, claimOn(t, ns, "both", "a,b", nil), v1alpha1.ReasonWaiting)
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilFree(t, ns, "a")
	lockIn(t, ns, "b", v1alpha1.DistLockSpec{}) // it can only be granted now
	both = untilClaim(t, both, v1alpha1.ReasonGranted)
	for _, name := range []string{"a", "b"} {
		if h := untilLock(t, ns, name, "held by the claim", heldByClaim(both)).Status.Holders[0]; h.FencingToken != both.Status.FencingToken {
			t.Errorf("%s is held with token %d, and the claim has %d", name, h.FencingToken, both.Status.FencingToken)
		}
	}
	fixture.Must(t, admin.Delete(t.Context(), both))
	untilFree(t, ns, "a")
	untilFree(t, ns, "b")
}

// A multi-lock request collects its locks after a long wait. Otherwise single-lock requests could starve it.
func TestMultiLock_CollectsAfterLongWait(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	i := startController(t, ns)
	lockIn(t, ns, "a", v1alpha1.DistLockSpec{})
	lockIn(t, ns, "b", v1alpha1.DistLockSpec{})
	a, b := podOf(t, jobOn(t, ns, "on-a", "a")), podOf(t, jobOn(t, ns, "on-b", "b"))
	jobOn(t, ns, "lost", "a,missing", withRequest(v1alpha1.AheadAnnotation, "30m"))
	lockIn(t, ns, "far", v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}})
	jobOn(t, ns, "in-vain", "a,far", withRequest(v1alpha1.AheadAnnotation, "40m"))
	both := jobOn(t, ns, "both", "a,b", withRequest(v1alpha1.AheadAnnotation, "20m"))
	jobOn(t, ns, "rival", "b,a", withRequest(v1alpha1.AheadAnnotation, "10m"))
	jobOn(t, ns, "next", "a")
	fixture.AwaitEvent(t, admin, ns, "", "Can't acquire DistLock far: a hub lock can't be part of a multi-lock request")
	untilLock(t, ns, "a", "collected", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 2 && l.Status.Queue[0].Owner == ownerOf(both)
	})
	setPhase(t, a, corev1.PodSucceeded)
	untilLock(t, ns, "a", "kept", heldBy(both))
	i.kill()
	startController(t, ns)
	untilLock(t, ns, "b", "collected, too", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 1 && l.Status.Queue[0].Owner == ownerOf(both)
	})
	if pods := podsOf(t, both); len(pods) > 0 {
		t.Errorf("it runs with one of two locks: %s", pods[0].Name)
	}
	if told := awaitEvent(t, both, "WaitingForLock"); strings.Contains(told.Note, "place 0") {
		t.Errorf("it got %q", told.Note)
	}
	setPhase(t, b, corev1.PodSucceeded)
	for range 3 {
		completeNextJob(t, ns, "a")
	}
	untilFree(t, ns, "a")
	untilFree(t, ns, "b")
}

// The event comes from whichever lock is reconciled first.
func TestMultiLock_HubLockRejected(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "near", v1alpha1.DistLockSpec{})
	lockIn(t, ns, "far", v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "main"}})
	startController(t, ns)
	untilClaim(t, claimOn(t, ns, "holder", "near", nil), v1alpha1.ReasonGranted)
	for i := range 5 {
		both := untilClaim(t, claimOn(t, ns, fmt.Sprintf("both-%d", i), "near,far", nil), v1alpha1.ReasonWaiting)
		if why := both.Status.Conditions[0].Message; !strings.Contains(why, "DistLock far is a hub lock") {
			t.Errorf("it got %q", why)
		}
	}
}
