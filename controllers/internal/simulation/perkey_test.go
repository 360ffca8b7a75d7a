package simulation

import (
	"fmt"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Existing keys follow their parent to a hub.
func TestPerKey_FollowsParentToHub(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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

// createKeyLate delays one creation of the key a.1. Meanwhile the other replica creates that key, and evicts it after its
// use. The late key therefore lacks the token that its parent has saved. stall is how long the watches on locks stop before it
// is stored.
func (w *world) createKeyLate(stall time.Duration) {
	w.local.createLock("b", spec{})
	w.withLocks(spec{PerKey: true, Remember: 1}, "a")
	w.local.raise("a", 1_000_000) // as after a restore
	for _, r := range w.local.replicas {
		r.options.Replica.Keys.Max = 8 // half of that number causes evictions
	}
	for i := range 4 {
		w.local.complete(request{kind: claim, locks: fmt.Sprint("a.done", i), once: "work"})
	}
	w.extraDelay = func(_ *connection, written client.Object) time.Duration {
		if _, isLock := written.(*v1alpha1.DistLock); !isLock {
			return 0
		}
		w.extraDelay = nil
		return 8 * time.Second
	}
	w.local.start(request{kind: claim, locks: "a.1"})
	w.within(5*time.Second, "the key is evicted", func() bool { return w.local.lock("a.1") == nil })
	for _, r := range w.local.replicas {
		r.informers["DistLock"].busyUntil = w.now + stall
	}
	w.within(8*time.Second, "the late creation is stored", func() bool { return w.local.lock("a.1") != nil })
}

// The first token of a key that was created late exceeds those of its predecessor, which the invariants check.
func TestPerKey_LateCreation(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a.1", "a.1,b", "b,a.1"} {
		for _, stall := range []time.Duration{0, 30 * time.Second} {
			t.Run(fmt.Sprintf("%s,stall=%s", locks, stall), func(t *testing.T) {
				forKinds(t, allKinds, func(w *world, kind requestKind) {
					w.createKeyLate(stall)
					next := w.local.submit(request{kind: kind, locks: locks})
					w.within(2*time.Minute, "the next holder starts", next.started)
				})
			})
		}
	}
}

// A new key is granted without delay while the watches on locks have stalled. The caches lack the parent's token, and the key.
func TestPerKey_FirstGrantDoesNotWaitForCache(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true}, "a")
		for _, r := range w.local.replicas {
			r.informers["DistLock"].busyUntil = w.now + 30*time.Second
		}
		w.local.raise("a", 1_000_000)
		first := w.local.submit(request{kind: kind, locks: "a.1"})
		w.within(2*time.Second, "the holder starts", first.started)
	})
}

// A key that exists is served as usual while the caches lack it, even if no further key fits. No replica tries to create it,
// because a quota counts a failed creation too.
func TestPerKey_ExistingKeyMissingFromCache(t *testing.T) {
	t.Parallel()
	for name, maxKeys := range map[string]int{"below the limit": 100, "at the limit": 1} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, boundKinds, func(w *world, kind requestKind) {
				w.withLocks(spec{PerKey: true, Remember: 1}, "a")
				w.local.complete(request{kind: claim, locks: "a.kept", once: "work"})
				for _, r := range w.local.replicas {
					r.options.Replica.Keys.Max = maxKeys
					r.informers["DistLock"].busyUntil = w.now + 5*time.Minute
				}
				must(w.local.create("admin", protocol.LockForKey(w.local.lock("a"), "a.1")))
				creations := 0
				w.extraDelay = func(_ *connection, written client.Object) time.Duration {
					if _, isLock := written.(*v1alpha1.DistLock); isLock && written.GetUID() == "" {
						creations++
					}
					return 0
				}
				holder := w.local.submit(request{kind: kind, locks: "a.1", duration: time.Minute})
				w.within(time.Second, "the holder starts", holder.started)
				next := w.local.submit(request{kind: kind, locks: "a.1"})
				w.within(2*time.Minute, "the next holder starts", next.started)
				if holder.outcome != succeeded || creations != 0 {
					w.failf("holder %s after %d creations; want it to succeed without any", holder.outcome, creations)
				}
			})
		})
	}
}

// A new key has the current settings of its parent, although the caches still have the earlier ones.
func TestPerKey_CreatedFromCurrentParent(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true}, "a")
		for _, r := range w.local.replicas {
			r.informers["DistLock"].busyUntil = w.now + 30*time.Second
		}
		w.local.editSpec("a", func(s *spec) { s.Remember = 5 })
		w.local.start(request{kind: kind, locks: "a.1"})
		if remember := w.local.lock("a.1").Spec.Remember; remember != 5 {
			w.failf("the key has remember %d, want 5", remember)
		}
	})
}

// The parent saves a token while the creation of a key is in flight, and the caches show neither. The key's first holder
// must still get a greater token, or a fenced resource would reject its writes.
func TestPerKey_ParentRaisedBehindStalledCache(t *testing.T) {
	t.Parallel()
	const savedToken = 1_000_000
	for _, locks := range []string{"a.1", "b,a.1"} {
		t.Run(locks, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.local.createLock("b", spec{})
				w.withLocks(spec{PerKey: true}, "a")
				for _, r := range w.local.replicas {
					r.informers["DistLock"].busyUntil = w.now + 30*time.Second
				}
				isCreating := false
				w.extraDelay = func(_ *connection, written client.Object) time.Duration {
					if _, isLock := written.(*v1alpha1.DistLock); !isLock || written.GetUID() != "" {
						return 0
					}
					isCreating = true
					return 2 * time.Second
				}
				first := w.local.submit(request{kind: kind, locks: locks})
				w.within(time.Second, "the creation is sent", func() bool { return isCreating })
				w.local.raise("a", savedToken)
				w.within(2*time.Minute, "the holder starts", first.started)
				if first.started() && first.runs[0].token <= savedToken {
					w.failf("the holder has the token %d, want more than the parent's %d", first.runs[0].token, savedToken)
				}
			})
		})
	}
}

// A free key is kept for the multi-lock request that waits for it, which might not get it back at the limit on keys.
func TestPerKey_RequestedKeyIsKept(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.keyRetention = 10 * time.Second
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "b", duration: time.Hour})
		w.local.queue(request{kind: claim, locks: "a.1,b"})
		key := w.local.lock("a.1")
		w.runFor(30 * time.Second)
		w.within(0, "the key was never deleted", func() bool { return w.local.lock("a.1") != nil && w.local.lock("a.1").UID == key.UID })
	})
}

// A held key is never deleted, even if its retention has passed by the end of the reconcile that finds it in use.
func TestPerKey_HeldKeyOutlastsRetention(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.keyRetention = -time.Nanosecond // virtual time does not advance between two statements
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: time.Hour})
		w.staysWaiting(20*time.Second, w.local.submit(request{kind: claim, locks: "a.1"}))
	})
}
