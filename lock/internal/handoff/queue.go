package handoff

import (
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
)

// This file has the goroutine behind a local queue, which runs while the queue has waiters or a hold. It acquires the lock on
// behalf of all waiters, and gives them one turn after another (see turn.go). Under one lease, a turn starts only after the
// previous one has finished (rule: exclusion).
//
// A client with a steady supply of callers would never release the lock, so its use is divided into "time slices", whose
// length is the value of LocalTurns. When a slice ends while other clients are waiting, the queue creates a claim for its
// remaining waiters. The last turn releases the lock once that claim exists, or after HedgeDelay at the latest. The client
// thereby takes its place behind the other waiters (rule: order).

// queue serves goroutines in FIFO order, with one stored hold or one request for it at a time.
type queue struct {
	*Queues
	key            key
	options        acquire.Options
	progress       acquire.Progress
	since          clock.Instant // when the queue was created, or requeue last returned; no other wait resets it
	alreadyBlocked chan struct{} // always closed: every waiter but the first is blocked

	// Guarded by mu.
	waiters []*waiter
	abort   func(context.Context) // cancels the request in flight and waits for it; nil if there is none
}

// leave removes a waiter, unless it has been served. The last waiter withdraws the request.
func (q *queue) leave(ctx context.Context, w *waiter) bool {
	q.mu.Lock()
	i := slices.Index(q.waiters, w)
	if i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
	}
	last, abort := len(q.waiters) == 0, q.abort
	q.mu.Unlock()
	if i >= 0 && last && abort != nil {
		abort(ctx)
	}
	return i >= 0
}

func (q *queue) hasWaiters() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiters) > 0
}

// deadline returns when the last of the waiters times out, or the zero time if one never does.
func (q *queue) deadline() (last time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range q.waiters {
		deadline, limited := w.ctx.Deadline()
		if !limited {
			return time.Time{}
		}
		if deadline.After(last) {
			last = deadline
		}
	}
	return last
}

// pop removes and returns the first waiter, or nil.
func (q *queue) pop() *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) == 0 {
		return nil
	}
	w := q.waiters[0]
	q.waiters = slices.Delete(q.waiters, 0, 1)
	return w
}

// run acquires the lock and serves turns until no waiter is left.
func (q *queue) run() {
	var last *turn // if set, the next request must go through the lock's queue
	for holdsNothing := true; ; {
		ctx, end := q.beginRequest(holdsNothing)
		switch {
		case ctx != nil:
			l, first := q.request(ctx, last)
			end()
			last, holdsNothing = nil, l == nil
			if l != nil {
				last = q.serve(l, first)
			}
		case holdsNothing:
			return
		default: // new waiters wait until the release has finished
			// If the lease has ended, serve may not have waited for the last turn, which might never call Release.
			active := last.lease.Hold.Active()
			last.decide()
			if active {
				<-last.released
			}
			holdsNothing = true
			if !q.mustLetOthersIn(last.lease) {
				last = nil
			}
		}
	}
}

// mustLetOthersIn reports whether the client may have had the lock almost continuously for one lease. Without a
// controller, the lock does not show its waiters, so they must find it free for a while.
func (q *queue) mustLetOthersIn(l *lease.Lease) bool {
	return q.backend.Now().Elapsed(q.since) > l.Duration
}

// beginRequest returns a context that ends when the last waiter leaves. If there are no waiters, it
// returns nil, and removes the queue if it holds nothing.
func (q *queue) beginRequest(holdsNothing bool) (ctx context.Context, end func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) == 0 {
		if holdsNothing {
			delete(q.queues, q.key)
		}
		return nil, nil
	}
	ctx, cancel := context.WithCancel(q.backend.Open)
	ended := make(chan struct{})
	q.abort = func(ctx context.Context) {
		cancel()
		ctx, stop := retry.WithGrace(ctx)
		defer stop()
		retry.Await(ctx, ended)
	}
	return ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.abort = nil
		cancel()
		close(ended)
	}
}

