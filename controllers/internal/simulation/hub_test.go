package simulation

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// A member whose tokens are ahead of the hub's blocks no other cluster.
func TestHub_MemberWithGreaterTokenBlocksNoOther(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.local.raise("a", 900_000)
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		w.runFor(10 * time.Second)
		if w.writes > 50 {
			w.failf("%d writes in 10 seconds", w.writes)
		}
		w.hub.start(request{kind: claim, locks: "a"})
		w.hub.raise("a", 900_000)
		w.within(time.Minute, "the waiter starts after the raise", waiter.started)
	})
}

// Readers in a member never get a greater token than the next writer.
func TestHub_WriterTokenExceedsEarlierReaders(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, firstWriter requestKind) {
		w.withHubLock(spec{})
		w.hub.raise("a", 1_000_000)
		w.hub.start(request{kind: firstWriter, locks: "a", duration: 5 * time.Second})
		for i := range 6 {
			w.local.submit(request{kind: boundKinds[i%2], locks: "a", mode: v1alpha1.Shared, duration: time.Minute})
		}
		w.within(15*time.Second, "all readers run together", func() bool { return len(w.runs) == 7 })
		w.hub.submit(request{kind: claim, locks: "a"})
		w.local.submit(request{kind: claim, locks: "a"})
	})
}

// Slots are shared as before after the lock moves to a hub.
func TestHub_SlotsAfterMove(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{Slots: []string{"a1", "a2", "a3"}})
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		w.local.start(request{kind: kind, locks: "a", permits: 2})
		w.local.submit(request{kind: kind, locks: "a", mode: v1alpha1.Exclusive})
	})
}

// A waiter in a lost member blocks no other waiter.
func TestHub_WaiterInLostMember(t *testing.T) {
	t.Parallel()
	for name, held := range map[string]time.Duration{"lost before its turn": 90 * time.Second, "granted before it counts as lost": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, holder requestKind) {
				w.withHubLock(spec{})
				w.hub.start(request{kind: holder, locks: "a", duration: held})
				w.local.submit(request{kind: job, locks: "a"})
				w.runFor(5 * time.Second)
				w.local.crashControllers()
				w.within(90*time.Second, "the next waiter starts", w.hub.submit(request{kind: claim, locks: "a"}).started)
			})
		})
	}
}

// A holder in a lost member keeps its lock.
func TestHub_HolderInLostMember(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.local.start(request{kind: kind, locks: "a", duration: 10 * time.Minute})
		w.local.crashControllers()
		w.hub.submit(request{kind: claim, locks: "a"})
		w.runFor(5 * time.Minute)
	})
}

// A slow hub does not delay a local lock.
func TestHub_SlowHubDoesNotDelayLocalLock(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{PerKey: true})
		w.withLocks(spec{}, "b")
		w.extraDelay = func(c *connection, _ client.Object) time.Duration {
			if c.remote {
				return 1500 * time.Millisecond
			}
			return 0
		}
		for i := range 30 {
			w.local.submit(request{kind: claim, locks: fmt.Sprint("a.", i)})
		}
		w.runFor(500 * time.Millisecond)
		w.within(100*time.Millisecond, "the local lock is granted", w.local.submit(request{kind: claim, locks: "b"}).started)
	})
}

// A member renews its hub claims, and discards its records of them when they end.
func TestHub_RenewalRecordsEndWithClaim(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.local.editSpec("a", func(s *spec) { s.Hub.LostAfterSeconds = new(int32(300)) })
		w.hub.start(request{kind: claim, locks: "a", duration: 15 * time.Minute})
		w.local.submit(request{kind: job, locks: "a"})
		w.runFor(time.Second)
		atHub := w.hub.list("LockClaim", client.InNamespace(memberNamespace))[0].(*v1alpha1.LockClaim)
		if w.runUntil(14*time.Minute, func() bool { return latest(w.hub, atHub) == nil }) {
			w.failf("the waiter's hub claim expired")
		}
		w.settle()
		observations := reflect.ValueOf(w.local.replicas[0].options.Replica.Tracker).Elem()
		lock := observations.FieldByName("locks").MapIndex(reflect.ValueOf(w.local.lock("a").UID))
		if observations.FieldByName("renewals").Len() > 0 || lock.FieldByName("hubRenewals").Len() > 0 {
			w.failf("the renewal of a deleted hub claim is still in memory")
		}
	})
}

