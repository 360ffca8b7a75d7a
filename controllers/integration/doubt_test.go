package integration_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// requesterByResource creates a request for the lock "nightly".
var requesterByResource = map[string]func(t *testing.T, ns, name string) client.Object{
	"lockclaims": func(t *testing.T, ns, name string) client.Object {
		t.Helper()
		return claimOn(t, ns, name, "nightly", nil)
	},
	"jobs": func(t *testing.T, ns, name string) client.Object {
		t.Helper()
		return jobOn(t, ns, name, "nightly")
	},
}

// quietTime is how long a lock must stay unchanged to show that no replica keeps rewriting it.
const quietTime = 3 * time.Second

// untilQuiet follows a lock from a version until it is quiet. It returns the last version, and how many tokens its
// holders have had.
func untilQuiet(t *testing.T, l *v1alpha1.DistLock) (last *v1alpha1.DistLock, grants int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Timeout)
	defer cancel()
	options := &client.ListOptions{Namespace: l.Namespace, Raw: &metav1.ListOptions{ResourceVersion: l.ResourceVersion}}
	w, err := admin.Watch(ctx, &v1alpha1.DistLockList{}, options)
	fixture.Must(t, err)
	defer w.Stop()
	tokens := sets.New[int64]()
	for writes := 0; ; writes++ {
		select {
		case e := <-w.ResultChan():
			var isLock bool
			if l, isLock = e.Object.(*v1alpha1.DistLock); !isLock {
				t.Fatalf("the lock is still changing after %d writes and %d grants", writes, tokens.Len())
			}
			for _, h := range l.Status.Holders {
				tokens.Insert(h.FencingToken)
			}
		case <-time.After(quietTime):
			t.Logf("the lock is quiet after %d writes and %d grants", writes, tokens.Len())
			return l, tokens.Len()
		}
	}
}

// freeLock removes the holders of a lock, and updates l with the stored version.
func freeLock(t *testing.T, l *v1alpha1.DistLock) {
	t.Helper()
	patch := client.RawPatch("application/merge-patch+json", []byte(`{"status":{"holders":null}}`))
	fixture.Must(t, admin.Status().Patch(t.Context(), l, patch))
}

// One of two replicas misses the deletion of a waiter, because its watch is stalled. It stops returning that waiter to
// the queue, and does not keep granting it the lock.
func TestDoubt_StalledWatchMissesDeletion_Slow(t *testing.T) {
	t.Parallel()
	for resource, request := range requesterByResource {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			stale := startController(t, ns)
			newHolder(t, ns, "nightly", 3600)
			gone := request(t, ns, "gone")
			l := untilQueued(t, ns, "nightly", 1)
			startController(t, ns)
			stale.watchMutex(resource).Lock()
			t.Cleanup(stale.watchMutex(resource).Unlock)

			fixture.Must(t, admin.Delete(t.Context(), gone, client.PropagationPolicy("Background")))
			untilQueued(t, ns, "nightly", 0)
			l, _ = untilQuiet(t, l)
			freeLock(t, l)
			if _, grants := untilQuiet(t, l); grants > 1 {
				t.Errorf("the deleted request was granted the lock %d times", grants)
			}
		})
	}
}

// A waiter runs and finishes while the follower's watch is stalled. The follower stops granting it the lock.
func TestDoubt_StalledWatchMissesWholeRun_Slow(t *testing.T) {
	t.Parallel()
	for resource, request := range requesterByResource {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			follower, _ := newStandby(t, ns)
			follower.start(t)
			newHolder(t, ns, "nightly", 3600)
			waiter := request(t, ns, "waiter")
			l := untilQueued(t, ns, "nightly", 1)
			startController(t, ns)
			follower.watchMutex(resource).Lock()
			t.Cleanup(follower.watchMutex(resource).Unlock)
			// If the follower started the waiter itself, it would notice that its cache lacks that write.
			_, unblock := follower.block(func(req *http.Request) bool {
				return req.Method != http.MethodGet && strings.Contains(req.URL.Path, resource+"/waiter")
			})
			t.Cleanup(unblock)

			freeLock(t, l)
			switch waiter := waiter.(type) {
			case *batchv1.Job:
				setPhase(t, podOf(t, waiter), corev1.PodSucceeded)
			case *v1alpha1.LockClaim:
				fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, waiter, v1alpha1.ReasonGranted)))
			}
			unblock()
			untilFree(t, ns, "nightly")
			last, grants := untilQuiet(t, l)
			if len(last.Status.Holders) > 0 || len(last.Status.Queue) > 0 {
				t.Errorf("the lock is not free: %+v", last.Status)
			}
			// The follower repeats the grant at most every 300 ms, until it has been contradicted for a second.
			const maxGrants = 1 + 5
			if grants > maxGrants {
				t.Errorf("the waiter was granted the lock %d times", grants)
			}
		})
	}
}

