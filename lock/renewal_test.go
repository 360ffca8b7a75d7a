package lock_test

import (
	"context"
	"errors"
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

// register is a resource that rejects a token below the highest one that it has seen.
type register struct {
	mu      sync.Mutex
	highest int64
	written []int64
}

var errStaleToken = errors.New("stale token")

func (r *register) write(token int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if token < r.highest {
		return errStaleToken
	}
	r.highest = token
	r.written = append(r.written, token)
	return nil
}

// All of the process's requests hang, except for renewals.
func TestRenewal_NotDelayedByOtherRequests(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(context.Context, *program, *lock.Hold, int){
		"other locks": func(ctx context.Context, p *program, _ *lock.Hold, i int) {
			_, _ = p.TryAcquire(ctx, fmt.Sprintf("other-%d", i))
		},
		"checks": func(ctx context.Context, _ *program, h *lock.Hold, _ int) { _ = h.Check(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			renewsWhileAsking(t, ask)
		})
	}
}

func renewsWhileAsking(t *testing.T, ask func(context.Context, *program, *lock.Hold, int)) {
	t.Helper()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPut {
				return next.RoundTrip(req)
			}
			return unreachable(next, req)
		})
		ctx, cancel := context.WithCancel(t.Context())
		var asking sync.WaitGroup
		for i := range 200 {
			asking.Go(func() { ask(ctx, p, h, i) })
		}
		for range 4 {
			renews(t, h, clock)
		}
		if h.Context().Err() != nil {
			t.Errorf("it ended: %v", context.Cause(h.Context()))
		}
		cancel()
		asking.Wait()
	})
}

// The first write wins, and the other side gets a conflict.
func TestRenewal_RacesExpiry(t *testing.T) {
	t.Parallel()
	for _, wins := range []string{"renewal", "expiry"} {
		t.Run("the "+wins+" wins", func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, ns string) {
				l := lockIn(t, ns, wins, v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
				holders, expirers := &lock.Clock{}, &lock.Clock{}
				p, q := newProgramWith(t, ns, holders), newProgramWith(t, ns, expirers)
				h, err := p.Acquire(t.Context(), wins)
				fixture.Must(t, err)
				_, err = q.TryAcquire(t.Context(), wins)
				wantHeldBy(t, err, h)
				p.taken()
				q.taken()

				heldUp, letGo := held()
				map[string]*program{"renewal": q, "expiry": p}[wins].behave(only("PUT distlocks/status", heldUp))
				holders.Jump(21*time.Second, 21*time.Second)
				expirers.Jump(66*time.Second, 66*time.Second)
				tried := make(chan acquired, 1)
				try := func() {
					h, err := q.TryAcquire(t.Context(), wins)
					tried <- acquired{h, err, time.Now()}
				}
				if wins == "renewal" {
					go try()
					q.awaitRequest(t, "PUT distlocks/status") // and blocked
					first := read(t, l).Status.Holders[0].RenewTime
					fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(first.Time) })
					letGo()
					got := <-tried
					wantHeldBy(t, got.err, h)
					fixture.Must(t, h.Check(t.Context()))
					return
				}
				p.awaitRequest(t, "PUT distlocks/status") // and blocked
				go try()
				got := <-tried
				fixture.Must(t, got.err)
				letGo()
				<-h.Lost()
				wantIs(t, context.Cause(h.Context()), lock.ErrLost)
				wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
				fixture.Must(t, got.Check(t.Context()))
			})
		})
	}
}

