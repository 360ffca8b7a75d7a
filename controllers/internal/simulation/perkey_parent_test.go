package simulation

import (
	"errors"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// A namespace that a lock does not allow can't create its keys.
func TestPerKey_DisallowedNamespaceCreatesNoKey(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.queue(request{kind: claim, locks: "a.1", guest: true})
		w.within(0, "the key does not exist", func() bool { return w.local.lock("a.1") == nil })
	})
}

// A key whose update is rejected grants nothing to a namespace that its parent no longer allows.
func TestPerKey_NoGrantWhileBehindParent(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
	for _, perKey := range []bool{true, false} {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
			w.local.complete(request{kind: claim, locks: "a.1"})
			w.local.editSpec("a", func(s *spec) { *s = spec{PerKey: perKey} })
			w.within(2*time.Second, "the key allows no namespace", func() bool { return len(w.local.lock("a.1").Spec.AllowedNamespaces) == 0 })
		})
	}
}

// A parent is not granted, alone or with another lock, which it does not block. Its keys are. The waiter starts once the lock
// is no longer a parent.
func TestPerKey_ParentIsNotGranted(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a", "b,a"} {
		forKinds(t, boundKinds, func(w *world, kind requestKind) {
			s := &scene{world: w}
			w.local.createLock("b", spec{})
			s.lock(spec{PerKey: true}, "a")
			w.local.start(request{kind: claim, locks: "b", duration: time.Minute})
			waiter := w.local.submit(request{kind: kind, locks: locks})
			w.staysWaiting(10*time.Minute, waiter)
			w.local.complete(request{kind: kind, locks: "a.1"})
			w.local.complete(request{kind: kind, locks: "b"})
			if c, isClaim := waiter.object.(*v1alpha1.LockClaim); isClaim && !strings.Contains(lockclaim.Condition(latest(w.local, c)).Message, "spec.perKey") {
				w.failf("the claim says %q", lockclaim.Condition(latest(w.local, c)).Message)
			}
			s.follow(remedy.RequestKey, func([]string) { w.local.editSpec("a", func(l *spec) { l.PerKey = false }) })
			w.within(5*time.Second, "the waiter starts", waiter.started)
		})
	}
}

// The claims that were waiting for a missing lock learn that it is a parent, and the metric keeps counting all of them.
func TestPerKey_MissingLockBecomesParent(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.startControllers()
		var last *request
		for range 40 {
			last = w.local.submit(request{kind: claim, locks: "a"})
		}
		w.runFor(5 * time.Second)
		w.local.createLock("a", spec{PerKey: true})
		w.runFor(20 * time.Minute)
		shown := lockclaim.Condition(latest(w.local, last.object.(*v1alpha1.LockClaim)))
		waiters := w.local.scrape()[`distlock_missing_lock_waiters{lock="a",namespace="app"}`]
		if shown.Reason != v1alpha1.ReasonLockNotFound || !strings.Contains(shown.Message, "spec.perKey") || waiters != 40 {
			w.failf("the claim has %+v, and the metric counts %v waiters", shown, waiters)
		}
	})
}

// A stored parent can have a holder, which keeps its hold, and which doctor names. It hands the lock over to nobody.
func TestPerKey_HolderOfNewParent(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		s := &scene{world: w}
		s.lock(spec{}, "a")
		holder := w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		waiter := w.local.queue(request{kind: job, locks: "a", timeout: 120})
		w.local.editSpec("a", func(l *spec) { l.PerKey = true })
		w.runFor(time.Second)
		if said := s.user.said(); !strings.Contains(said, "blocks none of its keys") {
			w.failf("nothing names the holder:\n%s", said)
		}
		w.within(3*time.Minute, "the waiter times out", func() bool { return waiter.outcome == v1alpha1.ReasonWaitTimeout })
		w.within(0, "the holder has succeeded", func() bool { return holder.outcome == succeeded })
	})
}

