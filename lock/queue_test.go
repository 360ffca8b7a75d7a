package lock_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// inPod creates a pod, in which all later clients appear to run.
func inPod(t *testing.T, ns, name string) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/work"}}},
	}
	fixture.Must(t, admin.Create(t.Context(), pod))
	t.Setenv("POD_NAMESPACE", ns)
	t.Setenv("POD_NAME", name)
	t.Setenv("POD_UID", string(pod.UID))
	return pod
}

// The head's pod is deleted, and its claim with it.
func TestQueue_WaiterPodDeleted_Slow(t *testing.T) {
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}) // nothing expires here
	startController(t, ns)
	holder := newProgram(t, ns)
	h, err := holder.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	behind := newProgram(t, ns)
	pod := inPod(t, ns, "head")
	head := newProgram(t, ns)
	dead := acquire(t, head, "ledger")
	fixture.Await(t, admin, l, "queued", queued(1))
	waiting := acquire(t, behind, "ledger")
	fixture.Await(t, admin, l, "queued", queued(2))
	head.behave(unreachable)
	fixture.Must(t, admin.Delete(t.Context(), pod, client.GracePeriodSeconds(0)))
	fixture.Await(t, admin, l, "passed over", queued(1))
	fixture.Must(t, h.Release(t.Context()))
	next := waiting.hold(t)
	if now := read(t, l); now.Status.Holders[0].Owner != next.Owner() {
		t.Errorf("got %+v", now.Status)
	}
	dead.stillWaits(t)
	head.behave(nil)
	dead.cancel()
	dead.result(t)
}

// A client is known by its pod. Another pod of the same name is another client.
func TestOwner_RecreatedPodIsDistinct(t *testing.T) {
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	pod := inPod(t, ns, "worker-0")
	first, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	stored := read(t, l).Status.Holders[0]
	want := v1alpha1.ObjectRef{APIVersion: "v1", Kind: "Pod", Name: "worker-0", UID: pod.UID}
	if !strings.HasPrefix(stored.Owner, "pod/worker-0/"+string(pod.UID)+"/") || stored.Ref == nil || *stored.Ref != want {
		t.Errorf("held by %s, of %+v", stored.Owner, stored.Ref)
	}
	fixture.Must(t, admin.Delete(t.Context(), pod, client.GracePeriodSeconds(0)))
	inPod(t, ns, "worker-0")
	again := newProgram(t, ns)
	_, err = again.TryAcquire(t.Context(), "ledger")
	wantHeldBy(t, err, first)
	waiting := acquire(t, again, "ledger")
	again.awaitRequest(t, "WATCH distlocks")
	enqueue(t, l)
	waiting.stillWaits(t)
	fixture.Must(t, first.Check(t.Context()))
	fixture.Must(t, first.Release(t.Context()))
	next := waiting.result(t)
	fixture.Must(t, next.err)
	if next.Token() <= first.Token() || next.Owner() == first.Owner() {
		t.Errorf("%s with token %d after %s with token %d", next.Owner(), next.Token(), first.Owner(), first.Token())
	}
}

