package lock_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// once has the first request behave so, and the others arrive.
func (n *network) once(what string, b handler) {
	n.behave(only(what, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		n.behave(nil)
		return b(next, req)
	}))
}

// An acquisition whose response is lost finds its own hold.
func TestLostResponse_AcquireFindsOwnHold(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	p.once("PUT distlocks/status", cut(true))
	h, err := p.TryAcquire(t.Context(), "ledger")
	fixture.Must(t, err)
	now := read(t, l)
	if s := now.Status; len(s.Holders) != 1 || s.Holders[0].Owner != h.Owner() || s.FencingToken != h.Token() || s.Holders[0].FencingToken != h.Token() {
		t.Errorf("held by %s with token %d, stored %+v", h.Owner(), h.Token(), s)
	}
	if asked := p.taken(); count(asked, "PUT distlocks/status") != 1 {
		t.Errorf("unexpected requests %q", asked)
	}
	fixture.Must(t, h.Release(t.Context()))
}

// The lease counts from before the write whose response was lost.
func TestLostResponse_LeaseCountsFromBeforeWrite(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		p.once("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			clock.Jump(15*time.Second, 15*time.Second)
			return cut(true)(next, req)
		})
		h, err := p.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		if left := h.Left(); left > 39*time.Second {
			t.Errorf("it has %s left", left)
		}
	})
}

// A claim whose creation response is lost is found and used.
func TestLostResponse_ClaimIsFound(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	holder, p := newProgram(t, ns), newProgram(t, ns)
	first, err := holder.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	p.once("POST lockclaims", cut(true))
	waiting := acquire(t, p, "ledger")
	p.awaitRequest(t, "WATCH distlocks")
	var claims v1alpha1.LockClaimList
	fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
	if len(claims.Items) != 1 {
		t.Fatalf("%d claims", len(claims.Items))
	}
	enqueue(t, l)
	fixture.Must(t, first.Release(t.Context()))
	fixture.Must(t, waiting.hold(t).Release(t.Context()))
	untilNoClaims(t, ns)
}

// A release succeeds although its first attempt fails. Otherwise the lock would be held for the rest of the lease.
func TestLostResponse_ReleaseSucceeds(t *testing.T) {
	t.Parallel()
	for name, firstAttempt := range map[string]handler{
		"response lost": cut(true),
		"request lost":  unreachable,
		"forbidden":     forbids,
		// client-go retries a request that gets this response, and the retry finds the hold gone.
		"resent by client-go": func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			_, _ = cut(true)(next, req)
			return answered(req, http.StatusGatewayTimeout, http.Header{"Retry-After": []string{"1"}}), nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
				p := newProgram(t, ns)
				h, err := p.Acquire(t.Context(), "ledger")
				fixture.Must(t, err)
				p.once("PUT distlocks/status", firstAttempt)
				fixture.Must(t, h.Release(t.Context()))
				fixture.Await(t, admin, l, "free", free)
			})
		})
	}
}

// The call returns after a timeout, and the release continues in the background.
func TestLostResponse_ReleaseContinuesInBackground(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.behave(refuses)
		began := time.Now()
		if err := h.Release(t.Context()); err == nil || errors.Is(err, lock.ErrNotHeld) {
			t.Errorf("released without an API server: %v", err)
		}
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("it took %s", took)
		}
		p.behave(nil)
		fixture.Await(t, admin, l, "free", free)
	})
}

// A write that was given up and arrives later than everything else changes nothing.
func TestLateRequest_AcquireAfterCancellation(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		p := newProgram(t, ns)
		isLate, letGo, arrived := late(t)
		p.once("PUT distlocks/status", isLate)
		waiting := acquire(t, p, "ledger")
		p.awaitRequest(t, "PUT distlocks/status")
		waiting.cancel()
		wantIs(t, waiting.result(t).err, context.Canceled)
		letGo()
		if code := <-arrived; code != http.StatusConflict {
			t.Errorf("it got status %d", code)
		}
		if now := read(t, l); !free(now) {
			t.Errorf("got %+v", now.Status)
		}
	})
}

// A claim that is created after its request was canceled is deleted.
func TestLateRequest_ClaimAfterCancellation(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		holder, p := newProgram(t, ns), newProgram(t, ns)
		_, err := holder.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		isLate, letGo, arrived := late(t)
		p.once("POST lockclaims", isLate)
		waiting := acquire(t, p, "ledger")
		p.awaitRequest(t, "POST lockclaims")
		waiting.cancel()
		wantIs(t, waiting.result(t).err, context.Canceled)
		letGo()
		if code := <-arrived; code != http.StatusCreated {
			t.Fatalf("it got status %d", code)
		}
		untilNoClaims(t, ns)
		// Close does not wait for what may still arrive.
		began := time.Now()
		fixture.Must(t, p.Close(t.Context()))
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("Close took %s", took)
		}
	})
}

