// Package overload keeps a request in the client while it would time out in the cluster.
//
// A request that times out in a lock's queue costs several writes, which conflict with the handover. Under overload,
// that would be true of every request at the head. One that waits in the client costs only a share of an occasional
// read. Line applies this idea to a lock's queue, and NewKeys to the creation of per-key locks.
//
// # The model for a queue
//
// A request joins the queue if the waiters ahead of it, at the observed time per grant, leave it enough time. That
// estimate is good while the lock keeps up. Under overload, every client sees the same lagging count and fills the same
// gap. So a client that has evidence of an overload becomes cautious: it assumes a slow pace, assumes that each rival has
// as many waiters as it has, and queues one request per observation.
//
// The evidence is kept per class of requests, because a lock can be overloaded for short timeouts and serve all long
// ones. One unusually long hold is no evidence, because the queue moves at its usual pace afterwards.
//
// Among many clients, each also rests for a random time after it has queued a cautious request, or one has timed out in
// the queue.
//
// The controller serves a busy Shared lock in batches, which can take seconds on a loaded API server. A cautious client
// allows for one further batch, so that each write is fully used. Under overload, the oldest requests would time out
// even at the head of the queue, so a request then needs more time to spare the older it is than the newest one.
//
// No lock counts all waiters for several locks. A client therefore queues one such request at a time under overload, and
// then rests for a random time that grows with the request's wait.
//
// Two rules cover the requests whose deadline does not protect the lock. Cancellation is a timeout that the client learns
// (cancelEstimate.expect), and on a busy Shared lock, a client queues only its share of the claims (Load.share).
//
// Keeping holders comes first, then serving steady workloads, and then throughput under overload. These rules are frozen:
// if one fails a steady workload (TestSteadyWorkload_NoTimeouts in locktest), narrow or remove it, and add no threshold.
package overload

import (
	"cmp"
	"math/bits"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// SlowPace is the greatest time per grant that an estimate assumes. It protects the strict order of a slow lock:
	// a queue that is filled at this pace causes at most four timeouts per second, which do no harm.
	SlowPace = 250 * time.Millisecond
	// minUsualPace is the least time per grant that an estimate takes from the client's own holds. It protects a lock
	// from a client with very short holds, which would flood the queue during a long one.
	minUsualPace = 50 * time.Millisecond
	// minBatchedPace is the least time per grant that an estimate assumes for a busy Shared lock. It protects a lock that
	// has just granted all its free permits at once, and so looks much faster than it is.
	minBatchedPace = 75 * time.Millisecond
	// maxBatchDelay bounds the time that an old request for an overloaded Shared lock needs to spare.
	maxBatchDelay = 5 * time.Second
	// minQueue is the number of waiters that may queue with any deadline. They keep the lock from running idle.
	minQueue = 2
	// manyRivals is the number of other clients from which an estimate has a margin. That protects the queue from
	// requests that arrive at the same time, unseen by each other.
	manyRivals = 8
	// evidenceTimeouts is for how many of its timeouts a class remembers an overload. The caution prevents further
	// timeouts, so a shorter memory would end it while the overload lasts.
	evidenceTimeouts = 3
	// maxCautiousTimeout is the timeout from which the estimate is always enough, because the lag of the stored count
	// is small in comparison. It protects the order of patient requests.
	maxCautiousTimeout = time.Minute
	// maxRest bounds the rest between requests, and with it the recovery after an overload.
	maxRest = 8 * time.Second
)

// Load is what a client has observed of the locks that a Line is for.
type Load struct {
	// Waiting is the stored number of waiters. In a long queue, it lags by several handovers.
	Waiting int
	// Room is how many requests with claims the controller would grant at once.
	Room int
	// Batch is how many requests one write of the controller can grant on a busy Shared lock. It is zero for other locks.
	Batch int
	// MaxHolders is how many Shared holders the lock allows.
	MaxHolders int
	// Own and Others are the numbers of this client's and of other clients' waiters in the stored queue.
	Own, Others int
	// OwnFraction is the client's fraction of the recent grants.
	OwnFraction float64
	// Rivals is the number of other clients that were recently seen.
	Rivals int
	// Exclusive means that an Exclusive request holds the lock, or is in the stored queue.
	Exclusive bool
	// MultiLockWaits means that a multi-lock request is in a stored queue. Those behind it are not counted.
	MultiLockWaits bool
	// Unconfirmed means that the observation is too old to queue a request under overload.
	Unconfirmed bool
	// Pace is the estimated time per grant, or zero if it is unknown.
	Pace time.Duration
	// LongHold is when the lock was last seen during an unusually long hold, or zero.
	LongHold time.Time
	// UsualPace is the time per grant if all holds are as long as this client's, and take one permit.
	UsualPace time.Duration
}

