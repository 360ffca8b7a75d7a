// Package admission keeps a request out of a lock's queue while it would time out there.
//
// A request that times out in the queue costs several writes, which conflict with the handover. Under
// overload, that would be true of every request at the head. One that waits in the client costs nothing
// but a share of an occasional read.
package admission

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// SlowPace is the greatest time per grant that an estimate assumes. A queue that is admitted at this
	// pace causes at most four timeouts per second, which do no harm. So a slow lock keeps its strict order.
	SlowPace = 250 * time.Millisecond
	// minStallPace is the least time per grant that an estimate takes from the client's own holds. A queue that is
	// admitted at this pace causes at most 20 timeouts per second. An observed pace can be shorter, and admits more.
	minStallPace = 50 * time.Millisecond
	// minQueue is the number of waiters that keeps a lock busy. They are admitted with any deadline.
	minQueue = 2
	// manyRivals is the number of other clients from which an estimate needs a margin.
	manyRivals = 8
	// memory is for how many of its timeouts a class of requests remembers an overload.
	memory = 3
	// maxCautiousTimeout is the timeout from which the estimate is enough, because the lag of the stored count
	// is small in comparison.
	maxCautiousTimeout = time.Minute
	// readSpacing is the time between the reads of all clients together.
	readSpacing = 25 * time.Millisecond
	// maxRest bounds the pause between a client's requests.
	maxRest = 8 * time.Second
)

// Load is what a client has observed of the locks that a Line is for.
type Load struct {
	// Waiting is the stored number of waiters. In a long queue, it lags by several handovers.
	Waiting int
	// Others is the number of other clients' waiters in the stored queue.
	Others int
	// Rivals is the number of other clients that were recently seen.
	Rivals int
	// MultiLockWaits means that a multi-lock request is in a stored queue. Those behind it are not counted.
	MultiLockWaits bool
	// Outdated means that the observation is too old to admit a request under overload.
	Outdated bool
	// Pace is the estimated time per grant, or zero if it is unknown.
	Pace time.Duration
	// Stalled is when the lock was last seen during an unusually long hold, or zero.
	Stalled time.Time
	// UsualPace is the time per grant if all holds are as long as this client's, and take one permit.
	UsualPace time.Duration
}

func (l Load) boundedPace() time.Duration { return min(cmp.Or(l.Pace, SlowPace), SlowPace) }

// Line has one client's requests for one lock, or one set of locks. It is safe for concurrent use.
type Line struct {
	load      func() Load
	multiLock bool

	mu        sync.Mutex
	outside   []*Ticket // in FIFO order
	admitted  int
	overloads map[class]overload
	restUntil time.Time
	judged    judgment
}

// NewLine returns an empty Line. load must not block.
func NewLine(load func() Load, multiLock bool) *Line {
	return &Line{load: load, multiLock: multiLock, overloads: map[class]overload{}}
}

// Ticket is a request's place in a Line.
type Ticket struct {
	line     *Line
	class    class
	deadline time.Time
	timeout  time.Duration
	admitted chan struct{}
	since    time.Time // the admission; zero before it
}

