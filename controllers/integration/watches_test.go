package integration_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A watch ends, and resuming it fails with 410. A change happens before the relist, so no event reports it.
func TestWatch_Expired_Slow(t *testing.T) {
	t.Parallel()
	t.Run("a claim is deleted meanwhile", func(t *testing.T) {
		t.Parallel()
		ns := namespace(t)
		c := startController(t, ns)
		lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
		first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
		next := jobOn(t, ns, "next", "nightly")
		untilQueued(t, ns, "nightly", 1)
		unblock := c.expireWatches(t, "lockclaims")
		fixture.Must(t, admin.Delete(t.Context(), first))
		unblock()
		running(t, next)
	})
	t.Run("a Job ends meanwhile", func(t *testing.T) {
		t.Parallel()
		ns := namespace(t)
		c := startController(t, ns)
		lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
		a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { multiPodSpecs["two-at-once"](&j.Spec) })
		pods := runningPodsOf(t, a, 2)
		next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
		unblock := c.expireWatches(t, "jobs")
		for _, p := range pods {
			setPhase(t, p, corev1.PodSucceeded)
		}
		untilJob(t, ns, "a", "completed", fixture.Complete)
		reconcileAndGet(t, ns, "nightly") // nothing is left to do after the end of the pods
		unblock()
		untilClaim(t, next, v1alpha1.ReasonGranted)
	})
	for name, end := range map[string]func(*testing.T, *corev1.Pod){
		"a pod ends meanwhile": func(t *testing.T, p *corev1.Pod) { setPhase(t, p, corev1.PodFailed) },
		"a pod goes meanwhile": func(t *testing.T, p *corev1.Pod) {
			fixture.Must(t, admin.Delete(t.Context(), p, client.GracePeriodSeconds(0)))
			eventsSince(t, p, &corev1.PodList{}, func(e watch.Event) bool { return e.Type == watch.Deleted }, client.MatchingFields{"metadata.name": p.Name})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			endPodDuringWatchOutage(t, end)
		})
	}
	t.Run("a Job is created again under its name meanwhile", func(t *testing.T) {
		t.Parallel()
		ns := namespace(t)
		c := startController(t, ns)
		a := jobOn(t, ns, "a", "nightly")
		awaitEvent(t, a, "LockNotFound")
		unblock := c.expireWatches(t, "jobs")
		fixture.Must(t, admin.Delete(t.Context(), a, client.PropagationPolicy(metav1.DeletePropagationBackground)))
		again := jobOn(t, ns, "a", "nightly")
		unblock()
		awaitEvent(t, again, "LockNotFound")
	})
	t.Run("a lock is created meanwhile", func(t *testing.T) {
		t.Parallel()
		ns := namespace(t)
		c := startController(t, ns)
		lockIn(t, ns, "other", v1alpha1.DistLockSpec{}) // a watch without events is not resumed
		claim := untilClaim(t, claimOn(t, ns, "early", "nightly", nil), v1alpha1.ReasonLockNotFound)
		unblock := c.expireWatches(t, "distlocks")
		lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
		unblock()
		untilClaim(t, claim, v1alpha1.ReasonGranted)
	})
	t.Run("a hold is renewed meanwhile", func(t *testing.T) {
		t.Parallel()
		ns := namespace(t)
		c := startController(t, ns)
		holder := newHolder(t, ns, "service", 4)
		alive, die := context.WithCancel(t.Context())
		defer die()
		lost := make(chan error, 1)
		go func() { lost <- holder.renewUntil(alive) }()
		next := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)
		// The cache must contain the controller's last write, or the controller would use a live read instead.
		shown := time.Now().Add(time.Second)
		untilLock(t, ns, "service", "renewed a second later", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(shown) })
		expiry := writes(http.MethodPut, "/distlocks/service/status")
		unblock := c.expireWatches(t, "distlocks")
		if code := await(t, c.responseCodes(expiry), "an expiry of the hold as it was seen last"); code != http.StatusConflict {
			t.Errorf("the expiry got status %d", code)
		}
		conflicted := time.Now()
		untilLock(t, ns, "service", "renewed after the conflict", func(l *v1alpha1.DistLock) bool {
			return len(l.Status.Holders) == 1 && l.Status.Holders[0].FencingToken == holder.token && l.Status.Holders[0].RenewTime.After(conflicted)
		})
		unblock()
		die()
		if err := await(t, lost, "the holder's end"); err != nil {
			t.Errorf("a live hold was lost: %v", err)
		}
		untilClaim(t, next, v1alpha1.ReasonGranted)
	})
}

