package main

import (
	"context"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
)

// The phases in this file run two controller replicas, as an installation does.

const (
	// applicationTimeout is the timeout of each request.
	applicationTimeout = 10 * time.Second
	// applicationPerSample is the measuring time per requested sample.
	applicationPerSample = 100 * time.Millisecond
	// applicationWarmUp is the time for all clients to connect. Under overload, the first timeouts are not measured either.
	applicationWarmUp = 3 * time.Second
	// roomyPermits is the capacity of a semaphore that has permits to spare at 30 requests per second.
	roomyPermits = 50
	// longHolders is how many clients hold a permit throughout a measurement.
	longHolders = 3
	// writeSamples is the number of writes from which the time of one is determined.
	writeSamples = 50
)

// application is a kind of lock and of the work under it.
type application struct {
	spec               v1alpha1.DistLockSpec
	permits            int64
	minWork, extraWork time.Duration
}

var (
	mutexApplication     = application{permits: 1, minWork: 50 * time.Millisecond}
	keysApplication      = application{spec: v1alpha1.DistLockSpec{PerKey: true}}
	semaphoreApplication = application{
		spec: v1alpha1.DistLockSpec{Capacity: new(int32(roomyPermits))}, permits: roomyPermits,
		minWork: 200 * time.Millisecond, extraWork: 800 * time.Millisecond,
	}
)

// trial is one measurement of an application. Either callers or perSecond is set.
type trial struct {
	clients, longHolders int
	callers              int
	perSecond            float64
	warmUp               time.Duration // beyond applicationWarmUp
}

// runTrial measures an application on a new lock.
func (s *testbed) runTrial(ctx context.Context, a application, t trial) (load.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients, err := s.connectTo(ctx, a.spec, t.clients+t.longHolders)
	if err != nil {
		return load.Result{}, err
	}
	w := &load.Workload{
		Clients: clients[:t.clients], Lock: applicationLock, NewKeys: a.spec.PerKey, Permits: a.permits,
		MinWork: a.minWork, ExtraWork: a.extraWork, Timeout: applicationTimeout,
		WarmUp: applicationWarmUp + t.warmUp, Period: time.Duration(*samples) * applicationPerSample,
	}
	result := w.HoldDuring(ctx, clients[t.clients:], func() load.Result {
		if t.callers > 0 {
			return w.Loop(ctx, t.callers)
		}
		return w.Arrive(ctx, t.perSecond)
	})
	if result.Err != nil {
		progressf("%+v: %v", t, result.Err)
	}
	return result, ctx.Err()
}

// applicationLock is the lock that connectTo creates.
const applicationLock = "application"

// connectTo creates a lock in a new namespace. It returns clients for that namespace, which are closed when ctx ends.
func (s *testbed) connectTo(ctx context.Context, spec v1alpha1.DistLockSpec, n int) ([]*lock.Client, error) {
	namespace, err := s.newNamespace(ctx)
	if err != nil {
		return nil, err
	}
	l := newLock(namespace, applicationLock)
	l.Spec = spec
	if err := s.Client().Create(ctx, l); err != nil {
		return nil, err
	}
	clients := make([]*lock.Client, n)
	for i := range clients {
		if clients[i], err = s.newClient(ctx, namespace); err != nil {
			return nil, err
		}
	}
	return clients, nil
}

// prepareApplications starts the second replica, and returns the mean time of one write to a lock.
func (s *testbed) prepareApplications(ctx context.Context) (time.Duration, error) {
	if _, err := s.startReplica(ctx); err != nil {
		return 0, err
	}
	process, err := s.connect(ctx, s.distLock(""), 1)
	if err != nil {
		return 0, err
	}
	var total time.Duration
	for written := -2 * warmUp; written < writeSamples; written += 2 {
		if written%10 == 0 { // otherwise the client would leave its lulls within the measured time
			faults.Pause(ctx, protocol.MaxLull)
		}
		began := time.Now()
		if err := runOnce(ctx, process); err != nil {
			return 0, err
		}
		if written >= 0 {
			total += time.Since(began)
		}
	}
	write := total / writeSamples
	s.record("One write", "Mean, ms", ms(write))
	return write, nil
}

// measureMutex compares a mutex's throughput with the limit of one write between two sections.
func measureMutex(ctx context.Context, s *testbed) error {
	write, err := s.prepareApplications(ctx)
	if err != nil {
		return err
	}
	limit := 1 / (mutexApplication.minWork + write).Seconds()
	for _, callers := range []int{6, 30} {
		result, err := s.runTrial(ctx, mutexApplication, trial{clients: callers, callers: callers})
		if err != nil {
			return err
		}
		row := fmt.Sprintf("Mutex, %d callers", callers)
		s.record(row, "Sections per second", result.PerSecond)
		s.record(row, "% of 1 / (work + one write)", 100*result.PerSecond/limit)
	}
	return nil
}

// measureSemaphore measures a semaphore at fixed request rates.
func measureSemaphore(ctx context.Context, s *testbed) error {
	write, err := s.prepareApplications(ctx)
	if err != nil {
		return err
	}
	for _, t := range []trial{
		{perSecond: 15, clients: 10, longHolders: longHolders},
		{perSecond: 15, clients: 40, longHolders: longHolders},
		{perSecond: 30, clients: 10, longHolders: 10},
		{perSecond: 100, clients: 10, longHolders: longHolders},
	} {
		t.warmUp = applicationWarmUp // so that a holder that can't renew is lost before the end
		result, err := s.runTrial(ctx, semaphoreApplication, t)
		if err != nil {
			return err
		}
		row := fmt.Sprintf("Semaphore, %.0f requests/s, %d clients, %d long holders", t.perSecond, t.clients, t.longHolders)
		s.record(row, "Served, %", result.ServedPercent())
		s.record(row, "Median wait, ms", ms(result.MedianWait()))
		s.record(row, "Median wait, writes", float64(result.MedianWait())/float64(write))
		s.record(row, "Holders lost", float64(result.Lost))
	}
	return nil
}

func measureSemaphoreOverload(ctx context.Context, s *testbed) error {
	return s.measureBeyondCapacity(ctx, "Semaphore", semaphoreApplication, trial{callers: roomyPermits + v1alpha1.MaxQueue, longHolders: longHolders})
}

func measureNewKeys(ctx context.Context, s *testbed) error {
	return s.measureBeyondCapacity(ctx, "New keys", keysApplication, trial{callers: 12})
}

// measureBeyondCapacity measures the capacity with looping callers, and then how much of it is served at higher rates.
func (s *testbed) measureBeyondCapacity(ctx context.Context, label string, a application, looping trial) error {
	if _, err := s.prepareApplications(ctx); err != nil {
		return err
	}
	looping.clients = fewClients
	capacity, err := s.runTrial(ctx, a, looping)
	if err != nil {
		return err
	}
	if capacity.PerSecond == 0 {
		return errBlocked
	}
	s.record(label, "Capacity, sections per second", capacity.PerSecond)
	for _, clients := range []int{fewClients, 30} {
		for _, factor := range []float64{2, 4} {
			t := trial{clients: clients, longHolders: looping.longHolders, perSecond: factor * capacity.PerSecond, warmUp: applicationTimeout}
			result, err := s.runTrial(ctx, a, t)
			if err != nil {
				return err
			}
			row := fmt.Sprintf("%s at %.0fx, %d clients", label, factor, clients)
			s.record(row, "Served, % of capacity", 100*result.PerSecond/capacity.PerSecond)
			s.record(row, "Holders lost", float64(result.Lost))
		}
	}
	return nil
}
