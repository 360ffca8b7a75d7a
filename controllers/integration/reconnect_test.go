package integration_test

import (
	"net/http"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A waiter is deleted while its watch is broken. The next watch is open but has not delivered the deletion when the
// lock becomes free.
func TestReconnect_NoGrantToDeletedRequest(t *testing.T) {
	t.Parallel()
	for resource, request := range map[string]func(t *testing.T, ns string) client.Object{
		"lockclaims": func(t *testing.T, ns string) client.Object {
			t.Helper()
			return claimOn(t, ns, "gone", "nightly", new(int32(3600)))
		},
		"jobs": func(t *testing.T, ns string) client.Object {
			t.Helper()
			return jobOn(t, ns, "gone", "nightly")
		},
	} {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			c := startController(t, ns)
			newHolder(t, ns, "nightly", 3600)
			gone := request(t, ns)
			l := untilQueued(t, ns, "nightly", 1)

			// The controller first asks for the current version. A deletion after that is no longer part of the outage.
			reconnects := func(req *http.Request) bool { return req.Method == http.MethodGet && resourceOf(req) == resource }
			reached, unblock := c.block(reconnects)
			t.Cleanup(unblock)
			c.endWatches(resource)
			await(t, reached, "a request to reconnect")
			opened := c.responseCodes(func(req *http.Request) bool { return reconnects(req) && req.URL.Query().Has("watch") })
			c.watchMutex(resource).Lock()
			t.Cleanup(c.watchMutex(resource).Unlock)
			fixture.Must(t, admin.Delete(t.Context(), gone, client.PropagationPolicy("Background")))
			unblock()
			await(t, opened, "a new watch on "+resource)

			// Another replica has removed the waiter, and the holder has released the lock.
			token := l.Status.FencingToken
			fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch("application/merge-patch+json", []byte(`{"status":{"holders":null,"queue":null}}`))))
			l = untilLock(t, ns, "nightly", "reconciled", func(l *v1alpha1.DistLock) bool { return l.Status.Waiting == 0 })
			if l.Status.FencingToken != token {
				t.Errorf("the lock was granted: %+v", l.Status)
			}
		})
	}
}

// No watch shows the holder, as after its namespace has left the scope. Only polling finds its end, so a broken watch
// must not stop that.
func TestReconnect_UnwatchedHolderIsStillPolled_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	blind := startController(t, ns, hideFromCache(map[string]string{"lockclaims": "holder"}))
	first := startController(t, ns)
	reached, unblock := blind.block(func(req *http.Request) bool { return req.Method == http.MethodGet && resourceOf(req) == "lockclaims" })
	t.Cleanup(unblock)
	blind.endWatches("lockclaims")
	await(t, reached, "a request to reconnect")
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	first.kill()
	next := jobOn(t, ns, "next", "nightly")
	awaitEvent(t, next, "WaitingForLock")
	<-time.After(time.Second) // for the reconciles that the controller's own writes cause

	fixture.Must(t, admin.Delete(t.Context(), holder))
	unblock()
	untilStarted(t, ns, next.Name)
}

// endWatches breaks the open watches of a resource.
func (n *network) endWatches(resource string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, body := range n.open[resource] {
		body.end()
	}
}
