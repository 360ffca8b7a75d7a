package overload

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// readSpacing is the time between the reads of all clients together. It protects the API server from the polls of the
// requests outside the queue.
const readSpacing = 25 * time.Millisecond

// Line has one client's requests for one lock, or one set of locks. It is safe for concurrent use.
type Line struct {
	load func() Load

	mu      sync.Mutex
	model   *model
	outside []*Ticket // in FIFO order
	judged  judgment
	window  window
}

// NewLine returns an empty Line. load must not block.
func NewLine(load func() Load, multiLock bool) *Line {
	return &Line{load: load, model: newModel(multiLock, rand.Float64)}
}

// Ticket is a request's place in a Line.
type Ticket struct {
	request
	shared   bool
	inWindow bool // it waits in the window, or has queued through it
	joinedAt time.Time
	line     *Line
	mayQueue chan struct{}
	queuedAt time.Time // zero while it is outside
}

// Join adds a request that has to wait. deadline is zero if it has none. shared means that it is for a Shared hold of a
// single lock. The caller must call Leave or Cancel.
func (l *Line) Join(deadline time.Time, aheadSeconds int32, shared bool) *Ticket {
	req := request{deadline: deadline, timeout: max(time.Until(deadline), 0), aheadSeconds: aheadSeconds}
	t := &Ticket{request: req, shared: shared, joinedAt: time.Now(), line: l, mayQueue: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	t.inWindow = shared && l.window.appliesTo(req, l.load(), t.joinedAt)
	switch {
	case t.inWindow:
		if l.window.add(t, l.load()) {
			l.model.queued++
			t.open()
		}
		l.dispatchWindow()
	case deadline.IsZero():
		l.model.queued++
		t.open()
	default:
		l.outside = append(l.outside, t)
		l.dispatch()
	}
	return t
}

// MayQueue is closed when the request may join the lock's queue.
func (t *Ticket) MayQueue() <-chan struct{} { return t.mayQueue }

func (t *Ticket) open() {
	t.queuedAt = time.Now()
	close(t.mayQueue)
}

// Leave ends a request's wait, whether or not it was granted.
func (t *Ticket) Leave() { t.end(patience.afterWait) }

// Cancel is Leave for a request that its caller has canceled.
func (t *Ticket) Cancel() { t.end(patience.afterCancellation) }

func (t *Ticket) end(learn func(patience, time.Duration, time.Time) patience) {
	l, now := t.line, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.shared {
		l.window.patience = learn(l.window.patience, now.Sub(t.joinedAt), now)
	}
	if t.queuedAt.IsZero() {
		l.outside = withoutOldest(l.outside, t)
		l.window.waiting = withoutOldest(l.window.waiting, t)
		l.model.endOutside(t.request, now)
		return
	}
	if t.inWindow {
		l.window.queued = withoutOldest(l.window.queued, t)
	}
	l.model.endInQueue(t.request, now.Sub(t.queuedAt), l.load(), now)
	l.judged = judgment{}
	l.dispatchWindow()
	l.dispatch()
}

// withoutOldest removes an element, in a time that grows with its distance from the head.
func withoutOldest[T comparable](all []T, element T) []T {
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
	return min(time.Duration(readers)*readSpacing, l.outside[len(l.outside)-1].timeout/2)
}

// Review lets the requests queue that fit after a new observation. idle means that the locks have stayed free.
func (l *Line) Review(idle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if idle {
		l.model.endRest()
	}
	for _, t := range l.window.takeAged(time.Now()) {
		t.inWindow = false
		l.outside = append(l.outside, t)
	}
	l.dispatchWindow()
	l.dispatch()
}

// dispatchWindow lets as many requests queue as the window has room for.
func (l *Line) dispatchWindow() {
	if len(l.window.waiting) == 0 {
		return
	}
	load, now := l.load(), time.Now()
	for t := l.window.next(load, now); t != nil; t = l.window.next(load, now) {
		l.model.queued++
		t.open()
	}
}

// dispatch lets the oldest requests queue that would be served in time.
func (l *Line) dispatch() {
	if len(l.outside) == 0 {
		return
	}
	newest := l.outside[len(l.outside)-1]
	round := l.model.beginRound(newest.request, l.load(), time.Now())
	skipped := l.skipJudged(round.load, round.now)
	remaining := slices.DeleteFunc(l.outside[skipped:], func(t *Ticket) bool {
		queues := round.tryQueue(t.request, t == newest)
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
