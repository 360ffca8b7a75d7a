package lock_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// longTimeSlice is an option for a time slice that outlasts the test.
var longTimeSlice = lock.LocalTurns(time.Hour)

// queueLocalWaiters queues the given number of goroutines for a local turn, in order.
func queueLocalWaiters(t *testing.T, p *program, n int, options ...lock.Option) []*acquiring {
	t.Helper()
	all := make([]*acquiring, n)
	before := p.WaitForTurns()
	for i := range all {
		all[i] = acquire(t, p, "ledger", options...)
		fixture.Until(t, "waiting", func() bool { return p.WaitForTurns() == before+i+1 })
	}
	return all
}

// A hold is passed between goroutines in order, without a write.
func TestLocalTurns_FIFOWithoutWrites(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}) // no renewal is due meanwhile
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
		fixture.Must(t, err)
		all := queueLocalWaiters(t, p, 10, longTimeSlice)
		p.taken()
		for i, a := range all {
			a.stillWaits(t)
			fixture.Must(t, h.Release(t.Context()))
			next := a.hold(t)
			if next.Token() != h.Token() || next.Owner() != h.Owner() || next.Context().Err() != nil || time.Until(next.ValidUntil()) <= 0 {
				t.Errorf("turn %d: token %d after %d, %v", i, next.Token(), h.Token(), context.Cause(next.Context()))
			}
			wantIs(t, context.Cause(h.Context()), lock.ErrNotHeld)
			wantIs(t, h.Check(t.Context()), lock.ErrNotHeld)
			h = next
		}
		if asked := p.taken(); len(asked) > 0 {
			t.Errorf("unexpected requests %q", asked)
		}
		fixture.Must(t, h.Check(t.Context()))
		fixture.Must(t, h.Release(t.Context()))
		if !free(read(t, l)) {
			t.Error("it is not free after the last turn")
		}
		select {
		case <-h.Lost():
			t.Error("a released turn is reported as lost")
		default:
		}
	})
}

// A second release does not end the next turn.
func TestLocalTurns_SecondReleaseKeepsNextTurn(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	first, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 2, longTimeSlice)
	fixture.Must(t, first.Release(t.Context()))
	second := all[0].hold(t)
	fixture.Must(t, first.Release(t.Context()))
	fixture.Must(t, first.Complete(t.Context()))
	fixture.Must(t, second.Check(t.Context()))
	all[1].stillWaits(t)
	fixture.Must(t, second.Release(t.Context()))
	fixture.Must(t, all[1].hold(t).Release(t.Context()))
	fixture.Must(t, second.Release(t.Context()))
}

