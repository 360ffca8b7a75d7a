package integration_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The holder's Job has no pod yet and is missing from the new leader's cache. The hold continues, however far the
// clock advances.
func TestStaleCache_HolderJobMissing(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := blockPodCreation(t, ns, "a")
	a := jobOn(t, ns, "a", "nightly")
	b := jobOn(t, ns, "b", "nightly")
	await(t, reached, "the pod of a")
	before := untilQueued(t, ns, "nightly", 1)
	first.kill()

	clk := &steppedClock{}
	blind := startController(t, ns, hideFromCache(map[string]string{"jobs": "a"}), withClock(clk))
	for range 2 {
		if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) || l.Status.FencingToken != before.Status.FencingToken {
			t.Fatalf("a live hold was ended: %+v", l.Status)
		}
		clk.step(10 * time.Minute)
	}
	unblock()
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilJob(t, ns, "a", "completed", fixture.Complete)
	blind.kill()
	startController(t, ns)
	untilStarted(t, ns, b.Name)
}

// The new leader's cache shows the Job as it was before it was revoked, with the token of
// its earlier hold.
func TestStaleCache_HolderJobOutdated(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	podOf(t, untilStarted(t, ns, "a"))
	next, election := newStandby(t, ns)
	next.start(t)
	if !next.mgr.GetCache().WaitForCacheSync(t.Context()) {
		t.Fatal("the standby never saw the cluster")
	}
	next.watchMutex("jobs").Lock()
	t.Cleanup(next.watchMutex("jobs").Unlock)
	revoke(t, ns, "nightly", ownerOf(a))
	stop(t, ns, "a")
	pod := podOf(t, untilStarted(t, ns, "a"))
	held := getLock(t, ns, "nightly")
	first.kill()

	election.won.Store(true)
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) || l.Status.FencingToken != held.Status.FencingToken || l.Status.Holders[0].RevokeTime != nil {
		t.Errorf("a live hold was revoked or ended: %+v", l.Status)
	}
	setPhase(t, pod, corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
}

// A waiting Job keeps its position even if it is missing from the cache of a new leader.
func TestStaleCache_WaiterJobMissing(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	a := jobOn(t, ns, "a", "nightly")
	untilQueued(t, ns, "nightly", 1)
	jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 2)
	first.kill()

	startController(t, ns, hideFromCache(map[string]string{"jobs": "a"}))
	reconcileAndGet(t, ns, "nightly")
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilLock(t, ns, "nightly", "held by a, which waited longest", heldBy(a))
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilJob(t, ns, "a", "completed", fixture.Complete)
}

// A hold does not end because its claim is missing from a new leader's cache.
func TestStaleCache_HolderClaimMissing(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	waiter := untilClaim(t, claimOn(t, ns, "waiter", "nightly", nil), v1alpha1.ReasonWaiting)
	first.kill()

	clk := &steppedClock{}
	blind := startController(t, ns, hideFromCache(map[string]string{"lockclaims": "holder"}), withClock(clk))
	for range 2 {
		l := reconcileAndGet(t, ns, "nightly")
		if len(l.Status.Holders) != 1 || l.Status.FencingToken != holder.Status.FencingToken {
			t.Fatalf("a live hold was ended: %+v", l.Status)
		}
		clk.step(10 * time.Minute)
	}
	fixture.Must(t, admin.Delete(t.Context(), holder))
	reconcileAndGet(t, ns, "nightly")
	untilClaim(t, waiter, v1alpha1.ReasonGranted)
	blind.kill()
}

// The namespace has every kind of hold: a Job and a claim, each with a waiter, and a leased hold.
func TestNamespace_Deleted(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	_, pod, b := twoJobs(t, ns)
	lockIn(t, ns, "service", v1alpha1.DistLockSpec{})
	untilClaim(t, claimOn(t, ns, "holder", "service", nil), v1alpha1.ReasonGranted)
	untilClaim(t, claimOn(t, ns, "waiter", "service", nil), v1alpha1.ReasonWaiting)
	newHolder(t, ns, "leased", 3600)
	claimOn(t, ns, "leased", "leased", new(int32(3600)))
	lockIn(t, ns, "free", v1alpha1.DistLockSpec{})
	jobOn(t, ns, "lockless", "missing")

	space := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}
	fixture.Must(t, admin.Delete(t.Context(), space))
	pod = untilPod(t, pod, "told to end", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	if pods := podsOf(t, b); len(pods) > 0 {
		t.Errorf("b has %d pods while a's pod is running", len(pods))
	}
	setPhase(t, pod, corev1.PodFailed) // as the kubelet does; then it deletes the pod
	fixture.Must(t, client.IgnoreNotFound(admin.Delete(t.Context(), pod, client.GracePeriodSeconds(0))))
	untilGone(t, space)
	for _, list := range []client.ObjectList{&v1alpha1.DistLockList{}, &v1alpha1.LockClaimList{}, &batchv1.JobList{}, &corev1.PodList{}} {
		fixture.Must(t, admin.List(t.Context(), list, client.InNamespace(ns)))
		if n := meta.LenList(list); n > 0 {
			t.Errorf("%d are left in %T", n, list)
		}
	}
}

// untilGone waits until a namespace has been deleted.
func untilGone(t *testing.T, space *corev1.Namespace) {
	t.Helper()
	w, err := admin.Watch(t.Context(), &corev1.NamespaceList{}, client.MatchingFields{"metadata.name": space.Name})
	fixture.Must(t, err)
	defer w.Stop()
	gone := make(chan struct{})
	go func() {
		for e := range w.ResultChan() {
			if e.Type == watch.Deleted {
				close(gone)
				return
			}
		}
	}()
	if apierrors.IsNotFound(admin.Get(t.Context(), client.ObjectKeyFromObject(space), space)) {
		return
	}
	await(t, gone, "the end of the namespace")
}
