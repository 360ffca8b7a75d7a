package lock_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"syscall"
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

// No request overtakes the stored queue.
func TestQueue_NotOvertaken(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "table", v1alpha1.DistLockSpec{})
	startController(t, ns)
	reader, writer, late := newProgram(t, ns), newProgram(t, ns), newProgram(t, ns)
	reading, err := reader.Acquire(t.Context(), "table", lock.Shared())
	fixture.Must(t, err)
	writing := acquire(t, writer, "table")
	fixture.Await(t, admin, l, "queued", queued(1))
	_, err = late.TryAcquire(t.Context(), "table", lock.Shared()) // it would fit with the first
	var held *lock.HeldError
	if !errors.As(err, &held) || held.Waiting != 1 {
		t.Fatalf("got %v", err)
	}
	behind := acquire(t, late, "table", lock.Shared())
	fixture.Await(t, admin, l, "queued", queued(2))
	fixture.Must(t, reading.Release(t.Context()))
	w := writing.hold(t)
	behind.stillWaits(t)
	fixture.Must(t, w.Release(t.Context()))
	r := behind.hold(t)
	if r.Token() <= w.Token() || w.Token() <= reading.Token() {
		t.Errorf("tokens %d, %d, %d", reading.Token(), w.Token(), r.Token())
	}
	fixture.Must(t, r.Release(t.Context()))
}

// Where a lock is free although others wait, it is given to them, also by a client that is not
// in the queue itself.
func TestQueue_FreeLockIsGrantedToFirstWaiter(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		l.Status.Queue = []v1alpha1.Waiter{{Owner: "claim/first", Mode: v1alpha1.Exclusive, Permits: 1, LeaseDurationSeconds: new(int32(15))}}
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		p := newProgram(t, ns)
		_, err := p.TryAcquire(t.Context(), "ledger")
		if !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("got %v", err)
		}
		now := read(t, l)
		if len(now.Status.Holders) != 1 || now.Status.Holders[0].Owner != "claim/first" || len(now.Status.Queue) != 0 {
			t.Errorf("got %+v, want it handed to the head of the queue", now.Status)
		}
	})
}

// A waiter outside a pod is killed, so nothing shows that it is gone.
func TestQueue_KilledWaiterGrantedOnce_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
	startController(t, ns)
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger", lock.Lease(time.Minute))
	fixture.Must(t, err)
	a := startProgram(t, ns, controlPlane.Kubeconfig(), &register{})
	fixture.Await(t, admin, l, "queued", queued(1))
	a.signal(syscall.SIGKILL)
	<-a.Done()
	fixture.Must(t, h.Release(t.Context()))
	granted := fixture.Await(t, admin, l, "granted", func(l *v1alpha1.DistLock) bool { return l.Status.LastGranted != h.Owner() })
	now := fixture.Await(t, admin, l, "free", free)
	if now.Status.FencingToken != granted.Status.FencingToken {
		t.Errorf("granted again: %+v", now.Status)
	}
	var claims v1alpha1.LockClaimList
	fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
	if len(claims.Items) != 0 {
		t.Errorf("left: %+v", claims.Items)
	}
}