// A waiter with a withdrawn hub token starts on a recreated local lock.
func TestHub_WaiterStartsAfterLockIsRecreatedAsLocal(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.local.raise("a", 900_000)
		waiter := w.local.submit(request{kind: kind, locks: "a"})
		w.runFor(10 * time.Second)
		must(w.local.delete("admin", w.local.lock("a")))
		w.local.createLock("a", spec{})
		w.within(5*time.Second, "the waiter starts", waiter.started)
	})
}

// A Job does not keep its old token under a later grant at the hub.
func TestHub_LaterGrantReplacesToken(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{MaxHoldPolicy: requeue})
		holder := w.local.start(request{kind: job, locks: "a", duration: 5 * time.Minute})
		w.runFor(time.Second)
		w.local.crashControllers()
		again := clone(must(w.hub.delete("admin", w.hub.list("LockClaim")[0]))).(*v1alpha1.LockClaim)
		again.Status = v1alpha1.LockClaimStatus{}
		must(w.hub.create("late", again)) // a replica's delayed request
		w.runFor(time.Second)
		w.local.startControllers()
		w.within(time.Minute, "the Job restarts with a new token", func() bool { return len(holder.runs) == 2 })
	})
}

// A member's lock without a capacity stays exclusive, even if the hub's lock is a semaphore.
func TestHub_MemberWithoutCapacity(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.hub.editSpec("a", func(s *spec) { s.Capacity = new(int32(2)) })
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		for _, c := range []*cluster{w.local, w.hub} {
			w.within(5*time.Second, "the try-lock fails", c.submit(request{kind: kind, locks: "a", skip: true, duration: time.Minute}).ended)
		}
	})
}

// A try-lock fails immediately if the hub has free permits but the member does not.
func TestHub_TryLockFailsIfMemberHasNoFreePermit(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{Capacity: new(int32(1))})
		w.hub.editSpec("a", func(s *spec) { s.Capacity = new(int32(2)) })
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		w.within(5*time.Second, "the try-lock fails", w.local.submit(request{kind: kind, locks: "a", skip: true}).ended)
	})
}

// Shared claims for different work share a hub's semaphore.
func TestHub_SharedClaimsForDifferentWork(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Capacity: new(int32(2)), Remember: 5})
		for _, work := range []string{"w", "x"} {
			w.local.start(request{kind: claim, locks: "a", mode: v1alpha1.Shared, once: work, duration: time.Minute})
		}
	})
}

// A hub's rejection is shown only on the rejected claim.
func TestHub_RejectionIsNotShownOnOtherClaims(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Slots: []string{"a1", "a2"}})
		w.hub.start(request{kind: claim, locks: "a", mode: v1alpha1.Exclusive, duration: time.Minute})
		for _, permits := range []int32{5, 1} {
			r := w.local.submit(request{kind: claim, locks: "a", permits: permits, timeout: 30})
			w.runFor(2 * time.Second)
			conditions := latest(w.local, r.object.(*v1alpha1.LockClaim)).Status.Conditions
			message := fmt.Sprint(conditions)
			if strings.Contains(message, "more permits") != (permits == 5) {
				w.failf("the claim for %d permits shows %q", permits, message)
			}
		}
	})
}

// A claim stops showing a rejection once the hub has queued it.
func TestHub_RejectionOfClaimEnds(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Slots: []string{"a1"}})
		w.hub.start(request{kind: claim, locks: "a", mode: v1alpha1.Exclusive, duration: 5 * time.Minute})
		r := w.local.submit(request{kind: claim, locks: "a", permits: 2})
		isRejected := func() bool {
			return diagnosis.ClaimWaitReason(latest(w.local, r.object.(*v1alpha1.LockClaim))).Cause == diagnosis.CauseHubRejected
		}
		w.within(time.Minute, "the hub rejects the claim", isRejected)
		w.hub.editSpec("a", func(s *spec) { s.Slots = []string{"a1", "a2"} })
		w.within(time.Minute, "the rejection ends", func() bool { return !isRejected() })
	})
}

