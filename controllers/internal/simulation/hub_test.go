package simulation

import (
	"testing"
	"time"
)

func TestAMemberWhoseTokensAreAheadOfTheHubBlocksNoOtherCluster(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.local.raise("a", 900_000)
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		if w.runFor(10 * time.Second); w.writes > 50 {
			w.failf("%d writes in 10 seconds", w.writes)
		}
		w.hub.start(request{kind: claim, locks: "a"})
		w.hub.raise("a", 900_000)
		w.within(time.Minute, "the waiter starts after the raise", waiter.started)
	})
}