// request acquires the lock, and returns it with the first waiter. If that fails, all waiters fail.
func (q *queue) request(ctx context.Context, last *turn) (l *lease.Lease, first *waiter) {
	var err error
	if last != nil {
		l, err = q.requeue(ctx, last)
		q.since = q.backend.Now()
	}
	if last == nil || lockerr.IsLoss(err) {
		l, err = acquire.One(ctx, q.backend, q.key.lock, q.options.After(err), &q.progress)
	}
	if err != nil && ctx.Err() != nil && q.backend.Open.Err() == nil {
		return nil, nil // all waiters had left; those that have arrived since get a new request
	}
	first = q.pop()
	if err == nil && first == nil {
		_ = l.Hold.Release(ctx)
		return nil, nil
	}
	for ; err != nil && first != nil; first = q.pop() {
		first.err = err
		close(first.done)
	}
	return l, first
}

// requeue joins the lock's queue before the last turn releases. Reacquiring the lock directly would
// starve other clients.
func (q *queue) requeue(ctx context.Context, last *turn) (*lease.Lease, error) {
	defer last.decide()
	defer time.AfterFunc(last.lease.HedgeDelay(), last.decide).Stop()
	return acquire.Requeue(ctx, q.backend, q.key.lock, q.options, &q.progress, last.decide)
}

// serve runs turns under one lease, and returns the turn that must release it. It also returns when
// the lease is lost, without waiting for the current turn.
func (q *queue) serve(l *lease.Lease, w *waiter) *turn {
	q.progress.BlockedBy(&lockerr.HeldError{Lock: q.key.lock, Holder: l.Hold.Owner, HolderName: l.HolderName(), Token: l.Hold.Token, Since: l.Acquired.Wall})
	defer q.progress.BlockedBy(nil)
	for sliceStart := l.Acquired; ; {
		t := startTurn(q.backend, l, w)
		select {
		case <-t.finished:
		case <-l.Hold.Lifetime().Done():
			return t
		}
		for i := 0; i < 100 && !q.hasWaiters(); i++ { // costs microseconds, and can save a write
			runtime.Gosched() // an earlier holder might be about to request another turn
		}
		if !q.hasWaiters() || !q.canContinue(l, &sliceStart) {
			return t
		}
		w = q.pop()
		if w == nil {
			return t
		}
		t.handedOff = true
		t.decide()
	}
}

// canContinue reports whether another turn may start under a lease. If the time slice has ended and no
// other client is waiting, it starts a new slice.
func (q *queue) canContinue(l *lease.Lease, sliceStart *clock.Instant) bool {
	lock, now := l.View.Latest(), q.backend.Now()
	if l.Hold.Err() != nil || q.backend.Open.Err() != nil || lock == nil || lock.Spec.MinHoldSeconds > 0 {
		return false
	}
	if limit := lock.Spec.MaxHoldSeconds; limit != nil && now.Elapsed(l.Acquired) > time.Duration(*limit)*time.Second/2 { // a revocation is near
		return false
	}
	sliceEnded := now.Elapsed(*sliceStart) >= q.key.slice
	if !sliceEnded && l.Remaining() > l.Duration/2 {
		return true
	}
	ctx, cancel := context.WithTimeout(l.Hold.Lifetime(), l.HedgeDelay())
	defer cancel()
	if sliceEnded {
		if q.mustLetOthersIn(l) || !uncontended(lock) || l.Hold.Check(ctx) != nil || !uncontended(l.View.Latest()) {
			return false
		}
		*sliceStart = q.backend.Now()
	}
	return l.Remaining() > l.Duration/2 || l.Confirm(ctx) == nil
}

func uncontended(lock *v1alpha1.DistLock) bool {
	return lock != nil && lock.Status.Waiting == 0 && len(lock.Status.Queue) == 0
}
