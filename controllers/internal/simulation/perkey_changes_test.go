package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// lockAdmission forbids each creation of a lock, and each update of its spec.
type lockAdmission struct {
	client.Client
	message string
}

func (a lockAdmission) Create(_ context.Context, o client.Object, _ ...client.CreateOption) error {
	return apierrors.NewForbidden(resourceOf(o), o.GetName(), errors.New(a.message))
}

func (a lockAdmission) Update(_ context.Context, o client.Object, _ ...client.UpdateOption) error {
	return apierrors.NewForbidden(resourceOf(o), o.GetName(), errors.New(a.message))
}

func (c *cluster) forbidLockWrites(message string) {
	for _, r := range c.liveReplicas() {
		r.options.Cluster.Client = lockAdmission{Client: r.options.Cluster.Client, message: message}
	}
}

func (c *cluster) allowLockWrites() {
	for _, r := range c.liveReplicas() {
		r.options.Cluster.Client = r.options.Cluster.Client.(lockAdmission).Client
	}
}

// While a key cannot be created, a script waits until its timeout. An application fails at once, but only at a limit.
func TestPerKey_CreationIsForbidden(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{"denied by a policy": v1alpha1.ReasonLockNotFound, "exceeded quota: locks": v1alpha1.ReasonTooManyKeys} {
		t.Run(message, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.withLocks(spec{PerKey: true}, "a")
				w.local.forbidLockWrites(message)
				application := w.local.startClient("application", "a.1").claims[0]
				script := w.local.submit(request{kind: claim, locks: "a.1", timeout: 10})
				w.within(20*time.Second, "the script ends", script.ended)
				reason := lockclaim.Reason(latest(w.local, application))
				if script.outcome != v1alpha1.ReasonWaitTimeout || reason != want {
					w.failf("the script has %q and the application %q, want WaitTimeout and %q", script.outcome, reason, want)
				}
			})
		})
	}
}

// An uninstall, which deletes the keys and prevents new ones, stops no running Job.
func TestPerKey_UninstallSparesRunningJob(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		holder := w.local.start(request{kind: job, locks: "a.1", duration: time.Hour})
		w.local.setUninstalling(new(metav1.Now()))
		w.local.forbidLockWrites("the CRD is terminating")
		w.local.deleteLock("a.1")
		w.runFor(time.Minute)
		w.within(0, "the Job is still running", holder.isRunning)
	})
}

// A waiter still times out while a policy keeps its key from following the parent.
func TestPerKey_UpdateIsForbidden(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.local.forbidLockWrites("denied by a policy")
		w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
		w.within(20*time.Second, "the waiter times out", w.local.submit(request{kind: claim, locks: "a.1", timeout: 10}).ended)
	})
}

// A key that outlasts its parent is still handed over.
func TestPerKey_ParentIsDeleted(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: 5 * time.Second})
		w.local.deleteLock("a")
		w.local.start(request{kind: claim, locks: "a.1"})
	})
}

// A namespace that the parent no longer allows gets no key, although the caches still have the earlier parent.
func TestPerKey_NamespaceRemovedBehindStalledWatch(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"a.used", "a.new"} {
		t.Run(key, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.withLocks(spec{PerKey: true, AllowedNamespaces: []string{guestNamespace}}, "a")
				w.local.complete(request{kind: claim, locks: "a.used"})
				w.local.delayWatch("DistLock", time.Minute)
				w.local.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
				if w.local.lock(key) == nil {
					w.local.complete(request{kind: claim, locks: key})
					w.within(0, "the new key allows no guest", func() bool {
						return !slices.Contains(w.local.lock(key).Spec.AllowedNamespaces, guestNamespace)
					})
				}
				w.staysWaiting(30*time.Second, w.local.submit(request{kind: claim, locks: key, guest: true}))
			})
		})
	}
}

// A key that has followed its parent to a hub also follows it back. Otherwise two locks would protect the same key.
func TestPerKey_FollowsParentBackFromHub(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.addHub()
		w.withLocks(spec{PerKey: true}, "a")
		w.local.complete(request{kind: claim, locks: "a.1"})
		w.moveToHub("a")
		w.runFor(time.Second)
		w.local.editSpec("a", func(s *spec) { s.Hub = nil })
		w.hub.crashControllers()
		w.runFor(time.Second)
		w.local.start(request{kind: claim, locks: "a.1"})
	})
}

