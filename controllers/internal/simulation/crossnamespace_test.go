package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A waiter from another namespace stays queued while a replica lags.
func TestCrossNamespace_LaggingReplica(t *testing.T) {
	t.Parallel()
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

// Run-once records do not reveal a lock to a namespace that it does not allow.
func TestCrossNamespace_RunOnceRecordsAreInvisible(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Remember: 3, AllowedNamespaces: []string{"other"}}, "a")
		w.local.complete(request{kind: kind, locks: "a", once: "schema"})
		guest := w.local.submit(request{kind: kind, locks: "a", once: "schema", guest: true, timeout: 5})
		w.within(time.Minute, "the request ends", guest.ended)
		if guest.outcome != v1alpha1.ReasonWaitTimeout {
			w.failf("the request ended as %s", guest.outcome)
		}
	})
}
