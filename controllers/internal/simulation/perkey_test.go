package simulation

import (
	"testing"
	"time"
)

// Existing keys follow their parent to a hub.
func TestPerKey_FollowsParentToHub(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.addHub()
		w.withLocks(spec{PerKey: true, Remember: 5}, "a")
		w.local.complete(request{kind: kind, locks: "a.1"})
		w.moveToHub("a")
		w.hub.start(request{kind: kind, locks: "a.1", duration: time.Minute})
		w.local.submit(request{kind: kind, locks: "a.1"})
	})
}

// Allowing a namespace wakes its waiters for new and existing keys.
func TestPerKey_NamespaceAllowed(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.complete(request{kind: kind, locks: "a.old"})
		w.local.submit(request{kind: kind, locks: "a.old", guest: true})
		w.local.submit(request{kind: kind, locks: "a.new", guest: true})
		w.runFor(time.Minute)
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
		w.within(time.Second, "both waiters start", func() bool { return len(w.runs) == 3 })
	})
}

// A removed namespace gets no new grant on an existing key.
func TestPerKey_NamespaceRemoved(t *testing.T) {
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
		holder := w.local.start(request{kind: kind, locks: "a.1", guest: true, duration: 20 * time.Second})
		w.local.complete(request{kind: kind, locks: "a.2", guest: true})
		for _, r := range w.local.replicas {
			r.informers["DistLock"].busyUntil = w.now + 5*time.Second
		}
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
		for _, key := range []string{"a.1", "a.2"} {
			w.local.submit(request{kind: kind, locks: key, guest: true, timeout: 60})
		}
		w.runFor(2 * time.Minute)
		if len(w.runs) != 2 || holder.outcome != succeeded {
			w.failf("%d runs, holder %s; want the holder to finish and no new run", len(w.runs), holder.outcome)
		}
	})
}
