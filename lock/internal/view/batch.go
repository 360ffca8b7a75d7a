package view

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// This file combines a client's direct grants, releases and withdrawals on one lock. Only one write can replace a version, so
// the client's goroutines would otherwise conflict with each other. Instead, each passes a Change to Commit. A "batch"
// applies all pending changes to one version, in the order of their Kind, and stores them in one write. Changes that arrive
// meanwhile wait for the next write.
//
// A batch that conflicts makes another attempt, up to maxAttempts. If the API server rejects a batch, each change is
// retried alone. If the response is lost, each caller gets Result.Uncertain, and handles that as it would for its own write
// (rule: lost replies). Renewals bypass the batches, and the client pauses between batches so that renewals and the
// controller can write too (see rhythm.go).

const (
	// maxBatchWait is how long a batch holds up the next one. Its connection might be dead.
	maxBatchWait = 500 * time.Millisecond
	// gatherTime is how long a batch waits for the client's other holds. Those that were granted together tend to
	// end together, and each further write can conflict with another client's.
	gatherTime = 2 * time.Millisecond
	// maxAttempts is how often a batch is tried before its callers get the conflict, and back off.
	maxAttempts = 4
)

// ErrNotWritten means that a change has not become part of a write, because it did not apply to the lock's state.
var ErrNotWritten = errors.New("the lock has changed, or has no room")

// Kind determines a change's position in a batch.
type Kind int

const (
	// Withdrawal ends a request. It goes first, so that no release grants it the lock.
	Withdrawal Kind = iota
	// Release ends a hold, and makes room for the grants.
	Release
	// Standby is a grant that causes no write. It waits, in FIFO order, for a batch that has room for it.
	Standby
	// Grant acquires a lock that has room.
	Grant
)

// Change is a transition that can share a write with the client's other changes to the lock. Its
// functions must not block. They run on other goroutines, but only during Commit and one at a time.
type Change struct {
	Kind Kind
	// Conn and Timeout are for the requests. A batch uses those of its first release, or else of its first change.
	Conn    *transport.Conn
	Timeout time.Duration
	// Apply gets a version of the lock, and its state after the earlier changes of the batch. An error
	// keeps the change out of the write. After a conflict, Apply is called with a later version.
	Apply func(*v1alpha1.DistLock, protocol.State) (protocol.State, error)
	// Refused, unless it is nil, is called if the last result of Apply is certain never to be stored.
	Refused func()
	// Until is when a Standby change stops waiting for a batch.
	Until time.Time
}

// Result is the outcome of a Change.
type Result struct {
	// Stored is the version that has the change. It is nil unless Err is.
	Stored *v1alpha1.DistLock
	// Err is the error of Apply, of a request or of the context.
	Err error
	// Uncertain means that the change might have been stored despite Err, or still be.
	Uncertain bool
	// Delayed is when the API server last responded while the change was behind another write, or zero.
	Delayed time.Time
}

// submission is a change during Commit. batcher.mu guards its result.
type submission struct {
	Change
	ctx    context.Context
	result Result
	done   chan struct{} // closed when result is final
	ended  bool
	alone  bool // the API server has rejected a batch with it
}

func (m *submission) hasEnded() bool    { return m.ended }
func (m *submission) causesWrite() bool { return m.Kind != Standby }

func (m *submission) end(err error) {
	if !m.ended {
		m.ended = true
		m.result.Err = err
		close(m.done)
	}
}

// batcher has the changes to one lock that wait for the write in flight.
type batcher struct {
	mu          sync.Mutex
	pending     []*submission
	busy        bool
	rhythm      rhythm
	pausedUntil time.Time
}

// Commit stores a change in one write with the other pending changes, so that a client does not conflict
// with itself. It returns when ctx ends at the latest, which does not affect the other changes. Renewals
// must not use it, because it can wait.
func (v *View) Commit(ctx context.Context, c Change) Result {
	if err := ctx.Err(); err != nil {
		return Result{Err: err}
	}
	b, m := &v.batcher, &submission{Change: c, ctx: ctx, done: make(chan struct{})}
	b.mu.Lock()
	b.pending = append(b.pending, m)
	if b.busy {
		m.result.Delayed = v.lastResponse()
	}
	v.startBatchLocked() //nolint:contextcheck // a batch outlives its first caller
	b.mu.Unlock()
	if c.Kind == Standby {
		defer time.AfterFunc(time.Until(c.Until), func() { b.dismiss(m) }).Stop()
	}
	retry.Await(ctx, m.done)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !m.ended && time.Since(b.pausedUntil) < maxBatchWait { // the client's own pause has used the time
		m.result.Delayed = time.Now()
	}
	m.end(ctx.Err())
	return m.result
}

