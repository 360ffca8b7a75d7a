package reconciler

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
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
