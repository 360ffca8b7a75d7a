package acquire

import (
	"cmp"
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

const (
	// maxContentionAge is how long an observation of a contended lock can replace a read.
	maxContentionAge = 100 * time.Millisecond
	// refillTimeout is how long a request waits for a refill. It covers a follower replica's delay.
	refillTimeout = 500 * time.Millisecond
	// maxStandby is how long a request delays its claim. That is within the resolution of the order.
	maxStandby = 500 * time.Millisecond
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
	lock := s.view.Recent(maxContentionAge)
	return lock != nil && s.request.backend.Watches.HasWaiter(lock) && s.mustWaitFor(ctx, lock)
}

// isKnownBusy reports whether the request can wait in the client without reading the lock.
func (s *single) isKnownBusy(ctx context.Context) bool {
	lock := s.view.Recent(maxContentionAge)
	if lock != nil && s.mayStandBy(lock) {
		return s.mustWaitFor(ctx, lock)
	}
	lock = s.view.Latest()
	if lock == nil || len(lock.Status.Holders) == 0 {
		return false
	}
	interval := s.request.backend.Line(lock.Name).ReadInterval()
	return interval > 0 && s.view.Confirmed(interval) != nil && s.mustWaitFor(ctx, lock)
}

// mayStandBy reports whether one of the client's own releases will probably make room for the request soon.
func (s *single) mayStandBy(lock *v1alpha1.DistLock) bool {
	_, waiting := protocol.PositionIn(lock.Status, "")
	pace := s.view.Pace()
	return pace > 0 && time.Duration(waiting+1)*pace < maxStandby && s.request.options.Ahead == nil && s.view.ExpectsRelease(maxStandby)
}

// standBy lets a release of this client grant the request in the same write, which needs no claim. Like
// any direct request, it goes after the stored queue.
func (s *single) standBy(ctx context.Context) error {
	lock := s.view.Latest()
	if lock == nil || s.creation != nil {
		return errPending
	}
	if s.decide(lock).denied == nil && lock.Status.Waiting == 0 { // it has become free
		return s.trackCreation(ctx, s.try(ctx))
	}
	if !s.mayStandBy(lock) {
		return errPending
	}
	s.leaseStart = s.now()
	switch done, err := s.write(ctx, view.Standby, decision{}); {
	case done:
		return err
	case s.outcomeUnknown:
		return s.trackCreation(ctx, s.tryLive(ctx, s.now()))
	}
	return cmp.Or(ctx.Err(), errPending)
}

// standbyTime returns how long a request may stand by, which leaves it time for the queue.
func standbyTime(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxStandby, time.Until(deadline)/4)
	}
	return maxStandby
}

// mustWaitFor reports whether a cached version is enough to make the request wait, and records that.
func (s *single) mustWaitFor(ctx context.Context, lock *v1alpha1.DistLock) bool {
	if o := s.request.options; o.NoWait || o.Once != "" {
		return false
	}
	if d := s.decide(lock); d.next != nil || !mustWait(s.report(ctx, lock, d.denied)) {
		return false
	}
	s.seen = lock
	return true
}
