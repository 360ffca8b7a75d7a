package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// manyLocks is how many locks a process holds. It waits for as many more.
	manyLocks = 100
	// settleTime is long enough for a few renewals, and for the waiters to read the lock.
	settleTime = 15 * time.Second
)

// manyLocksClient simulates a process with many locks.
type manyLocksClient struct {
	*queuedLock
	externalPeers *lock.Client // the client that holds the other half of the locks
	mine          *lock.Client
	dials         dials
}

// measureMany measures the cost of holding many locks while waiting for as many more.
func measureMany(ctx context.Context, s *testbed) (all []measure, err error) {
	h, err := newManyLocksClient(ctx, s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, h.close(ctx)) }()
	goroutines, memory := usage()
	if err := h.acquireAll(ctx); err != nil {
		return nil, err
	}
	pause(ctx, settleTime)
	goroutinesNow, memoryNow := usage()
	what := fmt.Sprintf("%d locks held and %d waited for", manyLocks, manyLocks)
	return []measure{
		{"many-connections", what + ": connections", float64(h.dials.open.Load()), ""},
		{"many-connections-made", what + ": connections made", float64(h.dials.made.Load()), ""},
		{"many-goroutines", what + fmt.Sprintf(": goroutines, with the %d that wait", manyLocks), float64(goroutinesNow - goroutines), ""},
		{"many-memory", what + ": heap and stacks", (memoryNow - memory) / mib, "MiB"},
	}, ctx.Err()
}

// usage returns the number of goroutines, and the bytes of heap and stack in use.
func usage() (goroutines int, memory float64) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return runtime.NumGoroutine(), float64(m.HeapAlloc + m.StackInuse)
}

// newManyLocksClient creates the locks, half of them held by another client.
func newManyLocksClient(ctx context.Context, s *testbed) (*manyLocksClient, error) {
	namespace, err := s.newNamespace(ctx, "many")
	if err != nil {
		return nil, err
	}
	err = s.createAll(ctx, "locks", 2*manyLocks, func(i int) client.Object {
		return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: numberedLock(i)}}
	})
	if err != nil {
		return nil, err
	}
	h := &manyLocksClient{queuedLock: &queuedLock{testbed: s, namespace: namespace}}
	h.ctx, h.cancel = context.WithCancelCause(ctx)
	if h.externalPeers, err = lock.NewClient(s.Config(), lock.Namespace(namespace)); err != nil {
		return nil, err
	}
	h.mine, err = lock.NewClient(h.watchCounter.countWatches(h.dials.count(s.Config()), lockAgent), lock.Namespace(namespace))
	if err != nil {
		return nil, err
	}
	h.clients = []locker{{close: h.mine.Close}, {close: h.externalPeers.Close}}
	for i := range manyLocks {
		if _, err := h.externalPeers.Acquire(ctx, numberedLock(i)); err != nil {
			return nil, errors.Join(err, h.close(ctx))
		}
	}
	return h, nil
}

// acquireAll acquires the free locks, and returns once it waits for the others.
func (h *manyLocksClient) acquireAll(ctx context.Context) error {
	for i := range manyLocks {
		if _, err := h.mine.Acquire(ctx, numberedLock(manyLocks+i)); err != nil {
			return err
		}
		h.group.Go(func() { _, _ = h.mine.Acquire(h.ctx, numberedLock(i)) }) // this returns when ctx ends
	}
	return h.awaitClaims(ctx, manyLocks)
}

// dials counts the connections that a client makes.
type dials struct{ made, open atomic.Int64 }

func (d *dials) count(config *rest.Config) *rest.Config {
	dialer := &net.Dialer{}
	config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		d.made.Add(1)
		d.open.Add(1)
		return &countedConn{Conn: conn, closed: sync.OnceFunc(func() { d.open.Add(-1) })}, nil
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