// The time slice ends during a turn, which continues. The other client gets the lock next, and then the remaining local
// waiters.
func TestLocalTurns_YieldsAfterTimeSlice(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
	startController(t, ns)
	clock := &lock.Clock{}
	p, q := newProgramWith(t, ns, clock), newProgram(t, ns)
	aSecond := lock.LocalTurns(time.Second)
	clock.Stop()
	h, err := p.Acquire(t.Context(), "ledger", aSecond)
	fixture.Must(t, err)
	mine := queueLocalWaiters(t, p, 3, aSecond)
	other := acquire(t, q, "ledger")
	fixture.Await(t, admin, l, "queued", queued(1))
	fixture.Must(t, h.Release(t.Context()))
	h = mine[0].hold(t)
	clock.Jump(time.Second, time.Second)
	fixture.Must(t, h.Check(t.Context()))
	p.taken()
	fixture.Must(t, h.Release(t.Context()))
	asked := p.taken()
	claimed, released := slices.Index(asked, "POST lockclaims"), slices.Index(asked, "PUT distlocks/status")
	if claimed < 0 || released < claimed {
		t.Errorf("the lock was released before the client had joined the queue: %q", asked)
	}
	between := other.hold(t)
	mine[1].stillWaits(t)
	fixture.Await(t, admin, l, "queued", queued(1)) // one queue entry for all
	fixture.Must(t, between.Release(t.Context()))
	again := mine[1].hold(t)
	if again.Token() <= between.Token() || between.Token() <= h.Token() {
		t.Errorf("tokens %d, %d, %d", h.Token(), between.Token(), again.Token())
	}
	fixture.Must(t, again.Release(t.Context()))
	fixture.Must(t, mine[2].hold(t).Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// busy makes ten goroutines of each client acquire the lock continuously, until the test stops them.
func busy(t *testing.T, slice time.Duration, programs ...*program) (turns *atomic.Int64, stop func()) {
	t.Helper()
	turns = &atomic.Int64{}
	var all sync.WaitGroup
	var stopped atomic.Bool
	var inside atomic.Int32
	for i := range 10 * len(programs) {
		all.Go(func() {
			for !stopped.Load() {
				err := programs[i/10].Do(t.Context(), "ledger", func(context.Context, *lock.Hold) error {
					if inside.Add(1) != 1 {
						t.Error("two turns overlap")
					}
					turns.Add(1)
					inside.Add(-1)
					return nil
				}, lock.LocalTurns(slice))
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	return turns, func() {
		stopped.Store(true)
		all.Wait()
	}
}

// Busy clients acquire the lock alternately.
func TestLocalTurns_BusyClientsAlternate_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	_, stop := busy(t, 10*time.Millisecond, newProgram(t, ns), newProgram(t, ns), newProgram(t, ns))
	defer stop()
	last, grants := int64(0), map[string]int{} // by the client
	fixture.Await(t, admin, l, "granted ten times to each", func(l *v1alpha1.DistLock) bool {
		if len(l.Status.Holders) == 0 || l.Status.Holders[0].FencingToken == last {
			return false
		}
		last = l.Status.Holders[0].FencingToken
		grants[l.Status.LastClient]++
		return len(grants) == 3 && slices.Min(slices.Collect(maps.Values(grants))) >= 10
	})
	t.Logf("grants: %v", grants)
	if most := slices.Max(slices.Collect(maps.Values(grants))); most > 30 {
		t.Errorf("one was granted the lock %d times, and another one ten times", most)
	}
}

// The waiters are not in the stored queue, so the holder can't see them.
func TestLocalTurns_YieldsWithoutController_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", steady)
	p, q := newProgram(t, ns), newProgram(t, ns)
	turns, stop := busy(t, 10*time.Millisecond, p)
	defer stop()
	for range 2 {
		before := turns.Load()
		fixture.Until(t, "busy", func() bool { return turns.Load() > before })
		fixture.Must(t, acquire(t, q, "ledger").hold(t).Release(t.Context()))
	}
}

// A busy client without competitors makes few writes.
func TestLocalTurns_UncontendedClientSendsFewWrites_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	turns, stop := busy(t, 10*time.Millisecond, p)
	p.awaitRequests(t, "GET distlocks", 20) // after each ten milliseconds it looks whether others wait
	fixture.Until(t, "busy for long", func() bool { return turns.Load() >= 1000 })
	asked := p.taken()
	if writes := count(asked, "PUT distlocks/status") + count(asked, "POST lockclaims"); writes > int(turns.Load()/50) { // all ten may be elsewhere for a moment
		t.Errorf("%d writes for %d turns", writes, turns.Load())
	}
	t.Logf("%d turns and %d requests", turns.Load(), len(asked))
	fixture.Must(t, acquire(t, q, "ledger").hold(t).Release(t.Context()))
	stop()
	untilNoClaims(t, ns)
}

// A goroutine that gives up does not affect the others.
func TestLocalTurns_CanceledWaiterDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := q.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 4, longTimeSlice)
	queue := fixture.Await(t, admin, l, "queued", queued(1)).Status.Queue
	for _, i := range []int{0, 2} {
		all[i].cancel()
		got := all[i].result(t)
		wantHeldBy(t, got.err, h)
		wantIs(t, got.err, context.Canceled)
	}
	if _, err := p.Acquire(t.Context(), "ledger", longTimeSlice, lock.Wait(time.Millisecond)); !errors.Is(err, lock.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	if now := read(t, l).Status.Queue; len(now) != 1 || now[0].Owner != queue[0].Owner {
		t.Errorf("the queue entry was %+v, and is %+v", queue, now)
	}
	fixture.Must(t, h.Release(t.Context()))
	h = all[1].hold(t)
	if h.Owner() != queue[0].Owner {
		t.Errorf("%s has the lock, not %s", h.Owner(), queue[0].Owner)
	}
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, all[3].hold(t).Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
}

// The last goroutine to give up also removes the client's queue entry.
func TestLocalTurns_LastCanceledWaiterLeavesQueue(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := q.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 2, longTimeSlice)
	fixture.Await(t, admin, l, "queued", queued(1))
	for _, a := range all {
		a.cancel()
		wantHeldBy(t, a.result(t).err, h)
	}
	fixture.Await(t, admin, l, "left", queued(0)) // a lagging controller may store the entry again
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, acquire(t, p, "ledger", longTimeSlice).hold(t).Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// The lock's settings determine whether a hold is passed between goroutines.
func TestLocalTurns_DependsOnLockSpec_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec  v1alpha1.DistLockSpec
		after time.Duration
	}{
		"cooldown after each grant":      {v1alpha1.DistLockSpec{MinHoldSeconds: 1}, 0},
		"the hold would be revoked soon": {v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))}, 31 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			lockIn(t, ns, "ledger", c.spec)
			startController(t, ns)
			clock := &lock.Clock{}
			p := newProgramWith(t, ns, clock)
			h, err := p.Acquire(t.Context(), "ledger", longTimeSlice, lock.Lease(5*time.Minute))
			fixture.Must(t, err)
			next := queueLocalWaiters(t, p, 1, longTimeSlice, lock.Lease(5*time.Minute))[0]
			clock.Jump(c.after, c.after)
			fixture.Must(t, h.Release(t.Context()))
			again := next.hold(t)
			if again.Token() == h.Token() {
				t.Error("the hold was passed on")
			}
			fixture.Must(t, again.Release(t.Context()))
		})
	}
}

