package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// handoverWaiters is the number of waiters in the comparison with other locks. Each is a process.
	handoverWaiters = 10
	// crowd is the number of contenders with which DistLock's handover write is measured.
	crowd = 100
	// perProcess is how many of DistLock's waiters share a process in a long queue.
	perProcess = 10
	// holdFor is the duration of each hold. A Lease update is sampled halfway through it.
	holdFor = 50 * time.Millisecond
)

// waiterCounts are the queue lengths at which the writes per handover are counted.
var waiterCounts = []int{1, 10, 100, 1000}

// measureHandover measures the handovers of each kind of lock, and DistLock's handover write in a crowd.
func measureHandover(ctx context.Context, s *testbed) error {
	versions, peers, err := s.implementations(ctx)
	if err != nil {
		return err
	}
	for _, w := range slices.Concat(versions, peers) {
		h := handovers{name: "handover-" + w.name, n: s.n, processes: 1 + handoverWaiters, waiters: handoverWaiters}
		if w.leasePolling > time.Second {
			h.n = max(s.n/10, 2)
		}
		if err := h.measure(ctx, w); err != nil {
			return err
		}
	}
	for _, w := range versions {
		h := handovers{name: "crowded", n: s.n, processes: crowd / perProcess, waiters: crowd - 1}
		if err := h.measure(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// measureWaiters counts the writes per handover, by queue length.
func measureWaiters(ctx context.Context, s *testbed) error {
	for _, waiters := range waiterCounts {
		h := handovers{name: fmt.Sprint("waiters-", waiters), n: s.n, processes: max(waiters/perProcess, 1), waiters: waiters, settle: true}
		if err := h.measure(ctx, s.distLock()); err != nil {
			return err
		}
	}
	return nil
}

// handovers describes a measurement of n handovers with a constant number of waiters. It records the time from the
// start of a release until the next holder runs as NAME, and the duration of the release as NAME-release.
type handovers struct {
	name                  string
	n, processes, waiters int
	// settle delays the first handover until all waiters are queued. It requires DistLock.
	settle bool
}

// grant is a process's hold, and the time when the process observed it.
type grant struct {
	releaser
	process locker
	at      time.Time
}

func (h handovers) measure(ctx context.Context, w implementation) error {
	return w.contend(ctx, h.processes, func(ctx context.Context, c *contest) error {
		r := &relay{contest: c, name: h.name, grants: make(chan grant)}
		r.enqueue(ctx, c.process(0))
		if err := r.awaitGrant(ctx); err != nil {
			return err
		}
		// ZooKeeper's waiters can't be canceled, so the last holder must let them through.
		defer func() { _ = r.holder.Release(context.WithoutCancel(ctx)) }()
		for i := range h.waiters {
			r.enqueue(ctx, c.process(1+i))
		}
		if h.settle {
			if err := c.awaitWaiters(ctx, h.waiters); err != nil {
				return err
			}
		}
		return c.sample(ctx, h.name, h.n, r.handOver)
	})
}

// relay passes a lock from one waiter to the next.
type relay struct {
	*contest
	name   string
	holder grant
	grants chan grant
}

// enqueue makes a process request the lock once.
func (r *relay) enqueue(ctx context.Context, process locker) {
	r.spawn(func() error {
		hold, err := process.lock(ctx, lockName)
		if err != nil {
			return fmt.Errorf("acquiring: %w", err)
		}
		select {
		case r.grants <- grant{hold, process, time.Now()}:
			return nil
		case <-ctx.Done():
			return hold.Release(context.WithoutCancel(ctx))
		}
	})
}

// awaitGrant waits for the next holder.
func (r *relay) awaitGrant(ctx context.Context) error {
	select {
	case r.holder = <-r.grants:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// handOver ends the current hold after holdFor. The former holder queues again only after the next grant, because with
// a polling lock it would always win.
func (r *relay) handOver(ctx context.Context) error {
	former := r.holder
	if err := errors.Join(
		pause(ctx, holdFor/2-time.Since(former.at)),
		r.timed(r.name+"-reference", r.updateLease)(ctx),
		pause(ctx, holdFor-time.Since(former.at)),
	); err != nil {
		return err
	}
	began := time.Now()
	if err := r.timed(r.name+"-release", former.Release)(ctx); err != nil {
		return err
	}
	if err := r.awaitGrant(ctx); err != nil {
		return err
	}
	r.record(r.name, ms(r.holder.at.Sub(began)))
	r.enqueue(ctx, former.process)
	return nil
}

const (
	// fewDrained and manyDrained are the numbers of waiters.
	fewDrained, manyDrained = 100, 1000
	// referenceUpdates is the number of Lease updates before and after each drain.
	referenceUpdates = 300
)

// measureDrain measures how fast a short and a long queue drain when each holder releases immediately.
func measureDrain(ctx context.Context, s *testbed) error {
	versions, err := s.productVersions(ctx)
	if err != nil {
		return err
	}
	for range max(s.n/20, 1) { // the results vary by a third
		for _, w := range versions {
			if err := w.drain(ctx, fewDrained); err != nil {
				return err
			}
		}
		if err := s.distLock().drain(ctx, manyDrained); err != nil {
			return err
		}
	}
	return nil
}

// drain queues waiters behind a held lock, and then releases it. It records the rate of handovers as a fraction of the
// rate of Lease updates.
func (w implementation) drain(ctx context.Context, waiters int) error {
	progressf("draining %d waiters of %s", waiters, w.on.label)
	return w.contend(ctx, waiters/perProcess, func(ctx context.Context, c *contest) error {
		first, err := c.process(0).lock(ctx, lockName)
		if err != nil {
			return err
		}
		for i := range waiters {
			c.spawn(func() error { return c.process(i).use(ctx, lockName) })
		}
		if err := c.awaitWaiters(ctx, waiters); err != nil {
			return err
		}
		before, err := c.updateRate(ctx)
		began := time.Now()
		if err := errors.Join(err, first.Release(ctx)); err != nil {
			return err
		}
		c.goroutines.Wait()
		rate := float64(waiters) / time.Since(began).Seconds()
		if err := errors.Join(context.Cause(ctx), c.awaitClaims(ctx, c.namespace, 0)); err != nil {
			return err
		}
		after, err := c.updateRate(ctx)
		if err == nil {
			c.record(fmt.Sprint("drain-", waiters), rate/((before+after)/2))
		}
		return err
	})
}

// updateRate returns the rate of sequential Lease updates per second.
func (c *contest) updateRate(ctx context.Context) (float64, error) {
	began := time.Now()
	err := c.updateLease.times(ctx, referenceUpdates)
	return referenceUpdates / time.Since(began).Seconds(), err
}
