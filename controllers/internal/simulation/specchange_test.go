package simulation

import (
	"testing"
	"time"
)

// Removing the capacity while no controller is running admits one waiter at a time.
func TestSpecChange_CapacityRemovedWithoutController(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(1))}, "a")
		for range 4 {
			w.local.submit(request{kind: program, locks: "a", duration: 10 * time.Second})
		}
		w.runFor(5 * time.Second)
		w.local.crashControllers()
		w.local.editSpec("a", func(s *spec) { s.Capacity = nil })
		w.within(time.Minute, "all programs run", func() bool { return len(w.runs) == 4 })
	})
}

// Raising the capacity admits the next waiter immediately.
func TestSpecChange_CapacityRaised(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Capacity: new(int32(1))}, "a")
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		w.staysWaiting(10*time.Second, waiter)
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(2)) })
		w.within(2*time.Second, "the waiter starts", waiter.started)
	})
}

// Removing the capacity keeps the Shared holds, and makes the waiters Exclusive.
func TestSpecChange_CapacityRemoved(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Capacity: new(int32(2))}, "a")
		short := w.local.start(request{kind: kind, locks: "a", duration: 20 * time.Second})
		long := w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		first := w.local.submit(request{kind: kind, locks: "a", duration: 20 * time.Second})
		w.runFor(2 * time.Second)
		second := w.local.submit(request{kind: kind, locks: "a"})
		w.runFor(2 * time.Second)
		w.local.editSpec("a", func(s *spec) { s.Capacity = nil })
		w.staysWaiting(50*time.Second, first)
		w.within(15*time.Second, "the first waiter starts", first.started)
		w.staysWaiting(19*time.Second, second)
		w.expectRuns(short, long, first, second)
	})
}

// Adding a capacity keeps the Exclusive hold, and makes the waiters Shared.
func TestSpecChange_CapacityAdded(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		first := w.local.submit(request{kind: kind, locks: "a", duration: time.Minute})
		second := w.local.submit(request{kind: kind, locks: "a", duration: time.Minute})
		w.runFor(5 * time.Second)
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(2)) })
		w.staysWaiting(50*time.Second, first)
		w.within(15*time.Second, "both waiters run", func() bool { return first.isRunning() && second.isRunning() })
	})
}

// The value of minHoldSeconds at the end of the hold applies, and lowering it shortens a cooldown.
func TestSpecChange_MinHold(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{MinHoldSeconds: 600}, "a")
		w.local.start(request{kind: kind, locks: "a", duration: 5 * time.Second})
		w.local.editSpec("a", func(s *spec) { s.MinHoldSeconds = 0 })
		w.local.start(request{kind: kind, locks: "a", duration: 5 * time.Second})
		w.local.editSpec("a", func(s *spec) { s.MinHoldSeconds = 600 })
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		w.staysWaiting(2*time.Minute, waiter)
		w.local.editSpec("a", func(s *spec) { s.MinHoldSeconds = 60 })
		w.within(2*time.Second, "the waiter starts", waiter.started)
	})
}

// A changed maxHoldSeconds applies to the current hold, and counts from its start.
func TestSpecChange_MaxHold(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(60))}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Minute})
		revoked := func() bool { return w.local.lock("a").Status.Holders[0].RevokeTime != nil }
		for _, limit := range []*int32{new(int32(150)), nil} {
			w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = limit })
			if w.runUntil(2*time.Minute, revoked) {
				w.failf("the hold was revoked before its limit")
			}
		}
		w.local.editSpec("a", func(s *spec) { s.MaxHoldSeconds = new(int32(200)) })
		w.within(time.Second, "the hold is revoked", revoked)
	})
}
