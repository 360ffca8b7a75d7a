package simulation

import (
	"testing"
	"time"
)

// A waiter from another namespace stays queued while a replica lags.
func TestCrossNamespace_LaggingReplica(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
		w.local.start(request{kind: program, locks: "a", duration: time.Minute})
		w.local.replicas[1].informers[string(kind)].busyUntil = w.now + time.Minute
		w.local.submit(request{kind: kind, locks: "a", guest: true})
		queued := func() bool { return len(w.local.lock("a").Status.Queue) == 1 }
		w.within(time.Second, "the waiter is queued", queued)
		if w.runUntil(30*time.Second, func() bool { return !queued() }) {
			w.failf("the waiter was dropped from the stored queue")
		}
	})
}