// A multi-lock request gives up the locks that it has collected when another of its locks becomes a parent.
func TestPerKey_ParentDuringCollection(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "b", duration: 5 * time.Second})
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		both := w.local.submit(request{kind: claim, locks: "b,a", ahead: 600})
		w.runFor(10 * time.Second)
		w.within(0, "the request has collected b", func() bool { return len(w.local.lock("b").Status.Holders) == 1 })
		w.local.editSpec("a", func(s *spec) { s.PerKey = true })
		w.local.start(request{kind: claim, locks: "b"})
		w.staysWaiting(2*time.Minute, both)
	})
}

// A member does not pass a request for a parent on to its hub, where that request would block the other clusters.
func TestPerKey_ParentInMember(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withHubLock(spec{})
		w.local.editSpec("a", func(s *spec) { s.PerKey = true })
		w.staysWaiting(time.Minute, w.local.submit(request{kind: job, locks: "a"}))
		w.within(0, "the hub has no claim", func() bool { return len(w.hub.list("LockClaim")) == 0 })
	})
}

// A Job that is resumed without a hold is suspended, also if it names a parent.
func TestPerKey_JobRunsWithoutParent(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		intruder := w.local.submit(request{kind: job, locks: "a"})
		intruder.controller.run = func(*pod) {}
		w.runFor(5 * time.Second)
		intruder.editJob(func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
		w.within(10*time.Second, "the Job is suspended", func() bool { return *intruder.storedJob().Spec.Suspend })
		w.within(0, "the parent has no holder", func() bool { return len(w.local.lock("a").Status.Holders) == 0 })
	})
}

// A key that was stored with a user's settings loses only its owner, and is kept. Its unedited sibling is deleted as idle.
func TestPerKey_EditedKeyIsDetached(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true, Capacity: new(int32(3))}, "a")
		w.local.complete(request{kind: claim, locks: "a.edited"})
		w.local.complete(request{kind: claim, locks: "a.plain"})
		token := w.local.lock("a.edited").Status.FencingToken
		w.local.editSpec("a.edited", func(s *spec) { s.Capacity = new(int32(1)) })
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(5)) })
		w.within(2*time.Hour, "the unedited key is deleted", func() bool { return w.local.lock("a.plain") == nil })
		w.runFor(time.Hour)
		key := w.local.lock("a.edited")
		if key == nil || len(key.OwnerReferences) > 0 || *key.Spec.Capacity != 1 || key.Status.FencingToken != token {
			w.failf("the edited key is %+v", key)
		}
	})
}

// While a policy keeps the controller from detaching an edited key, that key is granted with its own settings, and is not
// deleted as idle.
func TestPerKey_DetachingIsRejected(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{PerKey: true, Capacity: new(int32(3))}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.intercept = func(_ *connection, op operation) error {
			if op.verb == "update" && op.kind == "DistLock" {
				return invalid(errors.New("denied by a policy"))
			}
			return nil
		}
		w.local.editSpec("a.1", func(s *spec) { s.Capacity = new(int32(1)) })
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.runFor(90 * time.Minute)
		w.intercept = nil
		w.within(time.Minute, "the key is detached", func() bool {
			key := w.local.lock("a.1")
			return key != nil && len(key.OwnerReferences) == 0 && *key.Spec.Capacity == 1
		})
	})
}

// A key that an application holds has no request, and still follows a recreated parent at once, because clients read only the key.
func TestPerKey_RecreatedParent(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true, Capacity: new(int32(3))}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		holder := w.local.start(request{kind: kind, locks: "a.1", duration: time.Minute})
		w.runFor(time.Second)
		w.local.recreate("a")
		w.within(time.Second, "the key has its new owner", func() bool {
			return w.local.lock("a.1").OwnerReferences[0].UID == w.local.lock("a").UID
		})
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(1)) })
		w.staysWaiting(30*time.Second, w.local.submit(request{kind: claim, locks: "a.1"}))
		w.within(time.Minute, "the holder has succeeded", func() bool { return holder.outcome == succeeded })
	})
}