// A new key at a hub accepts the hub's tokens, even if its local parent has a greater one.
func TestPerKey_HubKeyIgnoresLocalParentToken(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{PerKey: true}, func(w *world) {
		w.local.raise("a", 1_000_000)
		w.local.start(request{kind: claim, locks: "a.1"})
	})
}

// A busy key obeys its parent's lower capacity. Its holder keeps running.
func TestPerKey_FollowsLoweredCapacity(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{PerKey: true, Capacity: new(int32(3))}, "a")
		holder := w.local.start(request{kind: kind, locks: "a.1", duration: time.Minute})
		w.local.editSpec("a", func(s *spec) { s.Capacity = new(int32(1)) })
		w.runFor(time.Second)
		next := w.local.submit(request{kind: kind, locks: "a.1"})
		w.staysWaiting(45*time.Second, next)
		w.within(time.Minute, "both succeed", func() bool { return holder.outcome == succeeded && next.outcome == succeeded })
	})
}

// A key gets slots only when it is free. Until then it grants nothing although it has room, not even directly by a client.
func TestPerKey_DrainsForSlots(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a.1", "b,a.1"} {
		forKinds(t, allKinds, func(w *world, kind requestKind) {
			w.local.createLock("b", spec{})
			w.withLocks(spec{PerKey: true, Capacity: new(int32(2))}, "a")
			holder := w.local.start(request{kind: claim, locks: "a.1", duration: time.Minute})
			w.local.editSpec("a", func(s *spec) { s.Capacity, s.Slots = nil, []string{"a1", "a2"} })
			w.runFor(time.Second)
			next := w.local.submit(request{kind: kind, locks: locks, duration: 10 * time.Second})
			w.staysWaiting(50*time.Second, next)
			w.within(30*time.Second, "the waiter starts with a slot", func() bool { return next.started() && len(w.local.lock("a.1").Status.Slots) == 1 })
			w.within(0, "the holder has succeeded", func() bool { return holder.outcome == succeeded })
		})
	}
}

// A draining key tells its waiters why, and grants again if the change to its parent is undone.
func TestPerKey_DrainIsUndone(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{PerKey: true, Capacity: new(int32(2)), Remember: 5}, "a")
		w.local.start(request{kind: claim, locks: "a.1", duration: time.Minute})
		w.local.editSpec("a", func(s *spec) { s.Remember = 0 })
		w.runFor(time.Second)
		next := w.local.submit(request{kind: claim, locks: "a.1"})
		w.staysWaiting(10*time.Second, next)
		if message := lockclaim.Condition(latest(w.local, next.object.(*v1alpha1.LockClaim))).Message; !strings.Contains(message, "settings of its parent") {
			w.failf("the claim says %q", message)
		}
		w.local.editSpec("a", func(s *spec) { s.Remember = 5 })
		w.within(2*time.Second, "the waiter starts", next.started)
	})
}

// An edited key keeps serving if a policy only keeps the controller from detaching it.
func TestPerKey_RecordIsForbidden(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a.1", "a.1,b"} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{PerKey: true}, "a")
			w.local.createLock("b", spec{})
			w.local.complete(request{kind: claim, locks: "a.1"})
			w.local.forbidLockWrites("denied by a policy")
			w.local.editSpec("a.1", func(s *spec) { s.LockDelaySeconds = 1 })
			w.local.start(request{kind: claim, locks: locks})
		})
	}
}

// doctor quotes the rejection of a key's update, also to a multi-lock Job, which has no position in the key's queue.
func TestPerKey_RejectedUpdateIsReported(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a.1", "b,a.1"} {
		scenario(t, func(w *world) {
			s := &scene{world: w}
			w.local.createLock("b", spec{})
			s.lock(spec{PerKey: true}, "a")
			rejectUpdateOfKey(s)
			s.block(request{locks: locks})
			w.staysWaiting(time.Minute, s.blocked)
			s.follow(remedy.ExemptController, func([]string) { s.undo() })
			w.within(10*time.Second, "the Job starts", s.blocked.started)
		})
	}
}
