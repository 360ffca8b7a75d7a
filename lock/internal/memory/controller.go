package memory

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// observe records a new version of a lock, and marks the locks that it can affect.
func (c *Cluster) observe(e *entry) {
	name, status, now := e.lock.Name, e.lock.Status, time.Now()
	holds := map[string]protocol.HoldSeen[time.Time]{}
	for _, h := range status.Holders {
		holds[h.Owner] = e.holds[h.Owner].See(h, now)
	}
	e.holds, e.cooldown = holds, e.cooldown.See(status, now)
	for _, claim := range c.claims {
		_, holder := holds[protocol.ClaimOwner(claim.UID)]
		claim.served = claim.served || holder
	}
	c.bound.Delete(name)
	if slices.ContainsFunc(status.Holders, protocol.InSession) {
		c.bound.Insert(name)
	}
	c.dirty.Insert(name)
	if len(holds) == 0 { // it might be a session
		c.dirty.Insert(c.bound.UnsortedList()...)
	}
}

func (c *Cluster) reconcile(name string) {
	waiting := slices.DeleteFunc(slices.Clone(c.claims), func(claim *claim) bool {
		return claim.served || !slices.Contains(protocol.LockNames(claim.Spec.LockName), name)
	})
	e := c.locks[name]
	if e == nil {
		if parent := c.locks[protocol.ParentOf(name)]; parent != nil && len(waiting) > 0 {
			if key := protocol.LockForKey(parent.lock, name); key != nil {
				c.commit(key)
			}
		}
		return
	}
	next, effects := protocol.Decide(c.state(name), c.gather(e, waiting), time.Now())
	c.store(name, next.Status)
	for _, h := range effects.Expired {
		if h.Ref != nil && h.Ref.Kind == "LockClaim" {
			_, _ = c.deleteClaim(h.Ref.Name)
		}
	}
	for _, r := range effects.Abandoned {
		_, _ = c.deleteClaim(r.Ref.Name)
	}
	for _, claim := range waiting {
		if protocol.IsMultiLock(claim.Spec.LockName) && slices.Contains(c.claims, claim) {
			c.grantAll(claim)
		}
	}
	if e.timer != nil {
		e.timer.Stop()
	}
	if effects.Next > 0 {
		e.timer = time.AfterFunc(effects.Next, func() { c.transact(func() { c.dirty.Insert(name) }) })
	}
}

func (c *Cluster) gather(e *entry, waiting []*claim) protocol.Observed {
	o := protocol.Observed{Holds: map[string]protocol.HoldFacts{}, ClosedFor: time.Since(e.cooldown.First), CountedFor: time.Hour} // status.waiting is always exact
	for i, claim := range waiting {
		o.Requests = append(o.Requests, protocol.Request{
			Waiter: protocol.ClaimWaiter(e.lock.Spec, claim.LockClaim), Since: claim.CreationTimestamp.Time, Seen: int64(i),
			Ahead: protocol.ClaimAhead(claim.LockClaim), MultiLock: protocol.IsMultiLock(claim.Spec.LockName),
		})
	}
	for _, h := range e.lock.Status.Holders {
		seen := e.holds[h.Owner]
		facts := protocol.HoldFacts{Unchanged: time.Since(seen.Changed), Held: time.Since(seen.First)}
		if h.RevokeTime != nil {
			facts.Revoked = time.Since(h.RevokeTime.Time)
		}
		if protocol.InSession(h) {
			heartbeats := c.state(h.Ref.Name).Status.Holders
			if facts.SessionOver = len(heartbeats) == 0; !facts.SessionOver {
				facts.SessionLease = protocol.Lease(heartbeats[0])
			}
		}
		o.Holds[h.Owner] = facts
	}
	return o
}

// grantAll grants a multi-lock claim if all its locks are free. That is atomic here, so it needs no rollback.
func (c *Cluster) grantAll(claim *claim) {
	names := protocol.LockNames(claim.Spec.LockName)
	states := make([]protocol.State, len(names))
	for i, name := range names {
		states[i] = c.state(name)
	}
	next, err := protocol.GrantAll(states, func(spec v1alpha1.DistLockSpec) v1alpha1.Waiter { return protocol.ClaimWaiter(spec, claim.LockClaim) }, 0, time.Now())
	if err != nil {
		return
	}
	for i, name := range names {
		claim.Status.FencingToken = c.store(name, next[i].Status).Status.FencingToken
	}
}
