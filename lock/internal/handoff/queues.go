// Package handoff passes one stored hold between a client's goroutines without API requests.
package handoff

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/hold"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// This file is the entry point for the option LocalTurns. A short hold costs far more in API writes than in work, so callers
// that want the same lock with the same time slice, lease and priority wait in a local queue, and share one stored hold. A
// "turn" is one caller's use of that hold. All turns under it have the same token, and the API server sees only one holder,
// so it is this package that keeps two of them from overlapping (rule: exclusion).

// Queues has a client's local queues. It is safe for concurrent use.
type Queues struct {
	backend *backend.Backend

	mu     sync.Mutex
	queues map[key]*queue
}

// key is what requests must have in common to share a hold.
type key struct {
	lock         string
	slice, lease time.Duration
	aheadSeconds int32
}

// waiter is a goroutine waiting for its turn.
type waiter struct {
	ctx  context.Context
	hold *hold.Hold
	err  error
	done chan struct{} // closed when hold or err is set
}

// New returns empty Queues.
func New(b *backend.Backend) *Queues { return &Queues{backend: b, queues: map[key]*queue{}} }

// Acquire waits for a turn.
func (qs *Queues) Acquire(ctx context.Context, name string, o acquire.Options, p *acquire.Progress) (*hold.Hold, error) {
	b := qs.backend
	ctx, done, err := b.Begin(ctx, o.Wait)
	if err != nil {
		return nil, err
	}
	defer done()
	if err := qs.checkNested(ctx, name, o); err != nil {
		return nil, err
	}
	w := &waiter{ctx: ctx, done: make(chan struct{})}
	q, contended := qs.join(name, o, w)
	select {
	case <-contended:
		p.Queued()
	case <-w.done:
	case <-ctx.Done():
	}
	if retry.Await(ctx, w.done) || !q.leave(ctx, w) {
		<-w.done
		return w.hold, w.err
	}
	return nil, q.progress.Explain(ctx, b, name, ctx.Err())
}

// checkNested checks ctx, which the queue's shared request does not see.
func (qs *Queues) checkNested(ctx context.Context, name string, o acquire.Options) error {
	b := qs.backend
	for _, h := range hold.Enclosing(ctx) {
		if h.Domain != b.Domain || h.Name != name {
			continue
		}
		if lock := b.View(name).Latest(); lock != nil && view.HoldOf(lock, h.Owner) != nil {
			return acquire.CheckNested(ctx, b, lock, "", o)
		}
		return lockerr.Nested(name, h.Token)
	}
	return nil
}

// join appends a waiter to its queue. contended is closed once the waiter is known to be blocked.
func (qs *Queues) join(name string, o acquire.Options, w *waiter) (_ *queue, contended <-chan struct{}) {
	k := key{name, o.LocalTurns, o.Lease, ptr.Deref(o.Ahead, 0)}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.queues[k]
	if q != nil {
		q.waiters = append(q.waiters, w)
		return q, q.alreadyBlocked
	}
	o.Wait = 0
	q = &queue{Queues: qs, key: k, options: o, since: qs.backend.Now(), waiters: []*waiter{w}, alreadyBlocked: make(chan struct{})}
	q.options.Deadline = new(q.deadline)
	close(q.alreadyBlocked)
	queued := make(chan struct{})
	q.progress.OnQueued = func() { close(queued) }
	qs.queues[k] = q
	qs.backend.Go(q.run)
	return q, queued
}

// Waiting returns the number of goroutines that are waiting for a turn.
func (qs *Queues) Waiting() (n int) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.queues {
		n += len(q.waiters)
	}
	return n
}
