package lock_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// The API server accepts one request in three, and responds to the others with Retry-After.
func TestRenewal_Throttled(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		const n = 10
		p := newProgram(t, ns)
		var locks []*v1alpha1.DistLock
		var holds []*lock.Hold
		for i := range n {
			l := lockIn(t, ns, fmt.Sprintf("ledger-%d", i), v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
			h, err := p.Acquire(t.Context(), l.Name)
			fixture.Must(t, err)
			locks, holds = append(locks, read(t, l)), append(holds, h)
		}
		var mu sync.Mutex
		asked := map[string]int{}
		p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			what := req.Method + req.URL.Path
			mu.Lock()
			asked[what]++
			takes := asked[what]%3 == 0
			mu.Unlock()
			if takes {
				return next.RoundTrip(req)
			}
			return answered(req, http.StatusTooManyRequests, http.Header{"Retry-After": []string{"1"}}), nil
		})
		for i, l := range locks {
			for range 2 {
				last := l.Status.Holders[0].RenewTime
				l = fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(last.Time) })
			}
			if holds[i].Context().Err() != nil {
				t.Errorf("%s: %v", l.Name, context.Cause(holds[i].Context()))
			}
		}
	})
}

// A proxy or load balancer responds, because the API server behind it is unavailable.
func TestRenewal_ResponseFromProxy(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 8})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		last := read(t, l).Status.Holders[0].RenewTime
		p.once("PUT distlocks/status", func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return answered(req, http.StatusNotFound, http.Header{"Content-Type": []string{"text/html"}}), nil
		})
		fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(last.Time) })
		if h.Context().Err() != nil {
			t.Error(context.Cause(h.Context()))
		}
	})
}

// unresponsiveNetwork is a network whose next connection opens but never responds.
type unresponsiveNetwork struct {
	mu    sync.Mutex
	next  bool
	conns []net.Conn
}

func (d *unresponsiveNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.next {
		d.next = false
		here, there := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, there) }()
		return here, nil
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	d.conns = append(d.conns, conn)
	return conn, err
}

// cut closes all connections.
func (d *unresponsiveNetwork) cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.next = true
	for _, c := range d.conns {
		_ = c.Close()
	}
}

// After the connection was cut, requests go one at a time. The first one has an hour, and
// the second one has some seconds.
func TestRenewal_NotBlockedBySlowRequest(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "long", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	lockIn(t, ns, "short", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
	var network unresponsiveNetwork
	clock := &lock.Clock{}
	p := newProgramWith(t, ns, clock, func(c *rest.Config) { c.Dial = network.dial })
	long, err := p.Acquire(t.Context(), "long")
	fixture.Must(t, err)
	short, err := p.Acquire(t.Context(), "short")
	fixture.Must(t, err)
	renews(t, short, clock)
	network.cut()
	released := make(chan error, 1)
	go func() { released <- long.Release(t.Context()) }()
	renews(t, short, clock)
	renews(t, short, clock)
	if short.Context().Err() != nil {
		t.Error(context.Cause(short.Context()))
	}
	fixture.Must(t, <-released)
}

// Renewals that are due together are all in flight at once, on one connection per hundred.
func TestRenewal_BurstOpensMoreConnections(t *testing.T) {
	t.Parallel()
	const n = 150
	ns, clock := controlPlane.Namespace(t), &lock.Clock{}
	var dials atomic.Int32
	p := newProgramWith(t, ns, clock, func(c *rest.Config) {
		c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}
	})
	for i := range n {
		holdOn(t, p.Client, lockIn(t, ns, fmt.Sprint("ledger-", i), v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}).Name)
	}
	sent, proceed := make(chan struct{}, 100*n), make(chan struct{})
	defer close(proceed)
	began := time.Now()
	p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		response, err := next.RoundTrip(req)
		sent <- struct{}{}
		<-proceed
		return response, err
	})
	clock.Jump(20*time.Minute, 20*time.Minute)
	for range n {
		<-sent
	}
	// Each five seconds without a response replace the connections. One more is for the acquisitions.
	if most := 1 + 2*int32(1+time.Since(began)/(5*time.Second)); dials.Load() < 3 || dials.Load() > most {
		t.Errorf("%d connections, want 3 to %d", dials.Load(), most)
	}
}
