package simulation

import (
	"testing"
	"time"
)

// Removing the capacity while no controller is running admits one waiter at a time.
func TestSpecChange_CapacityRemovedWithoutController(t *testing.T) {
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
