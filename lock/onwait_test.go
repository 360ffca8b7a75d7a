package lock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// toldOf is an option that hands on what a request is told while it waits.
func toldOf() (lock.Option, <-chan lock.Waiting) {
	told := make(chan lock.Waiting, 100)
	return lock.OnWait(func(w lock.Waiting) { told <- w }), told
}

// untilTold returns what a request is told when it has a place.
func untilTold(t *testing.T, told <-chan lock.Waiting, place int) lock.Waiting {
	t.Helper()
	limit := time.After(patience)
	for {
		select {
		case w := <-told:
			if w.Place == place {
				return w
			}
		case <-limit:
			t.Fatalf("is never told that it has place %d", place)
		}
	}
}

// OnWait reports the queue position and the holder.
func TestOnWait_ReportsPositionAndHolder(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	startController(t, ns)
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	stored := read(t, l).Status.Holders[0]
	first, second := newProgram(t, ns), newProgram(t, ns)
	tellFirst, toldFirst := toldOf()
	waitsFirst := acquire(t, first, "ledger", tellFirst)
	w := untilTold(t, toldFirst, 1)
	if w.HeldBy == "" || !strings.HasPrefix(strings.TrimPrefix(h.Owner(), "client/"), w.HeldBy) || w.Holders != 1 || !w.Since.Equal(stored.AcquireTime.Time) {
		t.Errorf("told %+v, while it is held by %+v", w, stored)
	}
	tellSecond, toldSecond := toldOf()
	waitsSecond := acquire(t, second, "ledger", tellSecond)
	if w := untilTold(t, toldSecond, 2); w.Waiting != 2 {
		t.Errorf("told %+v", w)
	}
	fixture.Must(t, h.Release(t.Context()))
	h = waitsFirst.hold(t)
	untilTold(t, toldSecond, 1)
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, waitsSecond.hold(t).Release(t.Context()))
}

// OnWait costs one additional read.
func TestOnWait_CostsOneRead(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60}) // who waits reads after 15 seconds
		p := newProgram(t, ns)
		h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		tell, told := toldOf()
		waits := acquire(t, p, "ledger", tell)
		if w := untilTold(t, told, 0); w.HeldBy == "" { // there is no controller
			t.Errorf("told %+v", w)
		}
		if n := count(p.taken(), "GET distlocks"); n != 3 {
			t.Errorf("%d reads, and without OnWait it is 2", n)
		}
		fixture.Must(t, h.Release(t.Context()))
		fixture.Must(t, waits.hold(t).Release(t.Context()))
	})
}

// OnWait rejects a nil callback, LocalTurns and AcquireAll.
func TestOnWait_InvalidCombinations(t *testing.T) {
	t.Parallel()
	p := newProgram(t, namespace(t))
	tell, _ := toldOf()
	_, none := p.Acquire(t.Context(), "ledger", lock.OnWait(nil))
	_, turns := p.Acquire(t.Context(), "ledger", tell, lock.LocalTurns(time.Second))
	_, several := p.AcquireAll(t.Context(), []string{"disk", "ledger"}, tell)
	for _, err := range []error{none, turns, several} {
		if err == nil || !strings.HasPrefix(err.Error(), "lock.OnWait") {
			t.Errorf("got %v", err)
		}
	}
}
