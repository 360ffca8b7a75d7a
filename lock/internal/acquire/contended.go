package acquire

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
)

// This file has the first attempt of a single-lock request, with two precautions for a lock that many callers want. A request
// skips its first read if the client has just seen that it would have to wait, because a burst of callers would otherwise
// keep the API server busy with reads. A cached version that replaces the read only makes a request wait, and never fails it.
//
// A request also waits briefly for a "refill". The lock's status lists only the first waiters, which are the "stored queue".
// Fast handovers can empty that list, so that the lock looks free until the controller has refilled it with the next waiters.

const (
	// maxContentionAge is how long an observation of a contended lock can replace a read.
	maxContentionAge = 100 * time.Millisecond
	// refillTimeout is how long a request waits for a refill. It covers a follower replica's delay.
	refillTimeout = 500 * time.Millisecond
)

// awaitRefill waits for the controller if the lock is free only because its stored queue has run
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

// followsLocalWaiter reports whether the client has just seen the lock held, and already has a waiter that is served
// first (rule: order).
func (s *single) followsLocalWaiter() bool {
	lock := s.view.Recent(maxContentionAge)
	return lock != nil && s.request.backend.Watches.HasWaiter(lock)
}

// recentVersion returns a cached version on which the request can wait without reading the lock, or nil.
func (s *single) recentVersion() *v1alpha1.DistLock {
	lock := s.view.Latest()
	switch o := s.request.options; {
	case lock == nil, o.NoWait, o.Once != "":
		return nil
	case s.prefersClaim(lock): // the version is a few seconds old at most, and the watch will deliver the current one
		return lock
	case s.followsLocalWaiter(), s.mayStandBy(lock):
		if recent := s.view.Recent(maxContentionAge); recent != nil {
			return recent
		}
	}
	interval := s.request.backend.Line(lock.Name).ReadInterval()
	if interval == 0 || len(lock.Status.Holders) == 0 {
		return nil
	}
	return s.view.Confirmed(interval)
}

// tryOnce is the request's first attempt. It sends no request if a recent version shows that it must wait.
func (s *single) tryOnce(ctx context.Context) outcome {
	if s.followsRequestForNewKey() {
		return s.trackCreation(ctx, outcomeOf(lockerr.NoLock(s.request.backend.Namespace, s.view.Name)))
	}
	if o, waits := s.waitOn(ctx, s.recentVersion()); waits {
		s.request.skippedRead = time.Now()
		s.skipResync = s.followsLocalWaiter()
		return o
	}
	return s.trackCreation(ctx, s.try(ctx))
}

// waitOn reports whether a cached version, which may be nil, shows that the request must wait. It sends no request.
func (s *single) waitOn(ctx context.Context, lock *v1alpha1.DistLock) (_ outcome, waits bool) {
	if lock == nil {
		return outcome{}, false
	}
	d := s.decide(lock)
	if s.mustWrite(ctx, lock, d) {
		return outcome{}, false
	}
	o := s.report(ctx, lock, d.denied)
	if o.canWait() {
		s.seen = lock
	}
	return o, o.canWait()
}
