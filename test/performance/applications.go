package main

import (
	"cmp"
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
	options            []lock.Option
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
	giveUp               load.GiveUp
	timeout              time.Duration // zero means applicationTimeout
	throughAgents        bool          // each client is an agent, except for the long holders
	longLease            time.Duration // of the long holders, or zero for the default
}

// runTrial measures an application on a new lock.
func (s *testbed) runTrial(ctx context.Context, a application, t trial) (load.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	namespace, err := s.createApplicationLock(ctx, a.spec)
	if err != nil {
		return load.Result{}, err
	}
	w := &load.Workload{
		Lock: applicationLock, NewKeys: a.spec.PerKey, Permits: a.permits, Options: a.options,
		MinWork: a.minWork, ExtraWork: a.extraWork, Timeout: cmp.Or(t.timeout, applicationTimeout), GiveUp: t.giveUp, LongLease: t.longLease,
		WarmUp: applicationWarmUp + t.warmUp, Period: time.Duration(*samples) * applicationPerSample,
	}
	if t.throughAgents {
		w.Agents, err = s.startAgents(ctx, namespace, t.clients)
	} else {
		w.Clients, err = s.newClients(ctx, namespace, t.clients)
	}
	if err != nil {
		return load.Result{}, err
	}
	holders, err := s.newClients(ctx, namespace, t.longHolders)
	if err != nil {
		return load.Result{}, err
	}
	result := w.HoldDuring(ctx, holders, func() load.Result {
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

// applicationLock is the lock that createApplicationLock creates.
const applicationLock = "application"

// createApplicationLock creates a lock in a new namespace.
func (s *testbed) createApplicationLock(ctx context.Context, spec v1alpha1.DistLockSpec) (namespace string, err error) {
	namespace, err = s.newNamespace(ctx)
	if err != nil {
		return "", err
	}
	l := newLock(namespace, applicationLock)
	l.Spec = spec
	return namespace, s.Client().Create(ctx, l)
}

// newClients returns clients that are closed when ctx ends.
func (s *testbed) newClients(ctx context.Context, namespace string, n int) (_ []*lock.Client, err error) {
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

// measureSemaphore measures a semaphore at fixed request rates below its capacity. Above it, the served share would be
// too high, because it includes the calls that are served after the requests have stopped.
func measureSemaphore(ctx context.Context, s *testbed) error {
	write, err := s.prepareApplications(ctx)
	if err != nil {
		return err
	}
	for _, t := range []trial{
		{perSecond: 15, clients: 10, longHolders: longHolders},
		{perSecond: 15, clients: 40, longHolders: longHolders},
		{perSecond: 30, clients: 10, longHolders: 10},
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

// measureLongHolders compares the default lease with one of a minute, for holders whose renewals compete with many
// requests. The longer lease is renewed every 20 seconds, so a measurement should last a minute.
func measureLongHolders(ctx context.Context, s *testbed) error {
	if _, err := s.prepareApplications(ctx); err != nil {
		return err
	}
	for _, t := range []trial{
		{perSecond: 15, clients: 10, longHolders: 30},
		{perSecond: 100, clients: 30, longHolders: 10},
	} {
		for _, lease := range []time.Duration{v1alpha1.DefaultLeaseSeconds * time.Second, time.Minute} {
			t.longLease = lease
			t.warmUp = applicationWarmUp
			result, err := s.runTrial(ctx, semaphoreApplication, t)
			if err != nil {
				return err
			}
			row := fmt.Sprintf("Semaphore, %.0f requests/s, %d long holders with a lease of %s", t.perSecond, t.longHolders, lease)
			s.record(row, "Sections per second", result.PerSecond)
			s.record(row, "Served, %", result.ServedPercent())
			s.record(row, "Median wait, ms", ms(result.MedianWait()))
			s.record(row, "Holders lost", float64(result.Lost))
		}
	}
	return nil
}

// fullSemaphore has enough looping callers to measure the semaphore's capacity.
var fullSemaphore = trial{callers: roomyPermits + v1alpha1.MaxQueue, longHolders: longHolders}

func measureSemaphoreOverload(ctx context.Context, s *testbed) error {
	return s.measureBeyondCapacity(ctx, "Semaphore", semaphoreApplication, fullSemaphore, fewClients, 30)
}

func measureReadLock(ctx context.Context, s *testbed) error {
	a := semaphoreApplication
	a.spec.Capacity = nil
	a.permits = 0
	a.options = []lock.Option{lock.Shared()}
	return s.measureBeyondCapacity(ctx, "Read lock", a, fullSemaphore, 10)
}

func measureLargeSemaphore(ctx context.Context, s *testbed) error {
	return s.measureBeyondCapacity(ctx, "100 permits", semaphoreApplication.withPermits(100), fullSemaphore, 10)
}

func (a application) withPermits(n int32) application {
	a.spec.Capacity = &n
	a.permits = int64(n)
	return a
}

// At twice the capacity, the wait needs two timeouts to reach the timeout. The warm-up covers that.
var (
	cancelingCallers = trial{clients: 10, longHolders: longHolders, giveUp: load.CancelWait, warmUp: 2 * applicationTimeout}
	hangingUpCallers = trial{clients: 10, giveUp: load.HangUp, timeout: 2 * time.Second, warmUp: 4 * time.Second}
)

func measureCancellation(ctx context.Context, s *testbed) error {
	return s.compareCancellation(ctx, "Go callers", semaphoreApplication, fullSemaphore, cancelingCallers)
}

func measureAgentCancellation(ctx context.Context, s *testbed) error {
	t := cancelingCallers
	t.throughAgents = true
	return s.compareCancellation(ctx, "Agent callers", semaphoreApplication, fullSemaphore, t)
}

func measureMutexHangUps(ctx context.Context, s *testbed) error {
	return s.compareCancellation(ctx, "Hang-ups on a mutex", mutexApplication, trial{callers: 6}, hangingUpCallers)
}

func measureSemaphoreHangUps(ctx context.Context, s *testbed) error {
	return s.compareCancellation(ctx, "Hang-ups on 3 permits", mutexApplication.withPermits(3), trial{callers: 12}, hangingUpCallers)
}

// compareCancellation overloads a lock with callers that time out, and then with those of t, which cancel.
func (s *testbed) compareCancellation(ctx context.Context, label string, a application, looping, t trial) error {
	capacity, err := s.measureMaximum(ctx, label, a, looping)
	if err != nil {
		return err
	}
	for _, factor := range []float64{2, 4} {
		t.perSecond = factor * capacity
		withTimeouts := t
		withTimeouts.giveUp = load.TimeOut
		timingOut, err := s.runTrial(ctx, a, withTimeouts)
		if err != nil {
			return err
		}
		canceling, err := s.runTrial(ctx, a, t)
		if err != nil {
			return err
		}
		row := fmt.Sprintf("%s at %.0fx", label, factor)
		s.record(row, "With timeouts, sections per second", timingOut.PerSecond)
		s.record(row, "With timeouts, holders lost", float64(timingOut.Lost))
		s.record(row, "Canceling, sections per second", canceling.PerSecond)
		s.record(row, "Canceling, holders lost", float64(canceling.Lost))
		if timingOut.PerSecond > 0 {
			s.record(row, "Canceling, % of timeouts", 100*canceling.PerSecond/timingOut.PerSecond)
		}
	}
	return nil
}

func measureNewKeys(ctx context.Context, s *testbed) error {
	return s.measureBeyondCapacity(ctx, "New keys", keysApplication, trial{callers: 12}, fewClients, 30)
}

// measureMaximum prepares the testbed, and returns the sections per second of looping callers.
func (s *testbed) measureMaximum(ctx context.Context, label string, a application, looping trial) (float64, error) {
	if _, err := s.prepareApplications(ctx); err != nil {
		return 0, err
	}
	looping.clients = fewClients
	result, err := s.runTrial(ctx, a, looping)
	if err != nil {
		return 0, err
	}
	if result.PerSecond == 0 {
		return 0, errBlocked
	}
	s.record(label, "Capacity, sections per second", result.PerSecond)
	return result.PerSecond, nil
}

// measureBeyondCapacity measures the capacity, and then the throughput at higher request rates.
func (s *testbed) measureBeyondCapacity(ctx context.Context, label string, a application, looping trial, clientCounts ...int) error {
	capacity, err := s.measureMaximum(ctx, label, a, looping)
	if err != nil {
		return err
	}
	for _, clients := range clientCounts {
		for _, factor := range []float64{2, 4} {
			t := trial{clients: clients, longHolders: looping.longHolders, perSecond: factor * capacity, warmUp: applicationTimeout}
			result, err := s.runTrial(ctx, a, t)
			if err != nil {
				return err
			}
			row := fmt.Sprintf("%s at %.0fx, %d clients", label, factor, clients)
			s.record(row, "Sections per second", result.PerSecond)
			s.record(row, "Holders lost", float64(result.Lost))
		}
	}
	return nil
}
