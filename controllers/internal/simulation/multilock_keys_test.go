package simulation

import (
	"testing"
	"time"
)

// A multi-lock request gets no local hold on a key that another cluster holds, although the key has not followed its
// parent to the hub yet.
func TestMultiLock_KeyIsBehindMovedParent(t *testing.T) {
	t.Parallel()
	for name, delayKey := range map[string]func(*cluster){
		"update is rejected": func(c *cluster) { c.forbidLockWrites("denied by a policy") },
		"watch has stalled":  func(c *cluster) { c.delayWatch("DistLock", time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.addHub()
				w.local.createLock("b", spec{})
				w.withLocks(spec{PerKey: true}, "a")
				w.local.complete(request{kind: claim, locks: "a.1"})
				delayKey(w.local)
				w.moveToHub("a")
				w.hub.start(request{kind: claim, locks: "a.1", duration: time.Hour})
				w.staysWaiting(20*time.Second, w.local.submit(request{kind: claim, locks: "a.1,b"}))
				w.local.start(request{kind: claim, locks: "b"})
			})
		})
	}
}

// A partial hold keeps a key from following its parent to a hub, so the request gives it up, and blocks no other lock.
func TestMultiLock_ParentMovesDuringCollection(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.addHub()
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "b", duration: 20 * time.Second})
		both := w.local.submit(request{kind: claim, locks: "a.1,b", ahead: 600})
		w.runFor(10 * time.Second)
		w.within(0, "the request has collected the key", func() bool { return len(w.local.lock("a.1").Status.Holders) == 1 })
		w.moveToHub("a")
		w.staysWaiting(20*time.Second, both)
		w.local.start(request{kind: claim, locks: "a.1"})
		w.local.start(request{kind: claim, locks: "b"})
	})
}

// A multi-lock request is served although the watches have missed a change to the parent of its key.
func TestMultiLock_ParentChangesBehindStalledWatch(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.local.delayWatch("DistLock", 10*time.Minute)
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
		w.within(30*time.Second, "the request starts", w.local.submit(request{kind: claim, locks: "a.1,b"}).started)
	})
}

// A key outlives its deleted parent until the garbage collector removes it, and still serves a multi-lock request.
func TestMultiLock_ParentOfKeyIsDeleted(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.local.createLock("b", spec{})
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: 10 * time.Second})
		both := w.local.submit(request{kind: claim, locks: "a.1,b"})
		must(w.local.delete("admin", w.local.lock("a")))
		w.within(15*time.Second, "the request starts", both.started)
	})
}
