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
	// waitingForTurn is how many wait while one holds the lock.
	waitingForTurn = 10
	// holdFor is how long each hold lasts. The floor is measured in the middle of it.
	holdFor = 50 * time.Millisecond
)

// turn is one process that takes turns with others, in one of several ways.
type turn interface {
	acquire(ctx context.Context) error
	release(ctx context.Context) error
	// stop ends the process, when it doesn't hold the lock.
	stop(ctx context.Context) error
}

// lockTurn takes turns with package lock.
type lockTurn struct {
	locker
	hold releaser
}

func newLockTurn(config *rest.Config, namespace string, options ...lock.Option) (*lockTurn, error) {
	l, err := newLocker(config, namespace, options...)
	return &lockTurn{locker: l}, err
}

func (t *lockTurn) beside() turn { return &lockTurn{locker: t.locker} }

func (t *lockTurn) acquire(ctx context.Context) (err error) {
	t.hold, err = t.lock(ctx, lockName)
	return err
}

func (t *lockTurn) release(ctx context.Context) error { return t.hold.Release(ctx) }

func (t *lockTurn) stop(ctx context.Context) error { return t.close(ctx) }

// turns has what is measured of processes that take turns.
type turns struct {
	floor *leaseFloor
	n     int // samples wanted

	mu        sync.Mutex
	releasing time.Time     // when the last holder began to release; zero: nobody has held yet
	taken     chan struct{} // closed when the next one holds the lock
	handovers int
	samples   []time.Duration
	releases  []time.Duration // the duration of each release call
}

var errAllTaken = errors.New("all turns were taken")

// play lets processes take turns until there are n samples. A sample
// is the time from the start of a release until the next holder runs.
func (ts *turns) play(ctx context.Context, all []turn) error {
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
	if why := context.Cause(playing); !errors.Is(why, errAllTaken) {
		return why
	}
	return nil
}

// take takes one turn of one process. It relies on the lock to be alone.
func (ts *turns) take(ctx context.Context, t turn) error {
	if err := t.acquire(ctx); err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	over := ts.running(time.Now())
	if !over {
		pause(ctx, holdFor/2)
		began := time.Now()
		if err := ts.floor.sample(ctx); err != nil {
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
		return errAllTaken
	}
	ts.mu.Lock()
	ts.releases = append(ts.releases, time.Since(began))
	ts.mu.Unlock()
	select { // the process doesn't ask again before another one has had its turn; if all look only now and then, it would always win
	case <-taken:
	case <-ctx.Done():
	}
	return nil
}

// running notes that a process has got its turn. It reports whether this is the last one.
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
		ts.floor.samples = nil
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