// dismiss ends a change unless it is being written.
func (b *batcher) dismiss(m *submission) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !m.result.Uncertain {
		m.end(ErrNotWritten)
	}
}

// startBatchLocked starts the next batch if one is needed and no other holds it up.
func (v *View) startBatchLocked() {
	b := &v.batcher
	if b.busy {
		return
	}
	b.pending = slices.DeleteFunc(b.pending, (*submission).hasEnded)
	if !slices.ContainsFunc(b.pending, (*submission).causesWrite) {
		return
	}
	b.busy = true
	unblock := sync.OnceFunc(func() { b.busy = false })
	startNext := func() { // a slow batch calls it twice, because it can return changes to pending
		b.mu.Lock()
		defer b.mu.Unlock()
		unblock()
		v.startBatchLocked()
	}
	var gather time.Duration
	if v.hasSeveralHolds() {
		gather = gatherTime
	}
	v.startAttemptLocked(1, gather, startNext)
}

// startAttemptLocked starts a batch's attempt after a delay, or later if the rhythm requires it. After its last attempt, the
// batch calls startNext. No goroutine waits meanwhile, because the callers can leave and the client can be closed.
func (v *View) startAttemptLocked(attempt int, delay time.Duration, startNext func()) {
	b := &v.batcher
	run := func() {
		began := time.Now()
		stuck := time.AfterFunc(maxBatchWait, func() {
			v.backOffIfCrowded(began)
			startNext()
		})
		again := v.runAttempt(attempt == maxAttempts)
		stuck.Stop()
		if !again {
			startNext()
			return
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		v.startAttemptLocked(attempt+1, 0, startNext)
	}
	r := b.rhythm
	if v.PrefersClaims() { // the rival is then the controller, which leaves lulls
		r = r.withShortBackoff()
	}
	delay = max(delay, r.pause(time.Now(), v.renewalOverdue(), rand.Float64()))
	if delay == 0 {
		go run()
		return
	}
	b.pausedUntil = time.Now().Add(delay)
	time.AfterFunc(delay, run)
}

// backOffIfCrowded treats a slow attempt as a lost race if the lock has many holders. Each write then costs the API
// server much time, so more concurrent ones would slow it further.
func (v *View) backOffIfCrowded(began time.Time) {
	if lock := v.Latest(); lock == nil || !v.isCrowded(lock) {
		return
	}
	v.recordLostRace()
	v.batcher.mu.Lock()
	defer v.batcher.mu.Unlock()
	v.batcher.rhythm = v.batcher.rhythm.after(began, time.Now(), true)
}

// runAttempt makes one attempt to store the pending changes. It reports whether they need another.
func (v *View) runAttempt(last bool) (again bool) {
	b := &v.batcher
	batch := b.take(nil)
	if len(batch) == 0 {
		return false
	}
	lock := v.Latest()
	mustRead := v.IsStale(lock) || v.hasOtherWriters()
	if mustRead {
		read, err := send(batch, v.fetch)
		if err != nil {
			b.fail(batch, err)
			return false
		}
		// Changes that have arrived during the read join the batch. One of them can release a hold that was granted after the
		// read, and would find it missing in that version. So the batch is fixed first, and the version is chosen afterwards.
		batch = b.take(batch)
		lock = cmp.Or(v.Latest(), read.Lock)
	}
	wasCurrent := mustRead || time.Since(v.lastResponse()) < justObserved
	next, written := b.apply(batch, lock)
	var stored *v1alpha1.DistLock
	var err error
	began := time.Now()
	if len(written) > 0 {
		stored, err = send(written, func(ctx context.Context, conn *transport.Conn, timeout time.Duration) (*v1alpha1.DistLock, error) {
			return v.Write(ctx, conn, lock, next.Status, timeout)
		})
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(written) > 0 && (err == nil || apierrors.IsConflict(err)) {
		lostRace := err != nil && wasCurrent && v.isCrowded(lock)
		if lostRace {
			v.recordLostRace()
		}
		b.rhythm = b.rhythm.after(began, time.Now(), lostRace)
		b.recordResponse(batch)
	}
	again = apierrors.IsConflict(err) && !last
	for _, m := range written {
		m.settle(stored, err, again, len(written) > 1)
	}
	if !again {
		v.endUnwritten(batch)
	}
	b.pending = slices.Concat(batch, b.pending)
	return again
}

// take returns the changes for the next write: those that it has returned before, and the pending ones.
func (b *batcher) take(taken []*submission) []*submission {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.DeleteFunc(slices.Concat(taken, b.pending), (*submission).hasEnded)
	slices.SortStableFunc(all, func(x, y *submission) int { return cmp.Compare(x.Kind, y.Kind) })
	n := slices.IndexFunc(all, func(m *submission) bool { return m.alone })
	if n < 0 {
		b.pending = nil
		return all
	}
	b.pending = slices.Concat(all[:n], all[n+1:])
	return []*submission{all[n]}
}

// send makes a request for a batch. The request is canceled once all of its callers have left.
func send[T any](batch []*submission, request func(context.Context, *transport.Conn, time.Duration) (T, error)) (T, error) {
	first := batch[max(slices.IndexFunc(batch, func(m *submission) bool { return m.Kind == Release }), 0)]
	ctx, cancel := context.WithCancel(context.WithoutCancel(first.ctx))
	defer cancel()
	go func() {
		for _, m := range batch {
			retry.Await(ctx, m.done)
		}
		cancel()
	}()
	return request(ctx, first.Conn, first.Timeout)
}

func (b *batcher) fail(batch []*submission, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range batch {
		m.end(err)
	}
}

// apply returns the state after the changes, and those that are part of it.
func (b *batcher) apply(batch []*submission, lock *v1alpha1.DistLock) (state protocol.State, written []*submission) {
	b.mu.Lock()
	defer b.mu.Unlock()
	state, err := protocol.StateOf(lock)
	blocked := false // a standby request does not fit, and later ones may not pass it (rule: order)
	for _, m := range batch {
		switch {
		case m.ended, m.Kind == Standby && blocked:
			continue
		case err != nil:
			m.end(err)
			continue
		}
		next, declined := m.Apply(lock, state)
		m.result.Err = declined
		if declined != nil {
			blocked = m.Kind == Standby
			continue
		}
		// From here on, the write can be stored. A caller whose context ends before the response must learn that.
		m.result.Uncertain = true
		state = next
		written = append(written, m)
	}
	return state, written
}

// recordResponse records that a write has succeeded or lost against another.
func (b *batcher) recordResponse(batch []*submission) {
	for _, m := range slices.Concat(batch, b.pending) {
		m.result.Delayed = time.Now()
	}
}

// settle handles the result of a write that included the change. A policy can reject a combination of
// changes that it allows separately, so each change of a rejected batch gets its own write.
func (m *submission) settle(stored *v1alpha1.DistLock, err error, again, combined bool) {
	if m.ended {
		return
	}
	refused := transport.Refused(err)
	m.result.Uncertain = err != nil && !refused
	if refused && m.Refused != nil {
		m.Refused()
	}
	switch {
	case err == nil:
		m.result.Stored = stored
		m.end(nil)
	case combined && retry.Rejected(err) && m.causesWrite():
		m.alone = true
	case !again:
		m.end(err)
	}
}

// endUnwritten ends the changes that a batch has left out. Standby changes keep waiting for the client's
// next release. If it has no hold left, the first of them leaves to obtain one.
func (v *View) endUnwritten(batch []*submission) {
	needsHold := !v.isHeldByClient()
	for _, m := range batch {
		switch {
		case m.ended:
		case m.Kind == Standby && (needsHold || time.Until(m.Until) <= 0):
			needsHold = false
			m.end(ErrNotWritten)
		case m.Kind != Standby && m.result.Err != nil:
			m.end(m.result.Err)
		}
	}
}

func (b *batcher) hasStandby() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.pending, func(m *submission) bool { return m.Kind == Standby && !m.ended })
}
