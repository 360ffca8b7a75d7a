package lock_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// The lease is longer than a restart takes on a busy machine.
func TestOutage_APIServerRestarts_Slow(t *testing.T) {
	for name, end := range map[string]func(*cluster.Component){
		"in order": (*cluster.Component).Stop,
		"killed":   (*cluster.Component).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			ns := controlPlane.Namespace(t)
			l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 120})
			clock := &lock.Clock{}
			holder := asHolder(t, ns)
			p, q := newProgramWith(t, ns, clock, holder), newProgram(t, ns, holder)
			h, err := p.Acquire(t.Context(), "ledger")
			fixture.Must(t, err)
			waiting := acquire(t, q, "ledger")
			q.awaitRequests(t, "GET distlocks", 2)
			enqueue(t, l)
			before := read(t, l)

			end(controlPlane.APIServer)
			clock.Jump(41*time.Second, 41*time.Second) // a renewal is due, and gets no response
			fixture.Must(t, controlPlane.APIServer.Start(t.Context()))

			fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool {
				return len(l.Status.Holders) == 1 && l.Status.Holders[0].RenewTime.After(before.Status.Holders[0].RenewTime.Time)
			})
			fixture.Must(t, h.Check(t.Context()))
			waiting.stillWaits(t)
			fixture.Must(t, h.Release(t.Context()))
			next := waiting.hold(t)
			if next.Token() <= h.Token() {
				t.Errorf("token %d after %d", next.Token(), h.Token())
			}
			fixture.Must(t, next.Release(t.Context()))
			untilNoClaims(t, ns)
		})
	}
}

// asHolder has a client act as a service account that may do what holders do, and
// nothing else.
func asHolder(t *testing.T, ns string) func(*rest.Config) {
	t.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "holder"}}
	fixture.Must(t, admin.Create(t.Context(), account))
	fixture.Must(t, admin.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "holder"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "distlock-holder-role"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: ns, Name: "holder"}},
	}))
	config, err := controlPlane.ServiceAccountConfig(t.Context(), ns, "holder")
	fixture.Must(t, err)
	locks, err := lock.NewClient(config, lock.Namespace(ns))
	fixture.Must(t, err)
	fixture.Until(t, "in effect", func() bool {
		_, err := locks.TryAcquire(t.Context(), "none")
		return errors.Is(err, lock.ErrNoLock)
	})
	fixture.Must(t, locks.Close(t.Context()))
	return func(c *rest.Config) {
		c.BearerToken, c.CertData, c.KeyData, c.CertFile, c.KeyFile = config.BearerToken, nil, nil, "", ""
	}
}

const expired = `{"type":"ERROR","object":{"kind":"Status","apiVersion":"v1","status":"Failure","message":"too old","reason":"Expired","code":410}}` + "\n"

// An API server that has just started has not loaded its RBAC rules yet.
func TestOutage_WaiterSurvives(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		q.behave(refusesFor(map[string][]int{"GET distlocks": {2, 3}, "WATCH distlocks": {2}}))
		waiting := acquire(t, q, "ledger")
		q.awaitRequests(t, "WATCH distlocks", 3)
		enqueue(t, l)
		fixture.Must(t, h.Release(t.Context()))
		fixture.Must(t, waiting.hold(t).Release(t.Context()))
	})
}

// forbids responds like an API server that has not loaded its RBAC rules.
func forbids(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
	return answered(req, http.StatusForbidden, nil), nil
}

// It has lost the lock to another one, and campaigns again.
func TestOutage_LeaderSurvives(t *testing.T) {
	t.Parallel()
	for _, what := range []string{"GET distlocks", "PUT distlocks/status", "POST lockclaims", "WATCH distlocks"} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				l := lockIn(t, ns, "leader", v1alpha1.DistLockSpec{LeaseDurationSeconds: 8})
				p, q := newProgram(t, ns), newProgram(t, ns)
				terms := 0
				var refused atomic.Bool
				err := p.Lead(t.Context(), "leader", func(_ context.Context, h *lock.Hold) error {
					terms++
					if terms == 2 {
						return errOwn
					}
					release := depose(t, l, h, q) //nolint:contextcheck // another program does
					if what == "PUT distlocks/status" {
						release()
					}
					p.once(what, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
						refused.Store(true)
						release()
						return forbids(next, req)
					})
					return nil
				})
				wantIs(t, err, errOwn)
				if !refused.Load() {
					t.Error("nothing was rejected")
				}
			})
		})
	}
}

