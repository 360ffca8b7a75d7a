package lock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// forwardReports is an option that forwards each OnWait report.
func forwardReports() (lock.Option, <-chan lock.Waiting) {
	told := make(chan lock.Waiting, 100)
	return lock.OnWait(func(w lock.Waiting) { told <- w }), told
}

// untilPosition returns the OnWait report for a queue position.
func untilPosition(t *testing.T, told <-chan lock.Waiting, place int) lock.Waiting {
	t.Helper()
	limit := time.After(waitTimeout)
	for {
		select {
		case w := <-told:
			if w.Place == place {
				return w
			}
		case <-limit:
			t.Fatalf("position %d was never reported", place)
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
	tellFirst, toldFirst := forwardReports()
	waitsFirst := acquire(t, first, "ledger", tellFirst)
	w := untilPosition(t, toldFirst, 1)
	if w.HeldBy == "" || !strings.HasPrefix(strings.TrimPrefix(h.Owner(), "client/"), w.HeldBy) || w.Holders != 1 || !w.Since.Equal(stored.AcquireTime.Time) {
		t.Errorf("reported %+v, while it is held by %+v", w, stored)
	}
	tellSecond, toldSecond := forwardReports()
	waitsSecond := acquire(t, second, "ledger", tellSecond)
	if w := untilPosition(t, toldSecond, 2); w.Waiting != 2 {
		t.Errorf("reported %+v", w)
	}
	fixture.Must(t, h.Release(t.Context()))
	h = waitsFirst.hold(t)
	untilPosition(t, toldSecond, 1)
	fixture.Must(t, h.Release(t.Context()))
	fixture.Must(t, waitsSecond.hold(t).Release(t.Context()))
}

// OnWait costs one additional read.
func TestOnWait_CostsOneRead(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60}) // a waiter reads after 15 seconds
		p := newProgram(t, ns)
		h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		tell, told := forwardReports()
		waits := acquire(t, p, "ledger", tell)
		if w := untilPosition(t, told, 0); w.HeldBy == "" { // there is no controller
			t.Errorf("reported %+v", w)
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
	tell, _ := forwardReports()
	_, none := p.Acquire(t.Context(), "ledger", lock.OnWait(nil))
	_, turns := p.Acquire(t.Context(), "ledger", tell, lock.LocalTurns(time.Second))
	_, several := p.AcquireAll(t.Context(), []string{"disk", "ledger"}, tell)
	for _, err := range []error{none, turns, several} {
		if err == nil || !strings.HasPrefix(err.Error(), "lock.OnWait") {
			t.Errorf("got %v", err)
		}
	}
}
