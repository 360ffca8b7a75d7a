package overload

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// This file applies the model of the package comment to a client's actual requests. A request that must wait for a lock joins
// its Line, and gets a Ticket. It stays "outside", in the client and without a claim, until its Ticket opens. A "dispatch"
// goes through the requests outside, oldest first, and opens the Tickets of those that the model admits. It runs when a
// request joins, when a queued one ends, and after each poll of one that is outside. Without a Line, every request would
// create a claim, however hopeless.

// readSpacing is the time between the reads of all clients together. It protects the API server from the polls of the
// requests outside the queue.
const readSpacing = 25 * time.Millisecond

// Line has one client's requests for one lock, or one set of locks. It is safe for concurrent use.
type Line struct {
	load func() Load

	mu            sync.Mutex
	model         *model
	all, outside  []*Ticket // in FIFO order
	judged        judgment
	cancellations cancelEstimate
	// limited means that the client queues only its share of the Shared requests.
	limited bool
}

// NewLine returns an empty Line. load must not block.
func NewLine(load func() Load, multiLock bool) *Line {
	return &Line{load: load, model: newModel(multiLock, rand.Float64)}
}

// Ticket is a request's place in a Line.
type Ticket struct {
	request
	needsShare bool
	line       *Line
	mayQueue   chan struct{}
	queuedAt   time.Time // zero while it is outside
}

// Join adds a request that has to wait. deadline is zero if it has none. shared means that it is for a Shared hold of a
// single lock. The caller must call Leave or Cancel.
func (l *Line) Join(deadline time.Time, aheadSeconds int32, shared bool) *Ticket {
	req := request{joinedAt: time.Now(), deadline: deadline, timeout: max(time.Until(deadline), 0), aheadSeconds: aheadSeconds}
	t := &Ticket{request: req, needsShare: shared && aheadSeconds == 0, line: l, mayQueue: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, t)
	l.outside = append(l.outside, t)
	l.dispatch()
	return t
}

// MayQueue is closed when the request may join the lock's queue.
func (t *Ticket) MayQueue() <-chan struct{} { return t.mayQueue }

func (t *Ticket) open() {
	t.queuedAt = time.Now()
	close(t.mayQueue)
}

// Leave ends a request's wait, whether or not it was granted.
func (t *Ticket) Leave() { t.end(cancelEstimate.afterWait) }

// Cancel is Leave for a request that its caller has canceled.
func (t *Ticket) Cancel() { t.end(cancelEstimate.afterCancellation) }

func (t *Ticket) end(learn func(cancelEstimate, time.Duration, time.Time) cancelEstimate) {
	l, now := t.line, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.model.multiLock {
		l.cancellations = learn(l.cancellations, now.Sub(t.joinedAt), now)
	}
	load := l.load()
	req := l.cancellations.expect(t.request, l.cancelLimit(load, now), now)
	l.all = removeNearHead(l.all, t)
	if t.queuedAt.IsZero() {
		l.outside = removeNearHead(l.outside, t)
		l.model.endOutside(req, now)
		return
	}
	l.model.endInQueue(req, now.Sub(t.queuedAt), load, now)
	l.judged = judgment{}
	l.dispatch()
}

// removeNearHead removes an element, in a time that grows with its distance from the head.
func removeNearHead[T comparable](all []T, element T) []T {
	i := slices.Index(all, element)
	if i < 0 {
		return all
	}
	copy(all[1:], all[:i])
	return all[1:]
}

// ReadInterval returns how old an observation may be that only makes a request wait outside the queue. It
// grows with the number of clients, which all read the lock. It is zero unless requests are waiting there.
func (l *Line) ReadInterval() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.outside) == 0 {
		return 0
	}
	readers := 1 + l.load().Rivals
	if l.model.multiLock { // most of its rivals are in no stored queue
		readers *= readers
	}
	return protocol.Soonest(time.Duration(readers)*readSpacing, l.outside[len(l.outside)-1].timeout/2)
}

// Review lets the requests queue that fit after a new observation. idle means that the locks have stayed free.
func (l *Line) Review(idle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if idle {
		l.model.endRest()
	}
	l.dispatch()
}

// cancelLimit returns the wait within which most callers cancel, or zero while no request will wait for half as long as
// the canceled ones. Cancellations during a pause say nothing about much shorter waits.
func (l *Line) cancelLimit(load Load, now time.Time) time.Duration {
	expectedWait := now.Sub(l.all[0].joinedAt) + time.Duration(load.Others)*load.boundedPace()
	if expectedWait < l.cancellations.mean/2 {
		return 0
	}
	return l.cancellations.limit(now)
}

// dispatch lets the oldest requests queue that would be served in time, within the client's share.
func (l *Line) dispatch() {
	if len(l.outside) == 0 {
		return
	}
	load, now := l.load(), time.Now()
	hasBacklog := l.limited && len(l.outside) > 1 // a lock that stalls under overload no longer looks busy
	delay := now.Sub(l.all[0].joinedAt)
	l.limited = load.isBusy(delay) || hasBacklog
	share := load.share(delay)
	cancelLimit := l.cancelLimit(load, now)
	newest := l.outside[len(l.outside)-1]
	state := l.model.beginDispatch(l.cancellations.expect(newest.request, cancelLimit, now), load, now)
	skipped := l.skipJudged(state.load, now)
	remaining := slices.DeleteFunc(l.outside[skipped:], func(t *Ticket) bool {
		if l.limited && t.needsShare && float64(l.model.queued) >= share {
			return false
		}
		queues := state.tryQueue(l.cancellations.expect(t.request, cancelLimit, now), t == newest)
		if queues {
			t.open()
		}
		return queues
	})
	l.outside = l.outside[:skipped+len(remaining)]
}

// skipJudged returns how many of the oldest requests a dispatch can skip, because nothing has changed since
// the last one. That keeps the cost of a burst linear.
func (l *Line) skipJudged(load Load, now time.Time) int {
	if load == l.judged.load && l.model.queued == l.judged.queued && now.Sub(l.judged.at) < readSpacing {
		return len(l.outside) - 1
	}
	l.judged = judgment{load, l.model.queued, now}
	return 0
}

// judgment has the inputs of the last dispatch that considered all requests.
type judgment struct {
	load   Load
	queued int
	at     time.Time
}