// Join adds a request that has to wait. deadline is zero if it has none. The caller must call Leave.
func (l *Line) Join(deadline time.Time, aheadSeconds int32) *Ticket {
	timeout := max(time.Until(deadline), 0)
	t := &Ticket{line: l, class: class{bits.Len64(uint64(timeout)), aheadSeconds}, deadline: deadline, timeout: timeout, admitted: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	if deadline.IsZero() {
		l.admit(t)
		return t
	}
	l.outside = append(l.outside, t)
	l.dispatch()
	return t
}

// Admitted is closed when the request may join the lock's queue.
func (t *Ticket) Admitted() <-chan struct{} { return t.admitted }

// Leave ends a request's wait, whether or not it was granted.
func (t *Ticket) Leave() {
	l, now := t.line, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	timedOut := !t.deadline.IsZero() && !now.Before(t.deadline)
	if t.since.IsZero() {
		i := slices.Index(l.outside, t) // usually near the head
		copy(l.outside[1:], l.outside[:i])
		l.outside = l.outside[1:]
		l.record(t, timedOut, false)
		return
	}
	l.admitted--
	l.judged = judgment{}
	failing := timedOut && !l.isDelayedByStall(t, l.load(), now)
	l.record(t, failing, timedOut)
	if l.multiLock && t.timeout > 0 {
		l.restUntil = now.Add(restAfter(now.Sub(t.since), t.timeout))
	} else if timedOut {
		l.restUntil = now.Add(restAmong(l.load(), t.timeout))
	}
	l.dispatch()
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
	if l.multiLock { // most of its rivals are in no stored queue
		readers *= readers
	}
	return min(time.Duration(readers)*readSpacing, l.outside[len(l.outside)-1].timeout/2)
}

// Review admits the requests that fit after a new observation. idle means that the locks have stayed free.
func (l *Line) Review(idle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if idle {
		l.restUntil = time.Time{}
	}
	l.dispatch()
}

// dispatch admits the oldest requests that would be served in time.
//
// Under overload, the estimate is not enough, because all clients would fill the same gap while the
// stored count lags. So each admits one request at a time, and only if it fits with caution.
func (l *Line) dispatch() {
	if len(l.outside) == 0 {
		return
	}
	load, now := l.load(), time.Now()
	newest := l.outside[len(l.outside)-1]
	if l.isDelayedByStall(newest, load, now) {
		load.Pace = protocol.Soonest(load.Pace, max(load.UsualPace, minStallPace))
	}
	pace := load.boundedPace()
	ahead := l.ahead(load, false)
	hopeless := load.Pace > 0 && newest.class.aheadSeconds == 0 && time.Duration(ahead)*pace > newest.timeout
	l.record(newest, hopeless, hopeless || time.Duration(ahead)*SlowPace < newest.timeout)

	fits := func(t *Ticket, ahead int, pace time.Duration) bool {
		keepsLockBusy := t == newest && ahead < minQueue
		return keepsLockBusy || time.Duration(ahead+1)*pace <= t.deadline.Sub(now)
	}
	rationed := l.mustRest(load, now)
	unmeasured := l.multiLock || load.Pace == 0
	skipped := l.alreadyJudged(load, now)
	remaining := slices.DeleteFunc(l.outside[skipped:], func(t *Ticket) (admit bool) {
		switch {
		case l.isOverloaded(t, now):
			admit = !rationed && fits(t, l.ahead(load, true), SlowPace)
			if admit {
				rationed = true
				l.restUntil = now.Add(restAmong(load, t.timeout))
			}
		case t.class.aheadSeconds > 0: // its position is unknown
			admit = true
		default:
			admit = fits(t, l.ahead(load, unmeasured && load.Rivals > 1 && t.timeout < maxCautiousTimeout), withMargin(pace, load.Rivals))
		}
		if admit {
			l.admit(t)
		}
		return admit
	})
	l.outside = l.outside[:skipped+len(remaining)]
}

// alreadyJudged returns how many of the oldest requests a dispatch can skip, because nothing has changed since
// the last one. That keeps the cost of a burst linear.
func (l *Line) alreadyJudged(load Load, now time.Time) int {
	if load == l.judged.load && l.admitted == l.judged.admitted && now.Sub(l.judged.at) < readSpacing {
		return len(l.outside) - 1
	}
	l.judged = judgment{load, l.admitted, now}
	return 0
}

// judgment has the inputs of the last dispatch that considered all requests.
type judgment struct {
	load     Load
	admitted int
	at       time.Time
}

// withMargin allows for the requests that many clients queue at the same time, unseen by each other.
func withMargin(pace time.Duration, rivals int) time.Duration {
	if rivals < manyRivals {
		return pace
	}
	return min(pace*3/2, SlowPace)
}

// ahead estimates the number of waiters. With caution, it assumes that each rival has as many as this client.
func (l *Line) ahead(load Load, caution bool) int {
	known := max(load.Waiting, load.Others+l.admitted)
	if caution {
		return max(known, l.admitted*(1+load.Rivals))
	}
	return known
}

func (l *Line) admit(t *Ticket) {
	l.admitted++
	t.since = time.Now()
	close(t.admitted)
}
