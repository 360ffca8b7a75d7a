package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/lock"
)

const (
	// fewHolders processes hold fewHeld locks with defaultLease, or manyHeld in sessions.
	fewHolders, fewHeld = 10, 1000
	defaultLease        = 15 * time.Second
	// manyHolders processes hold manyHeld locks with longLease. With the default lease, the renewals would saturate two
	// CPUs.
	manyHolders, manyHeld = 100, 10000
	longLease             = 5 * time.Minute
	// sessionsLock is the parent lock of the sessions.
	sessionsLock = "sessions"
)

// heldCounts are the numbers of held locks at which the latency of another lock is measured.
var heldCounts = []int{1, 10, 100, 1000, manyHeld}

// measureLocks measures the latency of one lock, by the number of other locks that are held.
func measureLocks(ctx context.Context, s *testbed) error {
	h, err := newHolders(ctx, s, manyHolders, longLease)
	if err != nil {
		return err
	}
	defer h.stop(ctx)
	return s.distLock().contend(ctx, 1, func(ctx context.Context, c *contest) error {
		for _, held := range heldCounts {
			name := fmt.Sprint("locks-", held)
			if err := h.hold(ctx, held); err != nil {
				return err
			}
			if err := s.sample(ctx, name, s.n, c.uses(name)); err != nil {
				return err
			}
		}
		return nil
	})
}

// measureHolders counts the writes that renew holds individually.
func measureHolders(ctx context.Context, s *testbed) error {
	h, err := newHolders(ctx, s, fewHolders, defaultLease)
	if err != nil {
		return err
	}
	defer h.stop(ctx)
	return h.countRenewals(ctx, "holders", fewHeld, defaultLease)
}

// measureSessions counts the writes that renew holds in sessions, and measures how long their locks outlast a crash.
func measureSessions(ctx context.Context, s *testbed) error {
	h, err := newHolders(ctx, s, fewHolders, defaultLease, lock.Sessions(sessionsLock))
	if err != nil {
		return err
	}
	defer h.stop(ctx)
	if err := h.countRenewals(ctx, "sessions", manyHeld, 4*defaultLease); err != nil {
		return err
	}
	successor, err := s.distLock().connect(ctx, h.namespace)
	if err != nil {
		return err
	}
	var waiters []sampler
	for i := range fewHolders { // one lock of each process
		waiters = append(waiters, func(ctx context.Context) error { return successor.use(ctx, numberedLock(i)) })
	}
	h.crashed.Store(true)
	err = s.timed("sessions-free", concurrently(waiters, 1))(ctx)
	return errors.Join(err, successor.close(ctx))
}

// holders is a set of processes that hold the numbered locks of a new namespace.
type holders struct {
	*testbed
	namespace string
	clients   []*lock.Client
	lease     time.Duration
	held      int
	lost      atomic.Bool // whether any hold has ended
	crashed   atomic.Bool // drops all further requests
}

func newHolders(ctx context.Context, s *testbed, processes int, lease time.Duration, options ...lock.ClientOption) (_ *holders, err error) {
	h := &holders{testbed: s, lease: lease, clients: make([]*lock.Client, processes)}
	if h.namespace, err = s.newNamespace(ctx); err != nil {
		return nil, err
	}
	for i := range h.clients {
		config := s.clientConfig()
		config.Wrap(func(next http.RoundTripper) http.RoundTripper { return crashingTransport{next, &h.crashed} })
		if h.clients[i], err = lock.NewClient(config, append(options, lock.Namespace(h.namespace))...); err != nil {
			return nil, err
		}
	}
	return h, s.create(ctx, newParent(h.namespace, sessionsLock))
}

// hold creates and acquires locks, evenly across the processes, until the given number are held.
func (h *holders) hold(ctx context.Context, locks int) error {
	if err := h.createLocks(ctx, h.namespace, h.held, locks); err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(len(h.clients))
	for i := h.held; i < locks; i++ {
		group.Go(func() error {
			hold, err := h.clients[i%len(h.clients)].Acquire(ctx, numberedLock(i), lock.Lease(h.lease))
			if err == nil {
				context.AfterFunc(hold.Context(), func() { h.lost.Store(true) }) //nolint:contextcheck // the context of the hold is what is observed
			}
			return err
		})
	}
	h.held = locks
	return group.Wait()
}

// countRenewals holds locks, and records the writes per second as NAME-writes. It first waits for a lease, because a
// hold joins its session at its first renewal.
func (h *holders) countRenewals(ctx context.Context, name string, locks int, during time.Duration) error {
	if err := errors.Join(h.hold(ctx, locks), pause(ctx, h.lease)); err != nil {
		return err
	}
	if err := h.recordWrites(ctx, name, during, time.Second, program, lockAgent); err != nil || !h.lost.Load() {
		return err
	}
	return errors.New("holds were lost, so the rate of writes is too low: repeat this on an idle machine")
}

// stop closes the clients, without waiting for them to release their holds.
func (h *holders) stop(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	for _, c := range h.clients {
		_ = c.Close(ctx)
	}
}

// crashingTransport drops all requests once its process has crashed.
type crashingTransport struct {
	next    http.RoundTripper
	crashed *atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (t crashingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.crashed.Load() {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	return t.next.RoundTrip(req)
}

const (
	// manyLocks is how many locks a process holds. It waits for as many more.
	manyLocks = 100
	// settleTime is long enough for a few renewals, and for the waiters to read the lock.
	settleTime = 15 * time.Second
)

// measureMany counts the connections of a process that holds many locks while waiting for as many more.
func measureMany(ctx context.Context, s *testbed) error {
	var open atomic.Int64
	counted := implementation{name: "lock", on: s, connect: func(_ context.Context, namespace string) (locker, error) {
		return newLocker(countConnections(s.clientConfig(), &open), namespace)
	}}
	return counted.contend(ctx, 1, func(ctx context.Context, c *contest) error {
		if err := s.createLocks(ctx, c.namespace, 0, 2*manyLocks); err != nil {
			return err
		}
		other, err := s.distLock().connect(ctx, c.namespace)
		if err != nil {
			return err
		}
		c.processes = append(c.processes, other)
		for i := range 2 * manyLocks {
			if _, err := c.process(i).lock(ctx, numberedLock(i)); err != nil {
				return err
			}
			if i%2 == 1 { // the other process holds it
				c.spawn(func() error { return c.process(0).use(ctx, numberedLock(i)) })
			}
		}
		if err := errors.Join(s.awaitClaims(ctx, c.namespace, manyLocks), pause(ctx, settleTime)); err != nil {
			return err
		}
		s.record("many-connections", float64(open.Load()))
		return nil
	})
}

// countConnections keeps open at the number of a client's open connections.
func countConnections(config *rest.Config, open *atomic.Int64) *rest.Config {
	config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		open.Add(1)
		return &countedConn{Conn: conn, closed: sync.OnceFunc(func() { open.Add(-1) })}, nil
	}
	return config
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
