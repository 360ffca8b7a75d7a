package reconciler

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	testingclock "k8s.io/utils/clock/testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A failed list does not count as a deletion, and the list after an ended watch finds a deletion that the watch missed.
func TestHolderPodWatcher_RecoversFromOutage(t *testing.T) {
	t.Parallel()
	var lists atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Query().Has("watch") {
			return
		}
		switch lists.Add(1) {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			_, _ = io.WriteString(w, `{"items": [{"metadata": {"uid": "1"}}]}`)
		default:
			_, _ = io.WriteString(w, `{"items": []}`)
		}
	}))
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p := NewHolderPodWatcher(ctx, kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL}), clock.RealClock{})
	key, hold := types.NamespacedName{Namespace: "shop", Name: "web"}, podWatchID{owner: "web"}
	p.Follow(key, map[podWatchID]*watchedPod{hold: {key: key, uid: "1"}})
	select {
	case <-p.Events:
	case <-ctx.Done():
	}
	if gone := p.state(key, hold).Gone; !gone || lists.Load() < 3 {
		t.Errorf("after %d lists, the pod is gone: %t", lists.Load(), gone)
	}
}

// followedPod is one watched pod of a startup claim that yields on failure.
type followedPod struct {
	*HolderPodWatcher
	key     types.NamespacedName
	id      podWatchID
	observe func(*corev1.Pod) bool
}

// followPod starts the watch. openWatches is the number of the replica's other watches.
func followPod(t *testing.T, c kubernetes.Interface, openWatches int) *followedPod {
	t.Helper()
	p := &followedPod{
		HolderPodWatcher: NewHolderPodWatcher(t.Context(), c, testingclock.NewFakeClock(time.Now())),
		key:              types.NamespacedName{Namespace: "shop", Name: "web"},
		id:               podWatchID{owner: "web"},
	}
	p.open = openWatches
	p.Start = func(_ context.Context, _, _ types.NamespacedName, observe func(*corev1.Pod) bool) {
		p.observe = observe
	}
	p.Follow(p.key, map[podWatchID]*watchedPod{p.id: {key: p.key, uid: "1", run: "run", yieldsOnFailure: true}})
	if p.observe == nil {
		t.Fatal("the holder's pod is not watched, so its hold never ends")
	}
	return p
}

// startingPod returns a version of a StatefulSet's pod that has acquired its startup lock. It is ready or crash looping.
func startingPod(ready bool) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		UID:             "1",
		Labels:          map[string]string{"controller-revision-hash": "first"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "web", Controller: new(true)}},
	}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "run"}}}}
	if ready {
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	} else {
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}}
	}
	return pod
}

func (p *followedPod) passesOverRevision() bool {
	p.markFailedRevisions(p.key)
	failed, _ := p.revisions.recall(p.key)
	return len(failed) > 0
}

// A pod that was ready only between two reconciles has started, and its revision is no longer passed over. That also
// holds on a replica with many watches.
func TestHolderPodWatcher_BrieflyReady(t *testing.T) {
	p := followPod(t, nil, optionalWatchLimit)
	p.observe(startingPod(false))
	if !p.passesOverRevision() {
		t.Fatal("the revision has not failed")
	}
	p.observe(startingPod(true))
	p.observe(startingPod(false))
	if ready, passed := p.state(p.key, p.id).Ready, p.passesOverRevision(); !ready || passed {
		t.Errorf("the pod has started: %t, and its revision is passed over: %t", ready, passed)
	}
}

// The failure of a pod without a revision says nothing about other such pods.
func TestHolderPodWatcher_PodWithoutRevision(t *testing.T) {
	p := followPod(t, nil, 0)
	bare := startingPod(false)
	bare.OwnerReferences = nil
	p.observe(bare)
	if p.passesOverRevision() {
		t.Error("all pods without a revision are passed over")
	}
}

// A watch's error does not end a hold as a deletion does.
func TestHolderPodWatcher_Events(t *testing.T) {
	for watchEvent, wantGone := range map[string]bool{
		`{"type": "ERROR", "object": {"apiVersion": "v1", "kind": "Status", "code": 410}}`:             false,
		`{"type": "DELETED", "object": {"apiVersion": "v1", "kind": "Pod", "metadata": {"uid": "1"}}}`: true,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			body := `{"items": [{"metadata": {"uid": "1"}}]}`
			if r.URL.Query().Has("watch") {
				body = watchEvent
			}
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		p := followPod(t, kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL}), 0)
		fixture.Must(t, p.listAndWatch(t.Context(), p.key, func(pod *corev1.Pod) { p.observe(pod) }))
		if gone := p.state(p.key, p.id).Gone; gone != wantGone {
			t.Errorf("after %s, the pod is gone: %t", watchEvent, gone)
		}
	}
}
