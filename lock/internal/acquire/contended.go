package acquire

import (
	"context"
	"errors"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/lock/internal/retry"
)

const (
	// maxContentionAge is how long an observation of a contended lock can replace a read.
	maxContentionAge = 100 * time.Millisecond
	// refillTimeout is how long a request waits for a refill. It covers a follower replica's delay.
	refillTimeout = 500 * time.Millisecond
)

// awaitRefill yields to the controller if the lock is free only because its stored queue has run
// empty. A client that acquired it in a loop would overtake the remaining waiters, and make every
// refill conflict (rule: order). During a controller outage, only the first request is delayed.
func (s *single) awaitRefill(ctx context.Context) {
	lock := s.view.Recent(maxContentionAge)
	if lock == nil || lock.Status.Waiting == 0 || len(lock.Status.Holders)+len(lock.Status.Queue) > 0 || s.request.options.NoWait || s.view.Unattended.Load() {
		return
	}
	timeout := refillTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for delay := refillTimeout / 32; s.view.Latest() == lock; delay *= 2 {
		began := s.now()
		retry.Sleep(ctx, delay)
		if ctx.Err() != nil {
			s.view.Unattended.Store(true)
			return
		}
		_, _ = s.view.Read(ctx, began) // the attempt that follows reports errors
	}
}

// followsLocalWaiter reports whether the request can join the queue without reading the lock: the
// client has just seen it held, and already has a waiter that is served first (rule: order).
func (s *single) followsLocalWaiter(ctx context.Context) bool {
	r, lock := s.request, s.view.Recent(maxContentionAge)
	if lock == nil || r.options.NoWait || r.options.Once != "" || !r.backend.Watches.HasWaiter(lock) {
		return false
	}
	if d := s.decide(lock); d.next != nil || !errors.Is(s.report(ctx, lock, d.denied), lockerr.ErrHeld) {
		return false
	}
	s.seen = lock
	return true
}
