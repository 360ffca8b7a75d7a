package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/lock"
)

// lockAgent is the user agent of DistLock's clients.
const lockAgent = "bench-locks"

// locker is one process's client of any kind of lock. It is safe for concurrent use.
type locker struct {
	lock  func(ctx context.Context, name string) (releaser, error)
	close func(ctx context.Context) error
}

type releaser interface {
	Release(ctx context.Context) error
}

type releaseFunc func(context.Context) error

// Release implements releaser.
func (f releaseFunc) Release(ctx context.Context) error { return f(ctx) }

// use acquires and releases a lock.
func (l locker) use(ctx context.Context, name string) error {
	h, err := l.lock(ctx, name)
	if err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	return h.Release(ctx)
}

// newLocker returns a client of the current version, whose acquisitions have the given options.
func newLocker(config *rest.Config, namespace string, options ...lock.Option) (locker, error) {
	c, err := lock.NewClient(config, lock.Namespace(namespace))
	return locker{func(ctx context.Context, name string) (releaser, error) { return c.Acquire(ctx, name, options...) }, c.Close}, err
}

// clientConfig returns a configuration for DistLock's clients, whose writes the request log can identify.
func (s *testbed) clientConfig() *rest.Config {
	config := s.Config()
	config.UserAgent = lockAgent + "/1"
	return config
}

// implementation is a lock implementation: a version of DistLock, or a peer.
type implementation struct {
	name    string
	on      *testbed // provides its namespaces and records its samples
	connect func(ctx context.Context, namespace string) (locker, error)
	// leasePolling is how often a waiter polls, if the lock is a Lease.
	leasePolling time.Duration
}

// distLock returns the testbed's version of DistLock with default options.
func (s *testbed) distLock() implementation {
	return implementation{name: "lock", on: s, connect: func(_ context.Context, namespace string) (locker, error) {
		return s.connect(s.clientConfig(), namespace)
	}}
}

// productVersions returns the current version of DistLock, and the baseline if it is available.
func (s *testbed) productVersions(ctx context.Context) (all []implementation, err error) {
	testbeds, err := s.withBaseline(ctx)
	for _, on := range testbeds {
		all = append(all, on.distLock())
	}
	return all, err
}

// implementations returns the versions of DistLock, and the peers that are available. The first call starts their servers.
func (s *testbed) implementations(ctx context.Context) (versions, peers []implementation, err error) {
	if s.peers && s.otherLocks == nil {
		s.otherLocks = append([]implementation{
			{"lease", s, s.connectLease, leasePolling},
			{"election", s, s.connectElection, electionPolling},
			{name: "etcd", on: s, connect: s.connectEtcd},
		}, s.startPeerServers(ctx)...)
	}
	versions, err = s.productVersions(ctx)
	return versions, slices.Clone(s.otherLocks), err
}

// contest is a set of processes that share a new lock. No lock is used for two measurements: a canceled request can
// leave a key in etcd or Redis that blocks the lock until it expires.
type contest struct {
	*testbed
	namespace   string
	processes   []locker
	updateLease sampler

	goroutines sync.WaitGroup
	cancel     context.CancelCauseFunc
}

// contend connects processes to a new lock, and calls measure. Its context ends when a goroutine of the contest fails.
// When measure returns, the goroutines are canceled and the processes are closed.
func (w implementation) contend(ctx context.Context, processes int, measure func(context.Context, *contest) error) (err error) {
	c := &contest{testbed: w.on}
	if c.namespace, err = c.newNamespace(ctx); err != nil {
		return err
	}
	if c.updateLease, err = c.leaseUpdater(ctx, c.namespace); err != nil {
		return err
	}
	defer func() {
		for _, p := range c.processes {
			err = errors.Join(err, p.close(context.WithoutCancel(ctx)))
		}
	}()
	for range processes {
		p, err := w.connect(ctx, c.namespace)
		if err != nil {
			return fmt.Errorf("connecting to %s: %w", w.name, err)
		}
		c.processes = append(c.processes, p)
	}
	measuring, cancel := context.WithCancelCause(ctx)
	c.cancel = cancel
	defer c.goroutines.Wait()
	defer cancel(nil)
	return measure(measuring, c)
}

// contendAll is contend with one process for each implementation, all at the same time.
func contendAll(ctx context.Context, all []implementation, measure func(context.Context, []*contest) error) error {
	if len(all) == 0 {
		return measure(ctx, nil)
	}
	return all[0].contend(ctx, 1, func(ctx context.Context, first *contest) error {
		return contendAll(ctx, all[1:], func(ctx context.Context, rest []*contest) error {
			return measure(ctx, append([]*contest{first}, rest...))
		})
	})
}

// spawn runs f in a goroutine of the contest.
func (c *contest) spawn(f func() error) {
	c.goroutines.Go(func() {
		if err := f(); err != nil {
			c.cancel(err)
		}
	})
}

// process returns the process of the goroutine with this number.
func (c *contest) process(goroutine int) locker { return c.processes[goroutine%len(c.processes)] }

// uses returns a sampler for the time that the first process takes to acquire and release the lock.
func (c *contest) uses(name string) sampler {
	return c.timed(name, func(ctx context.Context) error { return c.process(0).use(ctx, lockName) })
}

// awaitWaiters waits until n of DistLock's clients are queued, and the controller is idle.
func (c *contest) awaitWaiters(ctx context.Context, n int) error {
	return errors.Join(c.awaitClaims(ctx, c.namespace, n), c.awaitIdle(ctx))
}
