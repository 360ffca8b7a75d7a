package simulation

import (
	"errors"
	"testing"
	"time"
)

// A namespace that a lock does not allow can't create its keys.
func TestPerKey_DisallowedNamespaceCreatesNoKey(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.queue(request{kind: claim, locks: "a.1", guest: true})
		w.within(0, "the key does not exist", func() bool { return w.local.lock("a.1") == nil })
	})
}

// A key whose update is rejected grants nothing to a namespace that its parent no longer allows.
func TestPerKey_NoGrantWhileBehindParent(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "update" && op.kind == "DistLock" {
				return invalid(errors.New("denied by a policy"))
			}
			return nil
		}
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
		w.staysWaiting(10*time.Second, w.local.submit(request{kind: claim, locks: "a.1", guest: true}))
	})
}

// A request for a key starts as soon as its parent is created, or begins to allow keys.
func TestPerKey_ParentArrivesLater(t *testing.T) {
	for _, exists := range []bool{false, true} {
		withOneReplica(t, func(w *world) {
			if exists {
				w.local.createLock("a", spec{})
			}
			w.startControllers()
			waiter := w.local.submit(request{kind: claim, locks: "a.1"})
			w.staysWaiting(time.Minute, waiter)
			if exists {
				w.local.editSpec("a", func(s *spec) { s.PerKey = true })
			} else {
				w.local.createLock("a", spec{PerKey: true})
			}
			w.within(2*time.Second, "the claim is granted", waiter.started)
		})
	}
}

// An idle key stops allowing a namespace with its parent, because a client reads only the key.
func TestPerKey_IdleKeyFollowsParent(t *testing.T) {
	for _, perKey := range []bool{true, false} {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
			w.local.complete(request{kind: claim, locks: "a.1"})
			w.local.editSpec("a", func(s *spec) { *s = spec{PerKey: perKey} })
			w.within(2*time.Second, "the key allows no namespace", func() bool { return len(w.local.lock("a.1").Spec.AllowedNamespaces) == 0 })
		})
	}
}