func (l Load) boundedPace() time.Duration { return min(cmp.Or(l.Pace, SlowPace), SlowPace) }

// paceWithMargin is the time per grant that an estimate without caution assumes.
func (l Load) paceWithMargin() time.Duration {
	if l.Rivals < manyRivals {
		return l.boundedPace()
	}
	return min(l.boundedPace()*3/2, SlowPace)
}

// request is a waiting request. deadline and timeout are zero if it has none.
type request struct {
	joinedAt     time.Time
	deadline     time.Time
	timeout      time.Duration
	aheadSeconds int32
	learned      bool // the deadline is only expected
}

func (r request) hasTimedOut(now time.Time) bool {
	return !r.deadline.IsZero() && !now.Before(r.deadline)
}

// class groups the requests with a similar timeout and the same priority.
type class struct {
	magnitude    int // of the timeout, in base two
	aheadSeconds int32
}

func (r request) class() class {
	if r.learned { // cancellations must not hold back the requests that time out
		return class{magnitude: -1}
	}
	return class{bits.Len64(uint64(max(r.timeout, 0))), r.aheadSeconds}
}

// evidence shows that a lock cannot serve a class. Both parts are needed, and expire at the given times.
type evidence struct {
	// failing shows that requests run out of time.
	failing time.Time
	// confirmed shows that caution is not the only reason: the queue was too long even at the estimated
	// pace, or it became short enough for a cautious request.
	confirmed time.Time
}

// model decides for one client which requests join a lock's queue. It reads no clock and does no I/O.
type model struct {
	multiLock bool
	random    func() float64 // in [0, 1)

	queued    int // the client's requests in the queue
	evidence  map[class]evidence
	restUntil time.Time
}

func newModel(multiLock bool, random func() float64) *model {
	return &model{multiLock: multiLock, random: random, evidence: map[class]evidence{}}
}

// dispatchState is the state of one dispatch, which goes over the requests outside the queue, oldest first.
type dispatchState struct {
	*model
	load   Load
	now    time.Time
	newest request
	// exhausted means that no further request of an overloaded class may queue in this dispatch.
	exhausted bool
	// keptOutside is the number of requests that stay outside the queue so far.
	keptOutside int
}

// beginDispatch records what an observation shows about the class of the newest request.
func (m *model) beginDispatch(newest request, load Load, now time.Time) *dispatchState {
	if m.isDelayedByLongHold(newest, load, now) {
		load.Pace = protocol.Soonest(load.Pace, max(load.UsualPace, minUsualPace))
	}
	ahead := m.waitersAhead(load)
	hopeless := load.Pace > 0 && newest.aheadSeconds == 0 && time.Duration(ahead)*load.boundedPace() > newest.timeout
	fitsWithCaution := time.Duration(ahead)*SlowPace < newest.timeout
	if hopeless {
		m.recordFailing(newest, now)
	}
	if hopeless || fitsWithCaution {
		m.recordConfirmed(newest, now)
	}
	return &dispatchState{model: m, load: load, now: now, newest: newest, exhausted: load.Unconfirmed || m.isResting(load, now)}
}

// tryQueue decides whether a request joins the queue now, and counts it if so.
func (d *dispatchState) tryQueue(req request, isNewest bool) (queues bool) {
	left := req.deadline.Sub(d.now)
	inBatches := d.load.Batch > 0 && req.timeout < maxCautiousTimeout
	overloaded := d.isOverloaded(req, d.now)
	if overloaded && d.load.Batch > 0 {
		left -= min(d.newest.joinedAt.Sub(req.joinedAt), maxBatchDelay)
	}
	fits := func(ahead int, pace time.Duration) bool {
		keepsLockBusy := isNewest && ahead < minQueue
		return keepsLockBusy || time.Duration(ahead+1)*pace <= left
	}
	paceIsUnknown := d.multiLock || d.load.Pace == 0
	switch {
	case req.deadline.IsZero():
		queues = true
	case overloaded:
		ahead := max(d.waitersAheadWithCaution(d.load)-d.load.Batch, 0)
		queues = d.mayQueueCautiously(isNewest) && fits(ahead, SlowPace)
		if queues {
			d.recordCautious(req)
		}
	case req.aheadSeconds > 0: // its position is unknown
		queues = true
	case inBatches:
		queues = fits(d.waitersAhead(d.load), max(d.load.paceWithMargin(), minBatchedPace))
	case paceIsUnknown && d.load.Rivals > 1 && req.timeout < maxCautiousTimeout:
		queues = fits(d.waitersAheadWithCaution(d.load), d.load.paceWithMargin())
	default:
		queues = fits(d.waitersAhead(d.load), d.load.paceWithMargin())
	}
	if queues {
		d.queued++
	} else {
		d.keptOutside++
	}
	return queues
}

