package simulation

import (
	"testing"
	"time"
)

// A run that lasts longer than minHoldSeconds starts no cooldown.
func TestCooldown_NoneAfterLongRun(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{MinHoldSeconds: 60}, "a")
		holder := w.local.start(request{kind: kind, locks: "a", duration: 70 * time.Second})
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		w.within(2*time.Minute, "the holder ends", holder.ended)
		w.within(2*time.Second, "the waiter starts", waiter.started)
	})
}
