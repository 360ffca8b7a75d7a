package acquire

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/overload"
)

// This file has the wait "outside" the queue: in the client, without a claim. A request comes here before it creates its
// claim, and usually passes at once. Only a try-lock and Requeue skip this step. Under overload, overload.Line holds it back,
// because claims that time out in the queue cost writes that delay the handovers. The request polls meanwhile, which gives
// the Line new observations, and lets a single-lock request acquire a lock that has become free.

// maxOutsideInterval bounds the time between the polls of a request outside the queue.
const maxOutsideInterval = time.Second

// waitOutside waits outside the queue while the request would time out in it, or the client has enough claims for a
// busy lock. Its outcome is pending once the request may queue, and otherwise final. poll tries the request with reads
// that were sent after the given instant, so that all requests of the client share them.
func (r *request) waitOutside(ctx context.Context, poll func(context.Context, clock.Instant) outcome) outcome {
	deadline := r.deadline(ctx)
	line := r.backend.Line(r.name)
	r.ticket = line.Join(deadline, ptr.Deref(r.options.Ahead, 0), r.isShared())
	interval := overload.SlowPace
	if !deadline.IsZero() {
		interval = min(interval, max(time.Until(deadline)/4, maxContentionAge/4))
	}
	margin := interval // one poll comes this long before the deadline, in case the lock has become free
	for loop := retry.NewLoop(); ; interval = min(2*interval, maxOutsideInterval) {
		after, before := r.backend.Now(), r.targets[0].view.Version()
		asleep := after
		select {
		case <-r.ticket.MayQueue():
			return outcome{state: pending}
		case <-ctx.Done():
			return outcomeOf(ctx.Err())
		case <-time.After(protocol.Soonest(wait.Jitter(interval, 0.3), time.Until(deadline.Add(-margin)))):
		}
		if len(r.targets) > 1 || r.targets[0].view.Pace() > 0 { // otherwise the estimate needs this read
			after.Mono = min(after.Mono, r.backend.Now().Mono-line.ReadInterval())
		}
		if v := r.targets[0].view; v.PrefersClaims() { // a lock with many holders is expensive to read
			after.Mono = min(after.Mono, r.backend.Now().Mono-v.MinPollInterval())
		}
		o := poll(ctx, after)
		mayRecover := !loop.Permanent(o.err, r.backend.Now().Mono) && errors.Is(o.err, lockerr.ErrUnavailable)
		if mayRecover && !r.failsInOutage() { // like a queued request, it waits through an outage
			continue
		}
		if r.isFinal(o) {
			return o
		}
		r.reportIfQueued(o)
		if now := r.deadline(ctx); !now.Equal(deadline) {
			deadline = now
			r.ticket.Leave()
			r.ticket = line.Join(deadline, ptr.Deref(r.options.Ahead, 0), r.isShared())
		}
		read := r.targets[0].view.LastRead()
		unchanged := read != nil && read.Sent.Mono > asleep.Mono && r.targets[0].view.Version() == before
		line.Review(unchanged && o.state == pending)
	}
}

// deadline returns when the request times out, or the zero time.
func (r *request) deadline(ctx context.Context) time.Time {
	if r.options.Deadline != nil {
		return (*r.options.Deadline)()
	}
	deadline, _ := ctx.Deadline()
	return deadline
}
