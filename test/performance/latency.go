package main

import (
	"context"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const (
	// warmUp is the number of discarded samples, which cover startup, connection setup and CEL compilation.
	warmUp = 10
	// samplesPerBlock is the number of consecutive samples of one lock. Grouping them keeps a write's aftereffects, such
	// as watch events, from skewing other locks.
	samplesPerBlock = 10
	// handoverWaiters is the number of waiting processes.
	handoverWaiters = 10
	// holdFor is the duration of each hold between handovers.
	holdFor = 50 * time.Millisecond
)

// measureUncontended acquires and releases each kind of lock without contention, in rotation.
func measureUncontended(ctx context.Context, s *testbed) error {
	all := s.allLocks(ctx)
	var processes []locker
	for _, w := range all {
		one, err := s.connect(ctx, w, 1)
		if err != nil {
			return err
		}
		processes = append(processes, one...)
	}
	for taken := -warmUp; taken < *samples; taken += samplesPerBlock {
		for i, w := range all {
			for range samplesPerBlock {
				began := time.Now()
				release, err := processes[i](ctx)
				acquired := time.Now()
				if err == nil {
					err = release(ctx)
				}
				released := time.Now()
				if err != nil {
					return fmt.Errorf("%s: %w", w.label, err)
				}
				if taken >= 0 {
					s.record(w.label, "Acquire a free lock, ms", ms(acquired.Sub(began)))
					s.record(w.label, "Release without waiters, ms", ms(released.Sub(acquired)))
					s.record(w.label, "Uncontended, ms", ms(released.Sub(began)))
				}
			}
		}
	}
	return nil
}

// measureHandover measures the time from the start of a release until the next holder runs, for each kind of lock.
func measureHandover(ctx context.Context, s *testbed) error {
	for _, w := range s.allLocks(ctx) {
		if err := s.relay(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
	}
	return nil
}

// grant is the result of a process's request, and the time when the process got it.
type grant struct {
	process locker
	release func(context.Context) error
	err     error
	at      time.Time
}

// relay passes a lock from one waiter to the next. The former holder queues again only after the next grant, because
// with a polling lock it would always win.
func (s *testbed) relay(ctx context.Context, w implementation) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	processes, err := s.connect(ctx, w, 1+handoverWaiters)
	if err != nil {
		return err
	}
	grants := make(chan grant, len(processes))
	request := func(process locker) {
		release, err := process(ctx)
		grants <- grant{process, release, err, time.Now()}
	}
	for _, p := range processes {
		go request(p)
	}
	holder := <-grants
	for taken := -warmUp; taken < *samples && holder.err == nil; taken++ {
		faults.Pause(ctx, holdFor)
		began := time.Now()
		if err := holder.release(ctx); err != nil {
			return err
		}
		former := holder.process
		holder = <-grants
		go request(former)
		if taken >= 0 && holder.err == nil {
			s.record(w.label, "Handover, ms", ms(holder.at.Sub(began)))
		}
	}
	return holder.err
}