func endPodDuringWatchOutage(t *testing.T, end func(*testing.T, *corev1.Pod)) {
	t.Helper()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	setPhase(t, running(t, jobOn(t, ns, "before", "nightly")), corev1.PodSucceeded) // a watch without events is not resumed
	untilFree(t, ns, "nightly")
	unblock := c.expireWatches(t, "pods")
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	untilStarted(t, ns, "a")
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
	listed := c.responseCodes(writes(http.MethodGet, "/namespaces/"+ns+"/pods"))
	fixture.Must(t, admin.Delete(t.Context(), a, client.PropagationPolicy(metav1.DeletePropagationOrphan)))
	await(t, listed, "the look for pods")
	end(t, pod)
	unblock()
	untilClaim(t, next, v1alpha1.ReasonGranted)
}

// After a relist, the handlers receive the objects one at a time, in any order.
func TestWatch_RelistKeepsOrder_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	before := jobOn(t, ns, "before", "nightly")
	setPhase(t, podOf(t, before), corev1.PodSucceeded)
	untilFree(t, ns, "nightly")
	unblock := c.expireWatches(t, "jobs")
	first := jobOn(t, ns, "first", "nightly")
	for n := range 200 {
		jobOn(t, ns, fmt.Sprintf("later-%d", n), "nightly")
	}
	unblock()
	l := untilLock(t, ns, "nightly", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	granted := &batchv1.Job{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: l.Status.Holders[0].Ref.Name}, granted))
	if !granted.CreationTimestamp.Equal(&first.CreationTimestamp) { // within a second, any order is right
		t.Errorf("granted to %s of %s, and %s of %s waits", granted.Name, granted.CreationTimestamp, first.Name, first.CreationTimestamp)
	}
}

// expireWatches ends the watches on a resource, and fails the next resumption with 410 Gone. It returns when the
// controller is about to relist, and blocks that until unblock is called.
func (n *network) expireWatches(t *testing.T, resource string) (unblock func()) {
	t.Helper()
	reached, unblock := n.block(func(req *http.Request) bool {
		asksForVersion := req.URL.Query().Get("limit") == "1"
		return req.Method == http.MethodGet && resourceOf(req) == resource && !resumesWatch(req) && !asksForVersion
	})
	t.Cleanup(unblock)
	var onResponse atomic.Bool
	n.mu.Lock()
	n.intercept = func(req *http.Request) *http.Response {
		if !resumesWatch(req) || resourceOf(req) != resource || !onResponse.CompareAndSwap(false, true) {
			return nil
		}
		return goneResponse(req)
	}
	open := n.open[resource]
	delete(n.open, resource)
	n.mu.Unlock()
	for _, body := range open {
		body.end()
	}
	await(t, reached, "a new list of "+resource)
	if !onResponse.Load() {
		t.Errorf("the watch on %s never got status 410", resource)
	}
	return unblock
}

// resumesWatch reports whether a request resumes a watch from a known resourceVersion.
func resumesWatch(req *http.Request) bool {
	q := req.URL.Query()
	return q.Get("watch") != "" && q.Get("sendInitialEvents") == "" && q.Get("resourceVersion") != ""
}

func goneResponse(req *http.Request) *http.Response {
	status := apierrors.NewResourceExpired("too old resource version").Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	body, _ := json.Marshal(status)
	return &http.Response{
		Status: "410 Gone", StatusCode: http.StatusGone, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: req,
		Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)),
	}
}