// One failed renewal does not end the hold.
func TestRenewal_SingleError(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		for name, fails := range map[string]handler{
			"429": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusTooManyRequests, http.Header{"Retry-After": []string{"1"}}), nil
			},
			"429 for long": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusTooManyRequests, http.Header{"Retry-After": []string{"30"}}), nil
			},
			"500": refuses,
			"503": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusServiceUnavailable, nil), nil
			},
			"no response":        unreachable,
			"no connection":      cut(false),
			"no response, later": cut(true),
			"401": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, 401, nil), nil
			},
			"403": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, 403, nil), nil
			},
		} {
			before := read(t, l).Status.Holders[0].RenewTime
			var once sync.Once
			failed := make(chan struct{})
			p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
				f := next.RoundTrip
				if req.Method == http.MethodPut {
					once.Do(func() {
						f = func(req *http.Request) (*http.Response, error) { return fails(next, req) }
						close(failed)
					})
				}
				return f(req)
			})
			clock.Jump(5*time.Second, 5*time.Second)
			<-failed
			fixture.Await(t, admin, l, "renewed after "+name, func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(before.Time) })
			fixture.Until(t, "counted again after "+name, func() bool { return h.Context().Err() != nil || h.Left() > 10*time.Second })
			if h.Context().Err() != nil {
				t.Fatalf("%s: %v", name, context.Cause(h.Context()))
			}
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// Every renewal changes the hold, regardless of the holder's clock.
func TestRenewal_AlwaysChangesHold(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock, other := &lock.Clock{}, &lock.Clock{}
		p, q := newProgramWith(t, ns, clock), newProgramWith(t, ns, other)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		first := read(t, l)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
		clock.Jump(21*time.Second, -time.Hour)
		renewed := fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.ResourceVersion != first.ResourceVersion })
		before, after := first.Status.Holders[0].RenewTime, renewed.Status.Holders[0].RenewTime
		if after.Sub(before.Time) != time.Microsecond {
			t.Errorf("renewed at %s, and before at %s", after, before)
		}
		other.Jump(59*time.Second, 0)
		_, err = q.TryAcquire(t.Context(), "ledger") // it sees the renewal
		wantHeldBy(t, err, h)
		other.Jump(59*time.Second, 0)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
	})
}

// Each response takes more than a quarter of the lease. Renewals must neither time out earlier nor be sent
// sequentially, or they would never succeed.
func TestRenewal_SlowAPIServer(t *testing.T) {
	t.Parallel()
	for name, when := range map[string]struct{ before, after time.Duration }{
		"until it begins": {before: 4 * time.Second},
		"to answer":       {after: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				p := newProgram(t, ns)
				var last *v1alpha1.DistLock
				holds := make([]*lock.Hold, 10)
				for i := range holds {
					last = lockIn(t, ns, fmt.Sprintf("ledger-%d", i), v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
					var err error
					holds[i], err = p.Acquire(t.Context(), last.Name)
					fixture.Must(t, err)
				}
				p.behave(slow(when.before, when.after))
				for i := range 5 {
					before := read(t, last).Status.Holders[0].RenewTime
					fixture.Await(t, admin, last, fmt.Sprintf("renewed %d times", i+1), func(l *v1alpha1.DistLock) bool {
						return holds[9].Context().Err() != nil || l.Status.Holders[0].RenewTime.After(before.Time)
					})
				}
				for _, h := range holds {
					fixture.Must(t, context.Cause(h.Context()))
				}
				_ = holds[9].Release(t.Context()) // it may take longer than it waits for
				fixture.Await(t, admin, last, "free", free)
			})
		})
	}
}

// One attempt gets no response, and the next ones fail immediately.
func TestRenewal_ErrorsWhileAwaitingResponse(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		before := read(t, l).Status.Holders[0].RenewTime
		var tries atomic.Int32
		p.behave(only("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			switch tries.Add(1) {
			case 1:
				return unreachable(next, req)
			case 2, 3:
				return refuses(next, req)
			}
			return next.RoundTrip(req)
		}))
		fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool {
			return h.Context().Err() != nil || l.Status.Holders[0].RenewTime.After(before.Time)
		})
		fixture.Must(t, context.Cause(h.Context()))
	})
}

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

// Renewals back off after a conflict. Otherwise failing retries would occupy the API server until the leases expired.
func TestRenewal_BacksOffOnConflict(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.taken()
		p.behave(only("PUT distlocks/status", func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
			return answered(req, http.StatusConflict, nil), nil
		}))
		began := time.Now()
		clock.Jump(5*time.Second, 5*time.Second) // a renewal is due
		p.awaitRequests(t, "PUT distlocks/status", 6)
		if took := time.Since(began); took < 1500*time.Millisecond {
			t.Errorf("it tried 6 times within %s", took)
		}
		clock.Jump(10*time.Second, 10*time.Second)
		wantLost(t, h, 10*time.Second)
		p.behave(nil)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}
