package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// deadWaiterLimit is the time after which a dead waiter is never granted the lock.
const deadWaiterLimit = 70 * time.Second

// waitingClient is a process with leased claims, which never uses a grant.
type waitingClient struct {
	cluster  *cluster
	claims   []*v1alpha1.LockClaim
	killedAt time.Duration // zero while it is alive
}

// startClient creates one claim for each of the requests.
func (c *cluster) startClient(id string, requests ...string) *waitingClient {
	client := &waitingClient{cluster: c}
	for i, locks := range requests {
		claim := leasedClaim(fmt.Sprint(id, "-", i))
		claim.Spec.LockName = locks
		claim.Spec.Client = id
		claim.Spec.LeaseDurationSeconds = new(int32(v1alpha1.DefaultLeaseSeconds))
		client.claims = append(client.claims, must(c.create(id, claim)).(*v1alpha1.LockClaim))
	}
	return client
}

// remaining returns the client's claims that still exist.
func (p *waitingClient) remaining() (claims []*v1alpha1.LockClaim) {
	for _, claim := range p.claims {
		if current := latest(p.cluster, claim); current != nil {
			claims = append(claims, current)
		}
	}
	return claims
}

// keepRenewing renews any one of the client's claims at each interval, until the client is killed.
func (p *waitingClient) keepRenewing() {
	w, claims := p.cluster.world, p.remaining()
	if p.killedAt != 0 || len(claims) == 0 {
		return
	}
	renewed := clone(pick(w, claims...))
	renewed.Annotations = lockclaim.Renewal(int(w.now / time.Second))
	must(p.cluster.update(renewed.Spec.Client, renewed, false))
	w.after(lockclaim.UnconfirmedPeriod/3, nil, p.keepRenewing)
}

func (p *waitingClient) kill() { p.killedAt = p.cluster.world.now }

// wasGrantedLate reports whether the client has a hold that began when it had been dead for too long.
func (p *waitingClient) wasGrantedLate() bool {
	limit := time.Now().Add(p.killedAt + deadWaiterLimit - p.cluster.world.now)
	for _, h := range slices.Concat(p.cluster.lock("a").Status.Holders, p.cluster.lock("b").Status.Holders) {
		isOwn := h.Ref != nil && strings.HasPrefix(h.Ref.Name, p.claims[0].Spec.Client+"-")
		if isOwn && h.AcquireTime.After(limit) {
			return true
		}
	}
	return false
}

// A standby is killed and restarted at random times, with any number of requests. No process is granted a lock once it
// has been dead for 70 seconds, and the last one is served.
func TestRandomSchedules_DeadWaitersAreNotGranted(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		c := w.local
		w.withLocks(pick(w, spec{}, spec{Capacity: new(int32(2))}), "a", "b")
		holdTime := time.Minute + w.randomDuration(time.Minute)
		c.start(request{kind: pick(w, allKinds...), locks: "a", mode: v1alpha1.Exclusive, duration: holdTime})
		var dead []*waitingClient
		for i := range 1 + w.rand.IntN(8) {
			requests := slices.Repeat([]string{pick(w, "a", "a", "b,a")}, pick(w, 1, 1, 1, 2, 20))
			standby := c.startClient(fmt.Sprint("standby", i), requests...)
			standby.keepRenewing()
			w.runFor(500*time.Millisecond + w.randomDuration(5*time.Second))
			standby.kill()
			dead = append(dead, standby)
		}
		last := c.submit(request{kind: pick(w, allKinds...), locks: "a"})
		w.within(holdTime+2*deadWaiterLimit, "the dead waiters leave, and the last request is served", func() bool {
			if slices.ContainsFunc(dead, (*waitingClient).wasGrantedLate) {
				w.failf("a waiter was granted a lock although it had been dead for %s", deadWaiterLimit)
			}
			return last.ended() && !slices.ContainsFunc(dead, func(p *waitingClient) bool { return len(p.remaining()) > 0 })
		})
	})
}

// One renewed claim keeps all those of its client, and a client that has never renewed one keeps its claims too.
func TestDeadWaiter_OnlyRenewingClientsExpire(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		c := w.local
		w.withLocks(spec{}, "a", "b")
		c.start(request{kind: claim, locks: "a,b", duration: 5 * time.Minute})
		current := c.startClient("current", slices.Repeat([]string{"a", "b", "a,b"}, 5)...)
		current.keepRenewing()
		older := c.startClient("older", "a")
		w.runFor(3 * time.Minute)
		if n := len(current.remaining()); n != len(current.claims) {
			w.failf("a live client has only %d claims left", n)
		}
		current.kill()
		w.within(deadWaiterLimit, "the claims expire", func() bool { return len(current.remaining()) == 0 })
		if len(older.remaining()) == 0 {
			w.failf("the claim of a client that does not renew has expired")
		}
	})
}

// A replica whose watch was interrupted has missed the renewals, so it leaves the claims alone until it has caught up.
func TestDeadWaiter_InterruptedWatch(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		c := w.local
		w.withLocks(spec{}, "a", "b")
		c.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		waiter := c.startClient("waiter", slices.Repeat([]string{"a"}, 10)...)
		waiter.keepRenewing()
		w.runFor(5 * time.Second)
		follower, reconnected := c.liveReplicas()[1], w.now+2*time.Minute
		follower.informers["LockClaim"].busyUntil = reconnected
		follower.options.Cluster.IsBehind = func(runtime.Object) bool { return w.now < reconnected+time.Second }
		w.runFor(3 * time.Minute)
		if n := len(waiter.remaining()); n != len(waiter.claims) {
			w.failf("a live client has only %d claims left", n)
		}
		waiter.kill()
		w.within(deadWaiterLimit, "the claims expire", func() bool { return len(waiter.remaining()) == 0 })
	})
}

// A holder no longer renews its claim, and keeps it.
func TestDeadWaiter_HolderKeepsItsClaim(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a", "a,b"} {
		scenario(t, func(w *world) {
			c := w.local
			w.withLocks(spec{}, "a", "b")
			c.start(request{kind: claim, locks: "a", duration: 30 * time.Second})
			leader := c.submit(request{kind: program, locks: locks, duration: 3 * time.Minute})
			w.within(time.Minute, "the program starts", leader.started)
			ref := c.lock("a").Status.Holders[0].Ref
			held := leasedClaim(ref.Name)
			held.UID = ref.UID
			w.runFor(2 * deadWaiterLimit)
			if current := latest(c, held); current == nil || !lockclaim.IsUnconfirmed(current) {
				w.failf("the holder's claim is %+v", current)
			}
		})
	}
}

// A dead multi-lock waiter gives up the lock that it has kept while it was waiting for another.
func TestDeadWaiter_ReleasesPartOfMultiLock(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		c := w.local
		w.withLocks(spec{}, "a", "b")
		c.start(request{kind: claim, locks: "a", duration: 6 * time.Minute})
		w.runFor(2 * time.Second)
		c.start(request{kind: claim, locks: "b", duration: 9 * time.Minute})
		waiter := c.startClient("waiter", "a,b")
		waiter.keepRenewing()
		keepsLock := func() bool {
			_, holds := protocol.State{Status: c.lock("a").Status}.Hold(protocol.ClaimOwner(waiter.claims[0].UID))
			return holds
		}
		w.within(7*time.Minute, "the waiter keeps the first lock", keepsLock)
		waiter.kill()
		w.within(deadWaiterLimit, "the first lock is released", func() bool { return !keepsLock() })
	})
}
