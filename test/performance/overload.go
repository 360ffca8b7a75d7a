package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const (
	// Each request waits for overloadTimeout, and then works for overloadWork.
	overloadTimeout, overloadWork = 2 * time.Second, 50 * time.Millisecond
	// overloadWarmUp is not measured. It covers the first timeouts and their cleanup.
	overloadWarmUp = 2 * overloadTimeout
	// overloadPerSample is the measuring time per requested sample.
	overloadPerSample = 50 * time.Millisecond
	// fewClients and manyClients share the requests.
	fewClients, manyClients = 3, 50
	// semaphorePermits is the capacity of the semaphore that is compared with the mutex.
	semaphorePermits = 10
)

func overloadTime() time.Duration {
	return max(time.Duration(*samples)*overloadPerSample, overloadTimeout)
}

// measureOverload measures how much of its capacity a lock serves when more is requested.
func measureOverload(ctx context.Context, s *testbed) error {
	if _, err := s.measureCapacity(ctx, s.semaphore(), 2*semaphorePermits, semaphorePermits); err != nil {
		return fmt.Errorf("semaphore: %w", err)
	}
	if err := s.measureDemands(ctx, s.distLock("DistLock")); err != nil {
		return err
	}
	// The others have separate servers and need little CPU time. ZooKeeper's client has no timeouts.
	var others errgroup.Group
	for _, w := range append(s.startPeerServers(ctx, redisPeer), s.etcd()) {
		others.Go(func() error { return s.measureDemands(ctx, w) })
	}
	return others.Wait()
}

func (s *testbed) measureDemands(ctx context.Context, w implementation) error {
	capacity, err := s.measureCapacity(ctx, w, 2*fewClients, 1)
	if err != nil {
		return fmt.Errorf("%s: %w", w.label, err)
	}
	for _, clients := range []int{fewClients, manyClients} {
		for _, factor := range []int{2, 4, 10} {
			if err := s.measureExcess(ctx, w, excess{clients, factor, capacity, factor == 10}); err != nil {
				return fmt.Errorf("%s: %w", w.label, err)
			}
		}
	}
	return nil
}

// semaphore returns DistLock with semaphorePermits.
func (s *testbed) semaphore() implementation {
	plain := s.distLock(fmt.Sprint("DistLock, semaphore of ", semaphorePermits))
	return implementation{plain.label, func(ctx context.Context, namespace string) (locker, error) {
		patch := fmt.Appendf(nil, `{"spec": {"capacity": %d}}`, semaphorePermits)
		if err := s.Client().Patch(ctx, newLock(namespace, lockName), client.RawPatch(types.MergePatchType, patch)); err != nil {
			return nil, err
		}
		return plain.connect(ctx, namespace)
	}}
}

// measureCapacity returns the sections per second while each caller makes one request after another.
func (s *testbed) measureCapacity(ctx context.Context, w implementation, callers int, permits int32) (float64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	processes, err := s.connect(ctx, w, fewClients)
	if err != nil {
		return 0, err
	}
	if err := runOnce(ctx, processes); err != nil {
		return 0, err
	}
	from := time.Now().Add(time.Second)
	t := throughput{section: overloadWork, extraHolders: permits - 1, from: from, until: from.Add(overloadTime())}
	if err := t.run(ctx, slices.Repeat(processes, callers)[:callers]); err != nil {
		return 0, err
	}
	capacity := float64(t.sections) / overloadTime().Seconds()
	s.record(w.label, "Capacity, sections per second", capacity)
	return capacity, nil
}

// runOnce makes each process open its connections.
func runOnce(ctx context.Context, processes []locker) error {
	for _, l := range processes {
		if err := new(throughput).runSection(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// excess is a demand of factor times the capacity, in sections per second.
type excess struct {
	clients, factor int
	capacity        float64
	thenRecover     bool
}

func (s *testbed) measureExcess(ctx context.Context, w implementation, e excess) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	processes, err := s.connect(ctx, w, e.clients)
	if err != nil {
		return err
	}
	if err := runOnce(ctx, processes); err != nil {
		return err
	}
	from := time.Now().Add(overloadWarmUp)
	d := &demand{throughput: throughput{section: overloadWork, from: from, until: from.Add(overloadTime())}, processes: processes, abort: cancel}
	requesting, stop := context.WithCancel(ctx)
	d.request(requesting, float64(e.factor)*e.capacity, d.until)
	if e.thenRecover {
		d.request(requesting, e.capacity/2, d.until.Add(2*overloadTimeout+time.Second))
		d.calls.Wait()
		s.record(w.label, fmt.Sprintf("Recovery with %d clients, s", e.clients), time.Duration(d.lastFailure.Load()).Seconds())
	}
	stop()
	d.calls.Wait()
	served := float64(d.sections) / overloadTime().Seconds()
	s.record(w.label, fmt.Sprintf("Served at %dx with %d clients, %% of capacity", e.factor, e.clients), 100*served/e.capacity)
	return context.Cause(ctx)
}

// demand makes requests at a fixed rate, whatever becomes of the earlier ones.
type demand struct {
	throughput
	processes []locker
	abort     context.CancelCauseFunc
	calls     sync.WaitGroup
	// lastFailure is how long after the measured period the last request arrived that timed out, in nanoseconds.
	lastFailure atomic.Int64
}

// request starts perSecond requests in each second until the given time.
func (d *demand) request(ctx context.Context, perSecond float64, until time.Time) {
	interval := time.Duration(float64(time.Second) / perSecond)
	for i, at := 0, time.Now(); at.Before(until) && faults.Pause(ctx, time.Until(at)); i, at = i+1, at.Add(interval) {
		d.calls.Go(func() { d.call(ctx, d.processes[i%len(d.processes)]) })
	}
}

func (d *demand) call(ctx context.Context, l locker) {
	sinceEnd, gaveUp := time.Since(d.until), false
	err := d.runSection(ctx, func(ctx context.Context) (func(context.Context) error, error) {
		deadline := time.Now().Add(overloadTimeout)
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		release, err := l(ctx)
		gaveUp = err != nil && (ctx.Err() != nil || time.Until(deadline) <= 0)
		return release, err
	})
	switch {
	case gaveUp && sinceEnd > 0:
		d.lastFailure.Store(int64(sinceEnd))
	case err != nil && !gaveUp:
		d.abort(err)
	}
}
