package acquire

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file saves a request its claim while the lock is passing quickly between the client's own callers. Instead of queuing,
// the request "stands by": it leaves its grant with View.Commit for at most maxStandby, and the client's next release stores
// that grant in the same write if there is room. A claim would cost a creation, a write by the controller and a deletion for
// each short hold. If no release makes room in time, the request queues as usual.

// maxStandby is how long a request delays its claim. That is within the resolution of the order.
const maxStandby = 500 * time.Millisecond

// mayStandBy reports whether one of the client's own releases will probably make room for the request soon.
func (s *single) mayStandBy(lock *v1alpha1.DistLock) bool {
	_, waiting := protocol.PositionIn(lock.Status, "")
	pace := s.view.Pace()
	return !s.prefersClaim(lock) && pace > 0 && time.Duration(waiting+1)*pace < maxStandby && s.request.options.Ahead == nil && s.view.ExpectsRelease(maxStandby)
}

// standBy lets a release of this client grant the request in the same write, which needs no claim. Like
// any direct request, it goes after the stored queue.
func (s *single) standBy(ctx context.Context) outcome {
	lock := s.view.Latest()
	if lock == nil || s.creation != nil || s.prefersClaim(lock) {
		return outcome{state: pending}
	}
	if s.decide(lock).denied == nil && lock.Status.Waiting == 0 { // it has become free
		return s.trackCreation(ctx, s.try(ctx))
	}
	if !s.mayStandBy(lock) {
		return outcome{state: pending}
	}
	s.leaseStart = s.now()
	switch result, _ := s.write(ctx, view.Standby, decision{}); {
	case result == stored:
		return outcome{state: granted}
	case s.outcomeUnknown:
		return s.trackCreation(ctx, s.tryLive(ctx, s.now()))
	case ctx.Err() != nil:
		return outcomeOf(ctx.Err())
	}
	return outcome{state: pending}
}

// standbyTime returns how long a request may stand by, which leaves it time for the queue.
func standbyTime(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxStandby, time.Until(deadline)/4)
	}
	return maxStandby
}
