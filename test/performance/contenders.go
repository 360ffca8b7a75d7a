package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/lock"
)

const (
	// handoverWaiters is the number of waiters during a handover.
	handoverWaiters = 10
	// holdFor is the duration of each hold. A reference Lease update is measured halfway through it.
	holdFor = 50 * time.Millisecond
)

// contender is one process's client of a contended lock.
type contender interface {
	acquire(ctx context.Context) error
	release(ctx context.Context) error
	// stop ends the process. It must not hold the lock.
	stop(ctx context.Context) error
}

// lockContender implements the client with package lock.
type lockContender struct {
	locker
	hold releaser
}

func newLockContender(config *rest.Config, namespace string, options ...lock.Option) (*lockContender, error) {
	l, err := newLocker(config, namespace, options...)
	return &lockContender{locker: l}, err
}

func (t *lockContender) newSibling() contender { return &lockContender{locker: t.locker} }

func (t *lockContender) acquire(ctx context.Context) (err error) {
	t.hold, err = t.lock(ctx, lockName)
	return err
}

func (t *lockContender) release(ctx context.Context) error { return t.hold.Release(ctx) }

func (t *lockContender) stop(ctx context.Context) error { return t.close(ctx) }

// turns collects the handover samples of contending processes.
type turns struct {
	leaseUpdate *referenceLease
	n           int // the number of samples to take

	mu        sync.Mutex
	releasing time.Time     // when the last release started; zero before the first
	taken     chan struct{} // closed when the next one holds the lock
	handovers int
	samples   []time.Duration
	releases  []time.Duration // the duration of each release call
}

var errEnoughSamples = errors.New("all turns were taken")

// scenario runs the processes until there are n samples. A sample is the time from the start of a release until the next
// holder runs.
func (ts *turns) scenario(ctx context.Context, all []contender) error {
	playing, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for _, t := range all {
		group.Go(func() {
			for playing.Err() == nil {
				if err := ts.take(playing, t); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	if why := context.Cause(playing); !errors.Is(why, errEnoughSamples) {
		return why
	}
	return nil
}

// take runs one turn of one process. The lock itself protects the shared state.
func (ts *turns) take(ctx context.Context, t contender) error {
	if err := t.acquire(ctx); err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	over := ts.running(time.Now())
	if !over {
		pause(ctx, holdFor/2)
		began := time.Now()
		if err := ts.leaseUpdate.sample(ctx); err != nil {
			return err
		}
		pause(ctx, holdFor/2-time.Since(began))
	}
	ts.mu.Lock()
	ts.releasing, ts.taken = time.Now(), make(chan struct{})
	began, taken := ts.releasing, ts.taken
	ts.mu.Unlock()
	if err := t.release(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("releasing: %w", err)
	}
	if over {
		return errEnoughSamples
	}
	ts.mu.Lock()
	ts.releases = append(ts.releases, time.Since(began))
	ts.mu.Unlock()
	select { // wait for another process's turn, because with polling locks the last holder would always win
	case <-taken:
	case <-ctx.Done():
	}
	return nil
}

// running records a grant, and reports whether it is the last one.
func (ts *turns) running(now time.Time) (over bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.taken != nil {
		close(ts.taken)
	}
	switch {
	case ts.releasing.IsZero():
	case ts.handovers < warmUp:
		ts.handovers++
		ts.leaseUpdate.samples = nil
		ts.releases = nil
	case len(ts.samples) < ts.n:
		ts.samples = append(ts.samples, now.Sub(ts.releasing))
	}
	return len(ts.samples) >= ts.n
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