// mayQueueCautiously reports whether the client may queue a request of an overloaded class in this dispatch.
func (d *dispatchState) mayQueueCautiously(isNewest bool) bool {
	subsided := isNewest && d.keptOutside == 0 && d.load.Waiting < minQueue
	rests := !d.multiLock && d.now.Before(d.restUntil) && !subsided
	return !d.exhausted && !rests
}

// recordCautious records that a request of an overloaded class has joined the queue.
func (d *dispatchState) recordCautious(req request) {
	d.exhausted = true
	if !d.multiLock {
		d.restUntil = d.now.Add(d.restAmongRivals(d.load, req.timeout))
	}
}

// endOutside records the end of a request that never joined the queue.
func (m *model) endOutside(req request, now time.Time) {
	if req.hasTimedOut(now) {
		m.recordFailing(req, now)
	}
}

// endInQueue records the end of a request after it has waited in the queue for the given time.
func (m *model) endInQueue(req request, waited time.Duration, load Load, now time.Time) {
	m.queued--
	if req.hasTimedOut(now) {
		if !m.isDelayedByLongHold(req, load, now) {
			m.recordFailing(req, now)
		}
		m.recordConfirmed(req, now)
	}
	switch {
	case m.multiLock && req.timeout > 0:
		m.restUntil = now.Add(m.restAfter(waited, req.timeout))
	case req.hasTimedOut(now):
		m.restUntil = now.Add(m.restAmongRivals(load, req.timeout))
	}
}

// endRest records that the locks have stayed free.
func (m *model) endRest() { m.restUntil = time.Time{} }

func (m *model) recordFailing(req request, now time.Time) {
	e := m.evidence[req.class()]
	e.failing = now.Add(evidenceTimeouts * req.timeout)
	m.evidence[req.class()] = e
}

func (m *model) recordConfirmed(req request, now time.Time) {
	e := m.evidence[req.class()]
	e.confirmed = now.Add(evidenceTimeouts * req.timeout)
	m.evidence[req.class()] = e
}

func (m *model) isOverloaded(req request, now time.Time) bool {
	e := m.evidence[req.class()]
	return req.timeout < maxCautiousTimeout && now.Before(e.failing) && now.Before(e.confirmed)
}

// isDelayedByLongHold reports whether one long hold explains a request's wait. A multi-lock request has no reliable
// count of the waiters, so it stays cautious.
func (m *model) isDelayedByLongHold(req request, load Load, now time.Time) bool {
	return now.Sub(load.LongHold) < req.timeout && !m.multiLock && !m.isOverloaded(req, now)
}

func (m *model) waitersAhead(load Load) int {
	return max(load.Waiting, load.Others+m.queued-load.Room)
}

func (m *model) waitersAheadWithCaution(load Load) int {
	return max(m.waitersAhead(load), m.queued*(1+load.Rivals)-load.Room)
}

// isResting reports whether the client may not queue another multi-lock request of an overloaded class.
func (m *model) isResting(load Load, now time.Time) bool {
	if !m.multiLock {
		return false
	}
	amongMany := load.Rivals > minQueue // with fewer, one request each makes no long queue
	rests := amongMany && now.Before(m.restUntil)
	return m.queued > 0 || load.MultiLockWaits || rests
}

// restAmongRivals returns the rest after a cautious request for one lock has joined the queue, or any has timed out
// there. Without it, many clients would all fill the same free place. On average, it allows each client twice its share
// of the grants. A busy Shared lock needs full batches instead.
func (m *model) restAmongRivals(load Load, timeout time.Duration) time.Duration {
	if load.Rivals < manyRivals || load.Batch > 0 {
		return 0
	}
	longest := min(time.Duration(load.Rivals)*load.boundedPace(), 2*timeout, maxRest)
	return time.Duration(m.random() * float64(longest))
}

// restAfter returns the rest after a multi-lock request. It is longest once the request has used half of its timeout.
func (m *model) restAfter(waited, timeout time.Duration) time.Duration {
	share := min(2*waited.Seconds()/timeout.Seconds(), 1)
	longest := min(evidenceTimeouts*timeout, maxRest)
	spread := 1 - m.random()*3/4
	return time.Duration(share * share * spread * float64(longest))
}