// A release that is delivered again later does not affect another holder.
func TestLateRequest_DuplicateRelease(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 6}) // the response timeout is 1.2 s
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		isLate, letGo, arrived := late(t)
		p.once("PUT distlocks/status", isLate)
		fixture.Must(t, h.Release(t.Context()))
		next, err := q.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		letGo()
		if code := <-arrived; code != http.StatusConflict {
			t.Errorf("it got status %d", code)
		}
		fixture.Must(t, next.Check(t.Context()))
		if now := read(t, l); len(now.Status.Holders) != 1 {
			t.Errorf("got %+v", now.Status)
		}
	})
}

// The hold has already ended, and a read fails before the release notices. The release has written nothing that it
// could mistake for its own.
func TestLostResponse_NoOpReleaseIsNotCountedAsSuccess(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger", lock.Shared())
		fixture.Must(t, err)
		_, err = p.Acquire(t.Context(), "ledger", lock.Shared()) // among several it reads first
		fixture.Must(t, err)
		now := read(t, l)
		now.Status.Holders = slices.DeleteFunc(now.Status.Holders, func(there v1alpha1.Hold) bool { return there.Owner == h.Owner() })
		fixture.Must(t, admin.Status().Update(t.Context(), now))
		p.once("GET distlocks", refuses)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// A holder continues if the response to a renewal is lost.
func TestLostResponse_RenewalKeepsHold_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", steady)
	proxy := startProxy(t)
	var resource register
	a := startProgram(t, ns, proxy.kubeconfig(t), &resource)
	token := a.token()
	for range 2 { // and again
		proxy.eatAnAnswer()
		<-proxy.eaten // and stored
		last := read(t, l).Status.Holders[0].RenewTime
		fixture.Await(t, admin, l, "renewed again", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(last.Time) })
		a.tell("write")
		a.says("200")
	}
	if h := read(t, l).Status.Holders[0]; h.FencingToken != token {
		t.Errorf("held with token %d, and the program has %d", h.FencingToken, token)
	}
	a.tell("release")
	fixture.Await(t, admin, l, "free", free)
	<-a.Done()
	if a.ExitCode() != 0 {
		t.Errorf("it ended with %d", a.ExitCode())
	}
}

// A process whose acquisition response is lost ends up with one hold.
func TestLostResponse_ProcessGetsOneHold(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	proxy := startProxy(t)
	proxy.eatAnAnswer()
	token := startProgram(t, ns, proxy.kubeconfig(t), &register{}).token()
	<-proxy.eaten
	if s := read(t, l).Status; len(s.Holders) != 1 || s.Holders[0].FencingToken != token || s.FencingToken != token {
		t.Errorf("the program has token %d; stored: %+v", token, s)
	}
}

func startProxy(t *testing.T) *responseDroppingProxy {
	t.Helper()
	config := controlPlane.Config()
	target, err := url.Parse(config.Host)
	fixture.Must(t, err)
	transport, err := rest.TransportFor(config)
	fixture.Must(t, err)
	p := &responseDroppingProxy{eaten: make(chan struct{}, 10)}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport: roundTripper(func(req *http.Request) (*http.Response, error) {
			answer, err := transport.RoundTrip(req)
			if err == nil && described(req) == "PUT distlocks/status" && p.eats() {
				_ = answer.Body.Close()
				p.eaten <- struct{}{}
				panic(http.ErrAbortHandler)
			}
			return answer, err
		}),
		FlushInterval: -1,
	})
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	p.url = server.URL
	return p
}

// responseDroppingProxy is a proxy that stores a client's status writes, and closes the connection instead of responding.
type responseDroppingProxy struct {
	url    string
	mu     sync.Mutex
	hungry bool
	eaten  chan struct{}
}

func (p *responseDroppingProxy) eatAnAnswer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hungry = true
}

func (p *responseDroppingProxy) eats() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	hungry := p.hungry
	p.hungry = false
	return hungry
}

func (p *responseDroppingProxy) kubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	k := clientcmdapi.NewConfig()
	k.Clusters["proxy"] = &clientcmdapi.Cluster{Server: p.url}
	k.Contexts["proxy"] = &clientcmdapi.Context{Cluster: "proxy"}
	k.CurrentContext = "proxy"
	fixture.Must(t, clientcmd.WriteToFile(*k, path))
	return path
}
