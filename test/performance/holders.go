package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/transport"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// manyHolders processes hold manyHeld locks with a long lease. With the default lease, the renewals would saturate two
	// CPUs.
	manyHeld, manyHolders = 10000, 100
	longLease             = 5 * time.Minute
	// fewHolders processes hold locks with defaultLease.
	fewHolders   = 10
	defaultLease = 15 * time.Second
	// holdingAgent is the holders' user agent.
	holdingAgent = "bench-holders"
)

// holderGroup is a set of processes that hold locks, and one that acquires and releases another lock.
type holderGroup struct {
	*testbed
	namespace   string
	holders     []*lock.Client
	lease       time.Duration
	held        int
	probeClient *lock.Client
}

// newHolderGroup returns a holderGroup. The holders' requests pass through an optional wrapper.
func newHolderGroup(ctx context.Context, s *testbed, holders int, lease time.Duration, through transport.WrapperFunc, options ...lock.ClientOption) (*holderGroup, error) {
	c := &holderGroup{testbed: s, lease: lease}
	var err error
	if c.namespace, err = s.newNamespace(ctx, "crowd"); err != nil {
		return nil, err
	}
	join := func(agent string, through transport.WrapperFunc, options ...lock.ClientOption) (*lock.Client, error) {
		config := s.Config()
		config.UserAgent = agent + "/1"
		config.Wrap(through)
		return lock.NewClient(config, append(options, lock.Namespace(c.namespace))...)
	}
	for range holders {
		h, err := join(holdingAgent, through, options...)
		if err != nil {
			return nil, err
		}
		c.holders = append(c.holders, h)
	}
	if c.probeClient, err = join(lockAgent, nil); err != nil {
		return nil, err
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: lockName}}
	return c, s.Client().Create(ctx, l)
}

// hold acquires the given number of locks, evenly across the processes.
func (c *holderGroup) hold(ctx context.Context, locks int) error {
	began, first := time.Now(), c.held
	err := c.createAll(ctx, "locks", locks-first, func(i int) client.Object {
		return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: numberedLock(first + i)}}
	})
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	errs := make([]error, len(c.holders))
	for p, holder := range c.holders {
		all.Go(func() {
			for i := first; i < locks && errs[p] == nil; i++ {
				if i%len(c.holders) == p {
					_, errs[p] = holder.Acquire(ctx, numberedLock(i), lock.Lease(c.lease))
				}
			}
		})
	}
	all.Wait()
	c.held = locks
	_, _ = fmt.Fprintf(os.Stderr, "bench: %d locks held after %s\n", locks, time.Since(began).Round(time.Second))
	return errors.Join(errs...)
}

// pass acquires and releases another lock n times, at the given interval.
func (c *holderGroup) pass(ctx context.Context, n int, every time.Duration) ([]time.Duration, error) {
	var latency []time.Duration
	for range n {
		began := time.Now()
		h, err := c.probeClient.Acquire(ctx, lockName)
		if err != nil {
			return nil, err
		}
		if err := h.Release(ctx); err != nil {
			return nil, err
		}
		latency = append(latency, time.Since(began))
		pause(ctx, every-time.Since(began))
	}
	return latency, context.Cause(ctx)
}

// renewing returns the cost per second of the group's renewals.
func (c *holderGroup) renewing(ctx context.Context, during time.Duration) (step, error) {
	m, err := c.newMeter()
	if err != nil {
		return step{}, err
	}
	const passes = 50
	latency, err := c.pass(ctx, passes, during/passes)
	if err != nil {
		return step{}, err
	}
	return m.read(c.held, time.Since(m.began).Seconds(), latency, holdingAgent)
}

// stop does not release the holds, because the control plane is stopped too.
func (c *holderGroup) stop(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	for _, h := range append(c.holders, c.probeClient) {
		_ = h.Close(ctx)
	}
}

// measureLocks measures the cost of an acquisition and of all renewals, by the number of held locks.
func measureLocks(ctx context.Context, s *testbed, n int) (growth, []measure, error) {
	g := growth{"locks", "locks held", "acquire and release", "another's acquire and release", nil}
	c, err := newHolderGroup(ctx, s, manyHolders, longLease, nil)
	if err != nil {
		return g, nil, err
	}
	defer c.stop(ctx)
	n = max(n, 100) // at least a second, because CPU time has a resolution of 10 ms
	for _, locks := range []int{1, 10, 100, 1000, manyHeld} {
		if err := c.hold(ctx, locks); err != nil {
			return g, nil, err
		}
		m, err := s.newMeter()
		if err != nil {
			return g, nil, err
		}
		latency, err := c.pass(ctx, n, 0)
		if err != nil {
			return g, nil, err
		}
		step, err := m.read(locks, float64(n), latency, lockAgent)
		if err != nil {
			return g, nil, err
		}
		g.steps = append(g.steps, step)
	}
	cost, err := c.renewing(ctx, longLease/3)
	return g, cost.perSecond("long-leases", "holds with a lease of "+longLease.String()), err
}

// measureHolders measures the cost per second of renewals, by the number of holds.
func measureHolders(ctx context.Context, s *testbed) (growth, error) {
	g := growth{"holders", "holders renewing", "second", "another's acquire and release", nil}
	c, err := newHolderGroup(ctx, s, fewHolders, defaultLease, nil)
	if err != nil {
		return g, err
	}
	defer c.stop(ctx)
	for _, locks := range []int{1, 10, 100, 1000} {
		if err := c.hold(ctx, locks); err != nil {
			return g, err
		}
		pause(ctx, defaultLease/6) // each hold is renewed three times during the measurement
		cost, err := c.renewing(ctx, defaultLease)
		if err != nil {
			return g, err
		}
		g.steps = append(g.steps, cost)
	}
	return g, nil
}