// loseDeletions makes an instance that has not started miss every deletion of a claim with this name.
func (i *instance) loseDeletions(t *testing.T, name string) {
	i.intercept = func(req *http.Request) *http.Response {
		if resourceOf(req) != "lockclaims" || !req.URL.Query().Has("watch") {
			return nil
		}
		resp, err := i.next.RoundTrip(req)
		if err != nil {
			return nil
		}
		source := resp.Body
		events, filtered := io.Pipe()
		context.AfterFunc(t.Context(), func() { _ = events.Close() })
		go func() {
			defer func() { _ = errors.Join(filtered.Close(), source.Close()) }()
			for lines := bufio.NewReader(source); ; {
				line, err := lines.ReadBytes('\n')
				if err != nil {
					return
				}
				if !bytes.HasPrefix(line, []byte(`{"type":"DELETED"`)) || !bytes.Contains(line, []byte(`"name":"`+name+`"`)) {
					_, _ = filtered.Write(line)
				}
			}
		}()
		resp.Body = events
		return resp
	}
}

// Both replicas lose the deletion of a waiting claim. The write of its grant shows that it is gone.
func TestDoubt_BothReplicasLoseDeletion(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	for range 2 {
		c := newController(t, ns)
		c.loseDeletions(t, "gone")
		c.start(t)
	}
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	gone := untilClaim(t, claimOn(t, ns, "gone", "nightly", nil), v1alpha1.ReasonWaiting)
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
	fixture.Must(t, admin.Delete(t.Context(), gone))
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilClaim(t, next, v1alpha1.ReasonGranted)
}

// These responses have status 404, and say nothing about the requested object.
const (
	proxyPage     = "<html>404 Not Found</html>"
	unknownStatus = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404,"details":{}}`
)

// respondNotFound answers the matching requests with status 404 until stop is called. Each of them is sent to answered,
// unless that is full.
func (n *network) respondNotFound(body string, match func(*http.Request) bool) (answered <-chan struct{}, stop func()) {
	contentType := "text/html"
	if strings.HasPrefix(body, "{") {
		contentType = "application/json"
	}
	requests := make(chan struct{}, 10)
	var stopped atomic.Bool
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = func(req *http.Request) *http.Response {
		if stopped.Load() || !match(req) {
			return nil
		}
		select {
		case requests <- struct{}{}:
		default:
		}
		return &http.Response{
			StatusCode: http.StatusNotFound, Header: http.Header{"Content-Type": {contentType}}, Body: io.NopCloser(strings.NewReader(body)), Request: req,
		}
	}
	return requests, func() { stopped.Store(true) }
}

// A holder is missing from the cache, and a relay answers the live read with 404. The hold continues.
func TestNotFound_ReadThroughRelayKeepsHold(t *testing.T) {
	t.Parallel()
	for name, body := range map[string]string{"proxy": proxyPage, "resource not served": unknownStatus} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			first := startController(t, ns)
			lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
			holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
			first.kill()

			c := newController(t, ns, hideFromCache(map[string]string{"lockclaims": "holder"}))
			answered, stop := c.respondNotFound(body, func(req *http.Request) bool { return resourceOf(req) == "holder" })
			c.start(t)
			await(t, answered, "a read of the holder")
			await(t, answered, "another read of the holder")
			stop()
			untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
			if l := untilQueued(t, ns, "nightly", 1); !heldByClaim(holder)(l) {
				t.Errorf("the hold has ended: %+v", l.Status)
			}
		})
	}
}

// A relay answers the write that would start a holder with 404. The hold continues, even if that response names the
// holder, because a live read finds it.
func TestNotFound_WriteThroughRelayKeepsHold(t *testing.T) {
	t.Parallel()
	bodies := map[string]string{"proxy": proxyPage, "named": strings.Replace(unknownStatus, "{}", `{"name":"holder"}`, 1)}
	for resource, request := range requesterByResource {
		for name, body := range bodies {
			t.Run(resource+"/"+name, func(t *testing.T) {
				t.Parallel()
				ns := namespace(t)
				c := startController(t, ns)
				lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
				answered, stop := c.respondNotFound(body, func(req *http.Request) bool {
					return req.Method != http.MethodGet && strings.Contains(req.URL.Path, resource+"/holder")
				})
				request(t, ns, "holder")
				granted := untilLock(t, ns, "nightly", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
				for range 3 {
					await(t, answered, "a write to the holder")
				}
				stop()
				if resource == "jobs" {
					untilStarted(t, ns, "holder")
				} else {
					fixture.In(t, admin, ns).AwaitClaim("holder", v1alpha1.ReasonGranted)
				}
				if l := untilQueued(t, ns, "nightly", 0); l.Status.FencingToken != granted.Status.FencingToken {
					t.Errorf("the first hold has ended: %+v", l.Status)
				}
			})
		}
	}
}
