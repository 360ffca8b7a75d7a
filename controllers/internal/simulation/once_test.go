package simulation

import (
	"testing"
	"time"
)

func TestAHandoverDoesNotRepeatFinishedWork(t *testing.T) {
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 10}, "a")
		w.local.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}

func TestAMemberDoesNotRepeatWorkThatAProgramFinishedAtTheHub(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{Remember: 10})
		w.hub.start(request{kind: program, locks: "a", once: "w", duration: 5 * time.Second})
		w.local.submit(request{kind: kind, locks: "a", once: "w"})
	})
}