// If fifty clients race for a free lock, exactly one acquires it.
func TestContention_OneOfFiftyWins(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	const n = 50
	all := make([]*program, n)
	for i := range all {
		all[i] = newProgram(t, ns)
	}
	start := make(chan struct{})
	var trying sync.WaitGroup
	var mu sync.Mutex
	var won []*lock.Hold
	for _, p := range all {
		trying.Go(func() {
			<-start
			h, err := p.TryAcquire(t.Context(), "ledger")
			if err != nil {
				wantIs(t, err, lock.ErrHeld)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			won = append(won, h)
		})
	}
	close(start)
	trying.Wait()
	if now := read(t, l); len(won) != 1 || now.Status.Holders[0].Owner != won[0].Owner() {
		t.Fatalf("%d won: %+v", len(won), now.Status)
	}
	asked, most := 0, 0
	for _, p := range all {
		k := len(p.taken())
		asked, most = asked+k, max(most, k)
	}
	t.Logf("%d requests in all, at most %d by one", asked, most)
	if most > 3 { // a read, a write that conflicts, and a read
		t.Errorf("%d requests by one", most)
	}
}

// The controller is down, and the holder does not know about the waiter.
func TestQueue_WaiterBeyondStoredQueue(t *testing.T) {
	t.Parallel()
	for name, watches := range map[string]handler{
		"its watch shows nothing": nil, // it is for grants to itself only
		"its watch is cut": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return answered(req, http.StatusOK, http.Header{"Content-Type": []string{"application/json"}}), nil
		},
		"its watch is rejected temporarily": refuses,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 6})
				p, q := newProgram(t, ns), newProgram(t, ns)
				h, err := p.Acquire(t.Context(), "ledger")
				fixture.Must(t, err)
				if watches != nil {
					q.behave(only("WATCH distlocks", watches))
				}
				waiting := acquire(t, q, "ledger")
				q.awaitRequests(t, "GET distlocks", 2) // one to try, and one after the watch began
				fixture.Until(t, "waiting", func() bool { return q.settled("GET distlocks") })
				fixture.Must(t, h.Release(t.Context()))
				freed := time.Now()
				got := waiting.result(t)
				fixture.Must(t, got.err)
				t.Logf("in after %s", got.at.Sub(freed))
				most := 6 * time.Second
				if watches != nil {
					most = 9 * time.Second // it looks twice, and pauses for up to 4.5 seconds before it watches again
				}
				if got.at.Sub(freed) > most {
					t.Errorf("in after %s, with a lease of 6s", got.at.Sub(freed))
				}
				fixture.Must(t, got.Release(t.Context()))
				untilNoClaims(t, ns)
			})
		})
	}
}

// A client that has seen the lock before ends the expired hold with its first write.
func TestClaim_FinishedWhenHoldExpires(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p, dead, q := newProgram(t, ns), newProgram(t, ns), newProgramWith(t, ns, clock)
		first, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		waiting := acquire(t, dead, "ledger")
		dead.awaitRequest(t, "WATCH distlocks")
		enqueue(t, l)
		fixture.Must(t, first.Release(t.Context()))
		h := waiting.hold(t)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
		clock.Jump(66*time.Second, 0)
		_, err = q.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		var left v1alpha1.LockClaimList
		fixture.Must(t, admin.List(t.Context(), &left, client.InNamespace(ns)))
		if len(left.Items) != 0 {
			t.Errorf("%d claims are left, and would be granted again", len(left.Items))
		}
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// A permanently partitioned waiter delays the others by one lease.
func TestClaim_OrphanIsGrantedOnlyOnce_Slow(t *testing.T) {
	t.Parallel()
	for name, away := range map[string]bool{"with the controller": false, "without the controller": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
			if !away {
				startController(t, ns)
			}
			p, dead, q := newProgram(t, ns), newProgram(t, ns), newProgram(t, ns)
			h, err := p.Acquire(t.Context(), "ledger", lock.Lease(time.Minute))
			fixture.Must(t, err)
			gone := acquire(t, dead, "ledger")
			dead.awaitRequest(t, "WATCH distlocks")
			var claims v1alpha1.LockClaimList
			fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
			if away {
				enqueue(t, l)
			}
			fixture.Await(t, admin, l, "queued", queued(1))
			dead.behave(refuses) // it cannot leave
			gone.cancel()
			fixture.Must(t, h.Release(t.Context()))
			fixture.Await(t, admin, l, "granted to it", func(l *v1alpha1.DistLock) bool { return l.Status.LastGranted == "claim/"+string(claims.Items[0].UID) })
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			next, err := q.Acquire(ctx, "ledger", lock.Lease(fixture.SteadyLease))
			fixture.Must(t, err)
			var left v1alpha1.LockClaimList
			fixture.Must(t, admin.List(t.Context(), &left, client.InNamespace(ns)))
			for _, c := range left.Items {
				if c.UID == claims.Items[0].UID {
					t.Errorf("its claim is still there: %+v", c)
				}
			}
			fixture.Must(t, next.Release(t.Context()))
			if now := fixture.Await(t, admin, l, "free", free); now.Status.FencingToken != next.Token() {
				t.Errorf("granted again, with token %d", now.Status.FencingToken)
			}
			dead.behave(nil)
			gone.result(t)
		})
	}
}
