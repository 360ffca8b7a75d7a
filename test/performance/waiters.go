package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// granted is a hold, and the time when its waiter observed the grant.
type granted struct {
	hold releaser
	at   time.Time
}

// measureWaiters measures a handover by queue length, with ten waiters per process.
func measureWaiters(ctx context.Context, s *testbed, n int) (growth, error) {
	g := growth{"waiters", "waiters on one lock", "handover", "release to next holder", nil}
	for _, waiters := range []int{1, 10, 100, 1000} {
		step, err := s.measureHandovers(ctx, waiters, n)
		if err != nil {
			return g, fmt.Errorf("with %d waiting: %w", waiters, err)
		}
		g.steps = append(g.steps, step)
	}
	return g, nil
}

// measureHandovers measures n handovers at a constant queue length.
func (s *testbed) measureHandovers(ctx context.Context, waiters, n int) (cost step, err error) {
	namespace, err := s.newNamespace(ctx, "waiters")
	if err != nil {
		return cost, err
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if err := s.Client().Create(ctx, l); err != nil {
		return cost, err
	}
	r := &queuedLock{testbed: s, namespace: namespace}
	ctx, r.cancel = context.WithCancelCause(ctx)
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	grants, err := r.enqueueWaiters(ctx, waiters)
	if err != nil {
		return cost, err
	}
	var m meter
	var latency []time.Duration
	for i := range warmUp + n {
		if i == warmUp {
			if m, err = s.newMeter(); err != nil {
				return cost, err
			}
			latency = nil
		}
		pause(ctx, holdFor)
		began := time.Now()
		if err := r.first.Release(ctx); err != nil {
			return cost, err
		}
		select {
		case next := <-grants:
			latency = append(latency, next.at.Sub(began))
			r.first = next.hold
		case <-ctx.Done():
			return cost, context.Cause(ctx)
		}
	}
	return m.read(waiters, float64(n), latency, lockAgent)
}

// enqueueWaiters acquires the lock, and waits for the given number of waiters. Each sends its hold to the channel when
// granted, and queues again.
func (r *queuedLock) enqueueWaiters(ctx context.Context, waiters int) (<-chan granted, error) {
	for range (waiters-1)/perProcess + 1 {
		c, err := r.connect(r.watchCounter.countWatches(r.Config(), lockAgent), r.namespace)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, c)
	}
	var err error
	if r.first, err = r.clients[0].lock(ctx, lockName); err != nil {
		return nil, err
	}
	grants := make(chan granted, 1)
	for i := range waiters {
		r.group.Go(func() {
			for {
				h, err := r.clients[i/perProcess].lock(ctx, lockName)
				if err != nil {
					r.cancel(err)
					return
				}
				grants <- granted{h, time.Now()}
			}
		})
	}
	if err := r.awaitClaims(ctx, waiters); err != nil {
		return nil, err
	}
	return grants, r.awaitIdle(ctx)
}