// A lagging hub watch causes no write loop.
func TestHub_LaggingWatch(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withHubLock(spec{})
		w.followerDelay = 0
		for _, i := range w.hub.informers {
			if i.process == w.local.replicas[1].process {
				i.busyUntil = w.now + time.Minute
			}
		}
		w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		w.runFor(5 * time.Second)
		if w.writes > 50 {
			w.failf("%d writes in 5 seconds", w.writes)
		}
	})
}

// A duplicate hub claim for finished work is deleted.
func TestHub_DuplicateClaimForFinishedWork(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{Remember: 5})
		w.local.start(request{kind: job, locks: "a", once: "w"})
		duplicate := clone(w.hub.list("LockClaim")[0]).(*v1alpha1.LockClaim)
		w.runFor(time.Minute)
		duplicate.Status, duplicate.Annotations[v1alpha1.DoneAnnotation] = v1alpha1.LockClaimStatus{}, "true"
		must(w.hub.create("late", duplicate))
	})
}

// failingReader fails each read of the objects with one name.
type failingReader struct {
	client.Client
	name string
}

func (u failingReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if key.Name == u.name {
		return errConnection
	}
	return u.Client.Get(ctx, key, o, opts...)
}

// A holder's hub claim is renewed although every reconcile fails to read a waiter.
func TestHub_RenewalWhileWaiterIsUnreadable(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withHubLock(spec{})
		w.local.editSpec("a", func(s *spec) { s.Hub.LostAfterSeconds = new(int32(60)) })
		w.local.start(request{kind: job, locks: "a", duration: 30 * time.Minute})
		remote := w.hub.submit(request{kind: claim, locks: "a"})
		waiter := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(time.Second)
		for _, r := range w.local.replicas {
			r.options.Cluster.Client = failingReader{r.options.Cluster.Client, waiter.object.GetName()}
		}
		if w.runUntil(20*time.Minute, remote.started) {
			w.failf("the hub has granted the lock while the holder is running")
		}
		for _, r := range w.local.replicas {
			r.options.Cluster.Client = r.options.Cluster.Client.(failingReader).Client
		}
	})
}

// A Job that is running without its lock blocks only its own cluster.
func TestHub_JobWithoutLockBlocksNoOtherCluster(t *testing.T) {
	t.Parallel()
	hubScenario(t, spec{}, func(w *world) {
		w.local.drainWithoutLock(request{kind: job, locks: "a"})
		w.runFor(15 * time.Second)
		w.hub.start(request{kind: claim, locks: "a"})
	})
}

// A request that arrives while a holder is yielding joins the hub's queue, and stays ahead of later requests.
func TestHub_WaiterJoinsDuringYield(t *testing.T) {
	t.Parallel()
	hubScenario(t, withStartTimeout(60), func(w *world) {
		holder := w.local.submit(request{kind: job, locks: "a", obstacle: badImage})
		w.runFor(5 * time.Second)
		first := w.local.submit(request{kind: claim, locks: "a"})
		w.within(2*time.Minute, "the holder yields", holder.wasRevoked)
		first.withdraw()
		w.extraDelay = func(c *connection, _ client.Object) time.Duration {
			if c.remote { // the hub hands the lock over before the member's next request arrives
				return 100 * time.Millisecond
			}
			return 0
		}
		waiter := w.local.submit(request{kind: claim, locks: "a", ahead: 10})
		later := w.hub.submit(request{kind: claim, locks: "a", ahead: 5})
		w.within(time.Minute, "the later request starts", later.started)
		w.within(0, "the waiter has started", waiter.started)
	})
}

// If the member has already used the token of a grant, the hub's next token is high enough. So the waiter asks again at
// once, instead of letting later requests pass.
func TestHub_UsedTokenIsReplacedWithoutBackoff(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withHubLock(spec{})
		w.hub.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
		waiter := w.local.queue(request{kind: claim, locks: "a"})
		w.local.crashControllers()
		w.within(10*time.Second, "the hub grants the lock", func() bool { return lockclaim.IsGranted(w.claimAtHubOf(waiter)) })
		w.local.raise("a", w.claimAtHubOf(waiter).Status.FencingToken)
		w.startControllers()
		w.within(15*time.Second, "the waiter starts", waiter.started)
	})
}