// Closing the client ends the current turn.
func TestLocalTurns_CloseEndsTurn(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 2, longTimeSlice)
	releaseOnCancel(h)
	fixture.Must(t, p.Close(t.Context()))
	for _, a := range all {
		if got := a.result(t); got.err == nil {
			t.Error("it got a turn")
		}
	}
	<-h.Context().Done()
	wantIs(t, context.Cause(h.Context()), lock.ErrClosed)
	fixture.Must(t, h.Release(t.Context()))
	if !free(read(t, l)) {
		t.Error("it is not free")
	}
}

// All goroutines that are waiting for a turn learn that the lock does not exist.
func TestLocalTurns_MissingLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	p := newProgram(t, ns)
	heldUp, letGo := held()
	p.behave(heldUp)
	all := queueLocalWaiters(t, p, 3, longTimeSlice)
	letGo()
	for _, a := range all {
		wantIs(t, a.result(t).err, lock.ErrNoLock)
	}
}

// LocalTurns applies only to Exclusive holds.
func TestLocalTurns_ExclusiveOnly(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{Capacity: new(int32(2)), Remember: 1})
	p := newProgram(t, ns)
	for _, other := range []lock.Option{lock.Shared(), lock.Permits(1), lock.Once("a"), lock.LocalTurns(0)} {
		for _, options := range [][]lock.Option{{longTimeSlice, other}, {other, longTimeSlice}} {
			if _, err := p.Acquire(t.Context(), "ledger", options...); err == nil || !strings.Contains(err.Error(), "lock.LocalTurns") {
				t.Errorf("got %v", err)
			}
		}
	}
	if _, err := p.AcquireAll(t.Context(), []string{"ledger", "stock"}, longTimeSlice); err == nil || !strings.Contains(err.Error(), "lock.LocalTurns") {
		t.Errorf("several locks: got %v", err)
	}
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	if mode := read(t, l).Status.Holders[0].Mode; mode != v1alpha1.Exclusive {
		t.Errorf("the hold is %s", mode)
	}
	fixture.Must(t, h.Release(t.Context()))
}

// The first one ignores its context, and releases the lock when another program has it.
func TestLocalTurns_NoTurnAfterLoss_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", steady)
	startController(t, ns)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	all := queueLocalWaiters(t, p, 2, longTimeSlice)
	p.behave(unreachable)
	next := acquire(t, q, "ledger").hold(t)
	<-h.Lost()
	wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	all[0].stillWaits(t)
	p.behave(nil)
	wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	all[0].stillWaits(t)
	fixture.Must(t, next.Check(t.Context()))
	fixture.Must(t, next.Release(t.Context()))
	for _, a := range all {
		again := a.hold(t)
		if again.Token() <= next.Token() {
			t.Errorf("token %d after %d", again.Token(), next.Token())
		}
		fixture.Must(t, again.Release(t.Context()))
	}
	fixture.Await(t, admin, l, "free", free)
	untilNoClaims(t, ns)
}

// No turn begins under a revoked hold.
func TestLocalTurns_NoTurnAfterRevoke(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	p := newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
	fixture.Must(t, err)
	waiting := queueLocalWaiters(t, p, 1, longTimeSlice)[0]
	revoke(t, l)
	wantIs(t, h.Check(t.Context()), lock.ErrRevoked)
	<-h.Lost()
	fixture.Await(t, admin, l, "queued", queued(1))
	waiting.stillWaits(t) // until the first one has stopped
	fixture.Must(t, h.Release(t.Context()))
	again := waiting.hold(t)
	if again.Token() <= h.Token() {
		t.Errorf("token %d after %d", again.Token(), h.Token())
	}
	fixture.Must(t, again.Release(t.Context()))
	fixture.Await(t, admin, l, "free", free)
}

// A turn begins with at least half of the lease remaining.
func TestLocalTurns_TurnStartsWithHalfLease(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger", longTimeSlice)
		fixture.Must(t, err)
		for _, a := range queueLocalWaiters(t, p, 3, longTimeSlice) {
			clock.Jump(30*time.Second, 30*time.Second)
			fixture.Must(t, h.Release(t.Context()))
			h = a.hold(t)
			if h.Left() < 30*time.Second {
				t.Errorf("it began with %s", h.Left())
			}
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
