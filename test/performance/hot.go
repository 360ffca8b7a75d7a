package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// One lock is contended by hotProcesses processes, with hotGoroutines goroutines each.
	hotProcesses, hotGoroutines = 10, 50
	// hotWork is the duration of each section.
	hotWork = time.Millisecond
	// localTurns is the time slice of lock.LocalTurns.
	localTurns = 100 * time.Millisecond
	// hotPerSample is the measuring time per requested sample. A measurement lasts at least as long as its warm-up.
	hotPerSample = 50 * time.Millisecond
	// hotWarmUp is the time for all goroutines to connect and join the queue.
	hotWarmUp = 3 * time.Second
)

// measureHot measures the throughput and the longest wait of each kind of lock that isn't a polled Lease.
func measureHot(ctx context.Context, s *testbed) error {
	batched := s.distLock(fmt.Sprintf("DistLock, batched by LocalTurns(%s)", localTurns), lock.LocalTurns(localTurns))
	for _, w := range append(s.queueingLocks(ctx), batched) {
		if err := s.measureThroughput(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
	}
	return nil
}

func (s *testbed) measureThroughput(ctx context.Context, w implementation) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	processes, err := s.connect(ctx, w, hotProcesses)
	if err != nil {
		return err
	}
	during := max(time.Duration(*samples)*hotPerSample, hotWarmUp)
	from := time.Now().Add(hotWarmUp)
	t := throughput{section: hotWork, from: from, until: from.Add(during)}
	if err := t.run(ctx, slices.Repeat(processes, hotGoroutines)); err != nil {
		return err
	}
	s.record(w.label, "Sections per second", float64(t.sections)/during.Seconds())
	s.record(w.label, "Longest wait, s", t.longest.Seconds())
	return nil
}

// throughput counts the grants and waits of contending goroutines.
type throughput struct {
	section       time.Duration
	from, until   time.Time // the measured period
	extraHolders  int32     // the permits of a semaphore, minus one
	activeHolders atomic.Int32

	mu       sync.Mutex
	sections int
	longest  time.Duration // wait
}

var (
	errMeasurementOver = errors.New("the time is up")
	errBlocked         = errors.New("the lock was never acquired, so there is no rate to report")
	errOverlap         = errors.New("two goroutines held the lock at the same time")
)

// run has one goroutine for each locker acquire the lock in a loop.
func (t *throughput) run(ctx context.Context, all []locker) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer time.AfterFunc(time.Until(t.until), func() { cancel(errMeasurementOver) }).Stop()
	var group sync.WaitGroup
	for _, l := range all {
		group.Go(func() {
			for ctx.Err() == nil {
				if err := t.runSection(ctx, l); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	if why := context.Cause(ctx); !errors.Is(why, errMeasurementOver) {
		return why
	}
	if t.sections == 0 {
		return errBlocked
	}
	return nil
}

// runSection acquires the lock once. A wait that is cut short by the end of the measurement also counts.
func (t *throughput) runSection(ctx context.Context, l locker) error {
	began := time.Now()
	release, err := l(ctx)
	t.count(began, err == nil && ctx.Err() == nil)
	if err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	if t.activeHolders.Add(1) > 1+t.extraHolders {
		return errOverlap
	}
	if t.section > 0 {
		faults.Pause(ctx, t.section)
	}
	t.activeHolders.Add(-1)
	return release(context.WithoutCancel(ctx))
}

// count records a wait and the critical section after it.
func (t *throughput) count(began time.Time, section bool) {
	now := time.Now()
	if now.After(t.until) { // canceling a request is not part of its wait
		now = t.until
		section = false
	}
	if now.Before(t.from) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.longest = max(t.longest, now.Sub(began))
	if section {
		t.sections++
	}
}