// depose gives a holder's lock to another client, until that client is released.
func depose(t *testing.T, l *v1alpha1.DistLock, h *lock.Hold, by *program) (release func()) {
	t.Helper()
	takeAway(t, l)
	other, err := by.TryAcquire(t.Context(), l.Name)
	fixture.Must(t, err)
	wantIs(t, h.Check(t.Context()), lock.ErrLost)
	return sync.OnceFunc(func() { _ = other.Release(t.Context()) })
}

// refusesFor responds to the requests with these numbers with 403, and ends the first watch.
func refusesFor(numbers map[string][]int) handler {
	var mu sync.Mutex
	asked := map[string]int{}
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		what := described(req)
		mu.Lock()
		asked[what]++
		n := asked[what]
		mu.Unlock()
		switch {
		case slices.Contains(numbers[what], n):
			return answered(req, http.StatusForbidden, nil), nil
		case what == "WATCH distlocks" && n == 1:
			return answered(req, http.StatusOK, http.Header{"Content-Type": []string{"application/json"}}), nil
		}
		return next.RoundTrip(req)
	}
}

// A holder stops at its own deadline while etcd is stalled.
func TestOutage_EtcdStalls_Slow(t *testing.T) {
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
	clock := &lock.Clock{}
	p := newProgramWith(t, ns, clock)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	stopped := make(chan time.Time, 1)
	context.AfterFunc(h.Context(), func() { stopped <- time.Now() })
	fixture.Must(t, controlPlane.Etcd.Pause())
	paused := time.Now().Add(-52 * time.Second) // by the holder's clock
	clock.Jump(52*time.Second, 52*time.Second)
	resume := func() { fixture.Must(t, controlPlane.Etcd.Resume()) }
	defer resume()
	select {
	case at := <-stopped:
		t.Logf("it stopped after %s", at.Sub(paused))
		if at.Sub(paused) > time.Minute {
			t.Errorf("it stopped after %s, with a lease of a minute", at.Sub(paused))
		}
	case <-time.After(waitTimeout):
		t.Fatal("the hold continues")
	}
	wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	resume()
	if err := h.Release(t.Context()); err != nil {
		wantIs(t, err, lock.ErrNotHeld) // no controller has expired it, but its own renewal may have been late
	}
	next, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	if next.Token() <= h.Token() {
		t.Errorf("token %d after %d", next.Token(), h.Token())
	}
	fixture.Must(t, next.Check(t.Context()))
}

// rbacDenial is the response of an API server that has not loaded its RBAC rules, or whose rules deny the request.
const rbacDenial = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,` +
	`"message":"distlocks.distlock.dev is forbidden: User \"app\" cannot get resource \"distlocks\""}`

// restarting refuses connections, then denies every request, and then works.
func restarting(down, denying time.Duration) handler {
	began := time.Now()
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		switch since := time.Since(began); {
		case since < down:
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		case since < down+denying:
			denial := answered(req, http.StatusForbidden, http.Header{"Content-Type": {"application/json"}})
			denial.Body = io.NopCloser(strings.NewReader(rbacDenial))
			return denial, nil
		}
		return next.RoundTrip(req)
	}
}

// Calls that wait through an outage also wait through the denials of the starting API server. A lack of permission is
// reported at once, or soon after the outage.
func TestOutage_StartingServerDenies(t *testing.T) {
	t.Parallel()
	work := func(context.Context, *lock.Hold) error { return nil }
	calls := map[string]func(context.Context, *program) error{
		"Do with Wait": func(ctx context.Context, p *program) error { return p.Do(ctx, "ledger", work, lock.Wait(time.Minute)) },
		"Lead":         func(ctx context.Context, p *program) error { return p.Lead(ctx, "ledger", work) },
		"Lead with Wait": func(ctx context.Context, p *program) error {
			return p.Lead(ctx, "ledger", work, lock.Wait(time.Minute))
		},
	}
	for name, c := range map[string]struct {
		down, denying, within time.Duration
		denied                bool
	}{
		"a restart":                     {down: 3 * time.Second, denying: 4 * time.Second, within: 12 * time.Second},
		"no permission":                 {denying: time.Hour, denied: true},
		"no permission after a restart": {down: 3 * time.Second, denying: time.Hour, within: 20 * time.Second, denied: true},
	} {
		for callName, call := range calls {
			t.Run(name+"/"+callName, func(t *testing.T) {
				t.Parallel()
				onVirtualTime(t, func(t *testing.T, ns string) {
					lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
					p := newProgram(t, ns)
					p.behave(restarting(c.down, c.denying))
					began := time.Now()
					err := call(t.Context(), p)
					if took := time.Since(began); (err != nil) != c.denied || took > c.within {
						t.Fatalf("got %v after %s", err, took)
					}
					if c.denied && !strings.Contains(err.Error(), "bind the ClusterRole") {
						t.Errorf("the error has no remedy: %v", err)
					}
				})
			})
		}
	}
}
