package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// writeDirectly stores a client's transition of the lock a.
func (c *cluster) writeDirectly(transition func(protocol.State) (protocol.State, error)) {
	l := c.lock("a").DeepCopy()
	l.Status = must(transition(must(protocol.StateOf(l)))).Status
	must(c.update("client", l, true))
}

func (c *cluster) acquireDirectly(owner string, leaseSeconds int32) (token int64) {
	c.writeDirectly(func(s protocol.State) (protocol.State, error) {
		return s.Acquire(protocol.NewWaiter(s.Spec, owner, nil, nil, &leaseSeconds, nil), time.Now())
	})
	return c.lock("a").Status.FencingToken
}

// claimWaits makes leased claims one after the other, and returns how long each has waited. It calls
// tick about once per interval.
func (c *cluster) claimWaits(period, interval time.Duration, tick func()) (waits []time.Duration) {
	w := c.world
	next := w.now
	run := func() {
		w.runFor(10 * time.Millisecond)
		if w.now >= next {
			tick()
			next = w.now + interval/2 + w.randomDuration(interval)
		}
	}
	for end := w.now + period; w.now < end && w.failure == ""; {
		name, began := fmt.Sprint("claim-", len(waits)), w.now
		h := leasedHolder{cluster: c, claim: must(c.create(name, leasedClaim(name))).(*v1alpha1.LockClaim)}
		for !h.holds() && w.now < end && w.failure == "" {
			run()
		}
		waits = append(waits, (w.now - began).Round(10*time.Millisecond))
		h.sendStatement(lockclaim.AnyToken)
		for range 30 {
			run()
		}
	}
	return waits
}

// After the leader has died, the follower serves claims although clients grant the lock to themselves.
func TestBusyLock_FollowerBesideDirectGrants(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		simulate(t, seed, func(w *world) {
			w.slowWrites = true
			w.withLocks(spec{Capacity: new(int32(50))}, "a")
			c := w.local
			w.crash(c.replicas[0].process)
			n := 0
			token := c.acquireDirectly("try-0", 15)
			waits := c.claimWaits(15*time.Second, 100*time.Millisecond, func() {
				c.writeDirectly(func(s protocol.State) (protocol.State, error) {
					return s.Release(fmt.Sprint("try-", n), token, 0, time.Now())
				})
				n++
				token = c.acquireDirectly(fmt.Sprint("try-", n), 15)
			})
			if longest := slices.Max(waits); longest > 3*time.Second {
				w.failf("a claim has waited %s for a free permit", longest)
			}
		})
	}
}

// renewDue renews the healthy holds of the lock a that are due.
func (c *cluster) renewDue() {
	for _, h := range c.lock("a").Status.Holders {
		if strings.HasPrefix(h.Owner, "healthy-") && time.Since(h.RenewTime.Time) >= protocol.RenewalInterval(protocol.Lease(h)) {
			c.writeDirectly(func(s protocol.State) (protocol.State, error) { return s.Renew(h.Owner, h.FencingToken, time.Now()) })
		}
	}
}

// Crashed holders do not make the punctual renewals of others stop the controller. All request the default lease.
func TestBusyLock_CrashedHoldersBesideRenewals(t *testing.T) {
	t.Parallel()
	const healthy, crashed = 25, 2
	for seed := range uint64(3) {
		simulate(t, seed, func(w *world) {
			w.slowWrites = true
			w.withLocks(spec{Capacity: new(int32(50))}, "a")
			c := w.local
			renewFor := func(d time.Duration) {
				for end := w.now + d; w.now < end && w.failure == ""; c.renewDue() {
					w.runFor(20 * time.Millisecond)
				}
			}
			for i := range healthy {
				c.acquireDirectly(fmt.Sprint("healthy-", i), 15)
				renewFor(w.randomDuration(time.Second))
			}
			for i := range crashed {
				c.acquireDirectly(fmt.Sprint("crashed-", i), 15)
			}
			lease := protocol.Lease(c.lock("a").Status.Holders[healthy])
			renewFor(lease / 2)
			if longest := slices.Max(c.claimWaits(lease/2, 20*time.Millisecond, c.renewDue)); longest > time.Second {
				w.failf("a claim has waited %s for a free permit", longest)
			}
		})
	}
}

// churn makes a leased claim for the lock a every 20 ms, and states the release of those that hold it. It returns the
// longest time without a grant.
func (c *cluster) churn(prefix string, period time.Duration) (longestPause time.Duration) {
	w := c.world
	lastGrant, token := w.now, c.lock("a").Status.FencingToken
	for i, end := 0, w.now+period; w.now < end && w.failure == ""; i++ {
		name := fmt.Sprint(prefix, i)
		must(c.create(name, leasedClaim(name)))
		w.runFor(20 * time.Millisecond)
		status := c.lock("a").Status
		if status.FencingToken != token {
			token = status.FencingToken
			lastGrant = w.now
			c.releaseNewest(status)
		}
		longestPause = max(longestPause, w.now-lastGrant)
	}
	return longestPause
}

func (c *cluster) releaseNewest(status v1alpha1.DistLockStatus) {
	for _, h := range status.Holders {
		if h.FencingToken == status.FencingToken {
			leasedHolder{cluster: c, claim: leasedClaim(h.Ref.Name)}.sendStatement(h.FencingToken)
		}
	}
}

// A follower rarely writes to a busy Shared lock while the leader is granting it, but takes over without an election.
func TestBusyLock_FollowerLeavesItToLeader(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.slowWrites = true
		w.withLocks(spec{Capacity: new(int32(100))}, "a")
		leader, follower := w.local.replicas[0], w.local.replicas[1]
		writes := 0
		w.extraDelay = func(c *connection, written client.Object) time.Duration {
			if _, isLock := written.(*v1alpha1.DistLock); isLock && c.process == follower.process {
				writes++
			}
			return 0
		}
		w.local.churn("first-", 9*time.Second)
		if writes > 12 {
			w.failf("the follower has written the lock %d times", writes)
		}
		w.crash(leader.process)
		if pause := w.local.churn("second-", 3*time.Second); pause > time.Second {
			w.failf("nothing was granted for %s", pause)
		}
	})
}
