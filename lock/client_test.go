package lock_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// ownGoroutines are the stacks of those goroutines that run something of this
// package, its tests' not included.
func ownGoroutines() []string {
	var all bytes.Buffer
	_ = pprof.Lookup("goroutine").WriteTo(&all, 2)
	var own []string
	for stack := range strings.SplitSeq(all.String(), "\n\n") {
		if strings.Contains(stack, "distlock/lock.") || strings.Contains(stack, "distlock/lock/internal/") {
			own = append(own, stack)
		}
	}
	return own
}

// untilNoGoroutines waits for goroutines of this package that are on their way out.
func untilNoGoroutines(t *testing.T) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("there are:\n%s", strings.Join(ownGoroutines(), "\n\n"))
		}
	}()
	fixture.Until(t, "without goroutines of its own", func() bool { return len(ownGoroutines()) == 0 })
}

// connections counts the open connections, and their maximum.
type connections struct {
	mu         sync.Mutex
	open, most int
}

func (c *connections) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open++
	c.most = max(c.most, c.open)
	return &countedConn{conn, sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.open--
	})}, nil
}

func (c *connections) count() (open, most int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open, c.most
}

type countedConn struct {
	net.Conn
	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// Nothing that a client started outlives Close.
func TestClose_LeavesNothingRunning(t *testing.T) {
	ns := namespace(t)
	spec := v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600} // a late response would cost a connection
	l, m := lockIn(t, ns, "ledger", spec), lockIn(t, ns, "journal", spec)
	var conns connections
	p, q := newProgram(t, ns, func(c *rest.Config) { c.Dial = conns.dial }), newProgram(t, ns)
	for _, name := range []string{"ledger", "journal"} { // one it waited for, and one it did not
		if name == "journal" {
			_, err := p.Acquire(t.Context(), name)
			fixture.Must(t, err)
			continue
		}
		first, err := q.Acquire(t.Context(), name)
		fixture.Must(t, err)
		waiting := acquire(t, p, name)
		p.awaitRequest(t, "WATCH distlocks")
		enqueue(t, l)
		fixture.Must(t, first.Release(t.Context()))
		waiting.hold(t)
	}
	holder, err := q.Acquire(t.Context(), "journal", lock.Wait(time.Second)) // it is held
	if err == nil {
		t.Fatalf("held twice: %v", holder)
	}
	fixture.Must(t, q.Close(t.Context()))
	fixture.Must(t, p.shutDown(t.Context()))
	fixture.Must(t, p.Close(t.Context()))
	untilNoGoroutines(t)
	if open, most := conns.count(); open != 0 || most != 2 {
		t.Errorf("%d connections are open, and there were %d", open, most)
	}
	for _, l := range []*v1alpha1.DistLock{l, m} {
		if now := read(t, l); !free(now) {
			t.Errorf("%s: %+v", l.Name, now.Status)
		}
	}
	untilNoClaims(t, ns)
}

// A closed client acquires nothing.
func TestClose_RejectsLaterAcquisitions(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	releaseOnCancel(h)
	fixture.Must(t, p.Close(t.Context()))
	if h.Context().Err() == nil || !free(read(t, l)) {
		t.Errorf("held after Close: %+v", read(t, l).Status)
	}
	if h, err := p.Acquire(t.Context(), "ledger"); err == nil {
		t.Errorf("acquired %s after Close", h.Owner())
	}
	if h, err := p.TryAcquire(t.Context(), "ledger"); err == nil {
		t.Errorf("acquired %s after Close", h.Owner())
	}
	fixture.Must(t, h.Release(t.Context()))
}

// One call is waiting in the queue, and another for a response.
func TestClose_ConcurrentAcquisition(t *testing.T) {
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	l.Status.Holders = []v1alpha1.Hold{stored("someone", 0)}
	l.Status.FencingToken = 1
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	for _, until := range []string{"WATCH distlocks", "POST lockclaims", "GET distlocks"} {
		var conns connections
		p := newProgram(t, ns, func(c *rest.Config) { c.Dial = conns.dial })
		if until != "WATCH distlocks" {
			p.behave(lost(until, true))
		}
		waiting := acquire(t, p, "ledger")
		p.awaitRequest(t, until)
		if until == "POST lockclaims" { // a claim that is stored after Close stays
			fixture.Until(t, "stored", func() bool {
				var claims v1alpha1.LockClaimList
				fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
				return len(claims.Items) == 1
			})
		}
		p.behave(nil)
		fixture.Must(t, p.Close(t.Context()))
		if got := waiting.result(t); got.err == nil || !strings.Contains(got.err.Error(), "closed") {
			t.Errorf("%s: got %v, %v", until, got.Hold, got.err)
		}
		untilNoGoroutines(t)
		if open, _ := conns.count(); open != 0 {
			t.Errorf("%s: %d connections are open", until, open)
		}
		untilNoClaims(t, ns)
	}
}

// Close returns in time, however the API server behaves.
func TestClose_ReturnsInTimeDuringOutage(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		const n = 20
		p := newProgram(t, ns)
		holds := make([]*lock.Hold, n)
		for i := range n {
			name := fmt.Sprintf("ledger-%d", i)
			lockIn(t, ns, name, v1alpha1.DistLockSpec{})
			var err error
			holds[i], err = p.Acquire(t.Context(), name)
			fixture.Must(t, err)
			releaseOnCancel(holds[i])
		}
		p.behave(unreachable)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		wantIs(t, p.Close(ctx), context.DeadlineExceeded)
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %s", took)
		}
		for _, h := range holds {
			if h.Context().Err() == nil {
				t.Errorf("%s is still reported as held", h.Name())
			}
		}
		p.behave(nil)
		fixture.Must(t, p.Close(t.Context())) // what is left
	})
}
