package integration_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// If two leaders expire the same hold, only one grant is stored.
func TestTwoLeaders_ExpireSameHold(t *testing.T) {
	t.Parallel()
	ns, clk := namespace(t), stoppedClock()
	leaders := []*instance{startController(t, ns, withClock(clk)), startController(t, ns, withClock(clk))}
	holder := newHolder(t, ns, "service", 3)
	next := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)
	codes := raceWrites(t, leaders, writes(http.MethodPut, "/distlocks/service/status"), clk.unfreeze)
	if !slices.Equal(codes, []int{http.StatusOK, http.StatusConflict}) {
		t.Errorf("the expiries got status %v", codes)
	}
	token := untilClaim(t, next, v1alpha1.ReasonGranted).Status.FencingToken
	fixture.Must(t, admin.Delete(t.Context(), next))
	if l := untilFree(t, ns, "service"); l.Status.FencingToken != token || token <= holder.token {
		t.Errorf("tokens: lock %d, claim %d, expired hold %d", l.Status.FencingToken, token, holder.token)
	}
}

// If two leaders resume the same Job, one write succeeds and the Job gets one pod.
func TestTwoLeaders_ResumeSameJob(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	leaders := []*instance{startController(t, ns), startController(t, ns)}
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	var a *batchv1.Job
	codes := raceWrites(t, leaders, writes(http.MethodPatch, "/jobs/a"), func() { a = jobOn(t, ns, "a", "nightly") })
	if !slices.Equal(codes, []int{http.StatusOK, http.StatusUnprocessableEntity}) {
		t.Errorf("the resumes got status %v", codes)
	}
	setPhase(t, running(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
	if pods := podsOf(t, a); len(pods) != 1 {
		t.Errorf("%d pods, want one", len(pods))
	}
}

// raceWrites blocks the same write of all instances until begin is called, and returns the sorted status codes of
// the responses.
func raceWrites(t *testing.T, all []*instance, match func(*http.Request) bool, begin func()) []int {
	t.Helper()
	var reached []<-chan struct{}
	var unblock []func()
	for _, i := range all {
		r, l := i.block(match)
		t.Cleanup(l)
		reached, unblock = append(reached, r), append(unblock, l)
	}
	begin()
	for _, r := range reached {
		await(t, r, "a write")
	}
	var responseCodes []<-chan int
	for _, i := range all {
		responseCodes = append(responseCodes, i.responseCodes(match))
	}
	for _, l := range unblock {
		l()
	}
	var codes []int
	for _, a := range responseCodes {
		codes = append(codes, await(t, a, "an answer"))
	}
	slices.Sort(codes)
	return codes
}

// Jobs, bound claims and dead waiters request one lock. Two controllers serve them, and each acts as the leader.
func TestTwoLeaders_BusyLock_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	startController(t, ns)
	runPods(t, ns)
	endGrantedClaims(t, ns)
	lock := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := &holder{ns: ns, lock: "nightly", lease: 3} // it never renews
	holder.removeHold(t)
	var owners []string
	for i := range 5 {
		owners = append(owners,
			ownerOf(jobOn(t, ns, fmt.Sprintf("job-%d", i), "nightly")),
			"claim/"+string(claimOn(t, ns, fmt.Sprintf("bound-%d", i), "nightly", nil).UID))
	}
	for i := range 2 {
		owners = append(owners, "claim/"+string(claimOn(t, ns, fmt.Sprintf("dead-%d", i), "nightly", new(int32(3))).UID))
	}

	granted := map[string][]int64{}
	firstLockVersion(t, lock, func(l *v1alpha1.DistLock) bool { // free after all had it
		for _, h := range l.Status.Holders {
			if !slices.Contains(granted[h.Owner], h.FencingToken) {
				granted[h.Owner] = append(granted[h.Owner], h.FencingToken)
			}
		}
		return len(l.Status.Holders) == 0 && len(granted) > len(owners)
	})
	for _, owner := range owners {
		if len(granted[owner]) != 1 {
			t.Errorf("%s was granted the lock with tokens %v, want one", owner, granted[owner])
		}
	}
	var jobs batchv1.JobList
	fixture.Must(t, admin.List(t.Context(), &jobs, client.InNamespace(ns)))
	for _, j := range jobs.Items {
		untilJob(t, ns, j.Name, "completed", fixture.Complete)
		if n := len(podsOf(t, &j)); n != 1 {
			t.Errorf("Job %s has %d pods, want one", j.Name, n)
		}
	}
}

// runPods acts as a kubelet on which every pod succeeds immediately.
func runPods(t *testing.T, ns string) {
	t.Helper()
	forEachVersion(t, ns, &corev1.PodList{}, func(ctx context.Context, p *corev1.Pod) error {
		if p.Spec.NodeName != "" || p.DeletionTimestamp != nil {
			return nil
		}
		phase := func(phase string) error {
			return admin.Status().Patch(ctx, p, client.RawPatch(types.MergePatchType, []byte(`{"status":{"phase":"`+phase+`"}}`)))
		}
		bind := admin.SubResource("binding").Create(ctx, p.DeepCopy(), &corev1.Binding{Target: corev1.ObjectReference{Kind: "Node", Name: node}})
		return errors.Join(bind, phase("Running"), phase("Succeeded"))
	})
}

// endGrantedClaims deletes each claim as soon as it holds the lock, as its user would.
func endGrantedClaims(t *testing.T, ns string) {
	t.Helper()
	forEachVersion(t, ns, &v1alpha1.LockClaimList{}, func(ctx context.Context, c *v1alpha1.LockClaim) error {
		if len(c.Status.Conditions) == 0 || c.Status.Conditions[0].Status != metav1.ConditionTrue {
			return nil
		}
		return client.IgnoreNotFound(admin.Delete(ctx, c))
	})
}

// forEachVersion calls do for each version of each object in a namespace, except the last one,
// until the test ends.
func forEachVersion[T client.Object](t *testing.T, ns string, list client.ObjectList, do func(context.Context, T) error) {
	t.Helper()
	w, err := admin.Watch(t.Context(), list, client.InNamespace(ns))
	fixture.Must(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for e := range w.ResultChan() {
			o, ok := e.Object.(T)
			if !ok || e.Type == watch.Deleted {
				continue
			}
			if err := do(t.Context(), o); err != nil && t.Context().Err() == nil {
				t.Errorf("%s: %v", o.GetName(), err)
			}
		}
	}()
	t.Cleanup(func() { w.Stop(); <-done })
}

// Two leaders see an adopted Job running without the lock. One suspends it and later resumes it with the lock. The
// other's delayed suspension must then be rejected.
func TestTwoLeaders_LateSuspend(t *testing.T) {
	t.Parallel()
	ns := uncheckedNamespace(t)
	first, late := startController(t, ns), startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	a := jobOn(t, ns, "a", "")
	pod := podOf(t, a)
	expectExpiredInTime, letFirstGo := first.block(writes(http.MethodPatch, "/jobs/a"))
	defer letFirstGo()
	reached, unblock := late.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	fixture.Must(t, admin.Status().Patch(t.Context(), a, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"distlock.dev/lock":"nightly"}}}`))))
	patchAsController(t, a, `{"metadata":{"labels":{"distlock.dev/gated":"true"}},"spec":{"podReplacementPolicy":"Failed"}}`)
	await(t, expectExpiredInTime, "the suspend that comes in time")
	await(t, reached, "the suspend that comes late")
	letFirstGo()
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	setPhase(t, pod, corev1.PodFailed)
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilStarted(t, ns, "a")

	onResponse := late.responseCodes(writes(http.MethodPatch, "/jobs/a"))
	unblock()
	if code := await(t, onResponse, "the answer to the late suspend"); code != http.StatusUnprocessableEntity {
		t.Errorf("the late suspend got status %d", code)
	}
	setPhase(t, podOf(t, a), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
}
