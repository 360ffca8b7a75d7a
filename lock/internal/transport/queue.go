package transport

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
)

// This file makes requests wait in the client instead of exceeding the streams of a connection. A long wait in a burst is no
// outage, so the timeout of a waiting request starts over with each response to another. The queue also remembers such waits,
// so that a caller's timeout can be blamed on the client's own load (ErrBusy) instead of on the API server.

type urgentKey struct{}

// Urgent returns a context whose requests overtake the others in a Queue.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// Queue limits concurrent requests, and serves the others in FIFO order. A nil Queue has no limit. It is
// safe for concurrent use.
type Queue struct {
	slots  chan struct{} // a semaphore
	urgent chan struct{} // passes a slot directly to an urgent request

	mu                     sync.Mutex
	waiting                int
	lastWait, lastResponse time.Time
}

// NewQueue returns a Queue for the given number of concurrent requests.
func NewQueue(limit int) *Queue {
	return &Queue{slots: make(chan struct{}, limit), urgent: make(chan struct{})}
}

// Enter waits for a slot, for as long as ctx allows and the requests ahead are being answered. It
// returns ErrNoResponse if none was for the timeout. After success, the caller must call Leave.
func (q *Queue) Enter(ctx context.Context, timeout time.Duration) error {
	if err := ctx.Err(); err != nil || q == nil {
		return err
	}
	select {
	case q.slots <- struct{}{}:
		return nil
	default:
	}
	var urgent <-chan struct{}
	if ctx.Value(urgentKey{}) != nil {
		urgent = q.urgent
	}
	unanswered, done := q.beginWait(timeout)
	defer done()
	select {
	case q.slots <- struct{}{}:
	case <-urgent:
	case <-ctx.Done():
		return ctx.Err()
	case <-unanswered:
		return lockerr.ErrNoResponse
	}
	return nil
}

// beginWait returns a channel that is closed once there has been no response for the timeout. Waking the
// waiter to check would cost it its position.
func (q *Queue) beginWait(timeout time.Duration) (unanswered <-chan struct{}, done func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting++
	expired, ended := make(chan struct{}), false
	var timer *time.Timer
	timer = time.AfterFunc(timeout, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if left := timeout - time.Since(q.lastResponse); left > 0 && !ended {
			timer.Reset(left)
			return
		}
		close(expired)
	})
	return expired, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		timer.Stop()
		q.waiting--
		q.lastWait = time.Now()
		ended = true
	}
}

// Leave frees a slot. answered reports whether the API server has served the request.
func (q *Queue) Leave(answered bool) {
	if q == nil {
		return
	}
	if answered {
		q.mu.Lock()
		q.lastResponse = time.Now()
		q.mu.Unlock()
	}
	select {
	case q.urgent <- struct{}{}:
	default:
		<-q.slots
	}
}

// Full reports whether a request would have to wait.
func (q *Queue) Full() bool { return q != nil && len(q.slots) == cap(q.slots) }

// Busy reports whether requests have recently been delayed by the queue itself, while the API server
// was serving those ahead of them.
func (q *Queue) Busy() bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return (q.waiting > 0 || time.Since(q.lastWait) < retry.RequestTimeout) && time.Since(q.lastResponse) < retry.RequestTimeout/2
}
