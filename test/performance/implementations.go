package main

import (
	"context"
	"fmt"

	"github.com/distlock-dev/distlock/lock"
)

// locker acquires the lock lockName as one process, and returns the function that releases it. It is safe for
// concurrent use.
type locker func(context.Context) (release func(context.Context) error, err error)

// implementation is a kind of lock.
type implementation struct {
	label string
	// connect returns a process, which is closed when ctx ends.
	connect func(ctx context.Context, namespace string) (locker, error)
}

// distLock returns DistLock, whose acquisitions have the given options.
func (s *testbed) distLock(label string, options ...lock.Option) implementation {
	return implementation{label, func(ctx context.Context, namespace string) (locker, error) {
		c, err := s.newClient(ctx, namespace)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (func(context.Context) error, error) {
			h, err := c.Acquire(ctx, lockName, options...)
			return h.Release, err
		}, nil
	}}
}

// newClient returns a client that is closed when ctx ends.
func (s *testbed) newClient(ctx context.Context, namespace string) (*lock.Client, error) {
	c, err := lock.NewClient(s.Config(), lock.Namespace(namespace))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close(ctx) })
	return c, nil
}

func (s *testbed) etcd() implementation {
	return implementation{"etcd concurrency.Mutex", s.connectEtcd}
}

// queueingLocks returns DistLock and the locks that are made for contention, and starts their servers.
func (s *testbed) queueingLocks(ctx context.Context) []implementation {
	return append([]implementation{s.distLock("DistLock"), s.etcd()}, s.startPeerServers(ctx, redisPeer, zooKeeperPeer)...)
}

// allLocks adds the locks that poll a Lease to queueingLocks.
func (s *testbed) allLocks(ctx context.Context) []implementation {
	return append(s.queueingLocks(ctx),
		implementation{"Lease, polled every " + leasePolling.String(), s.connectLease},
		implementation{"client-go leader election", s.connectElection})
}

// connect returns processes that share a new lock. No lock is used for two measurements: a canceled request can leave a
// key in etcd or Redis that blocks the lock until it expires.
func (s *testbed) connect(ctx context.Context, w implementation, n int) ([]locker, error) {
	namespace, err := s.newNamespace(ctx)
	if err != nil {
		return nil, err
	}
	processes := make([]locker, n)
	for i := range processes {
		if processes[i], err = w.connect(ctx, namespace); err != nil {
			return nil, fmt.Errorf("connecting to %s: %w", w.label, err)
		}
	}
	return processes, nil
}
