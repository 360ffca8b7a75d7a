package memory

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// observe records a new version of a lock, and marks the locks that it can affect.
func (c *Cluster) observe(e *entry) {
	name, status, now := e.lock.Name, e.lock.Status, time.Now()
	holds := map[string]protocol.ObservedHold[time.Time]{}
	for _, h := range status.Holders {
		holds[h.Owner] = e.holds[h.Owner].Observe(h, now)
	}
	e.holds = holds
	e.cooldown = e.cooldown.Observe(status, now)
	if c.latency.Lag > 0 {
		e.turnover = e.turnover.Observe(status, now)
	}
	for _, h := range status.Holders {
		switch {
		case protocol.InSession(h):
			if c.bound[h.Ref.Name] == nil {
				c.bound[h.Ref.Name] = sets.New[string]()
			}
			c.bound[h.Ref.Name].Insert(name)
		case h.Ref != nil && h.Ref.Kind == "LockClaim":
			c.stopWaiting(c.claims[h.Ref.Name])
		}
	}
	c.dirty.Insert(name)
	if len(holds) == 0 { // it might be a session
		c.dirty.Insert(c.bound[name].UnsortedList()...)
	}
}

// window is how many waiters a decision needs, besides one to replace each holder. A grant causes another decision, so
// any number beyond the stored queue is enough.
const window = 2 * v1alpha1.MaxQueue

// firstWaiters returns the beginning of a line, with enough claims that the lock could ever grant.
func firstWaiters(s protocol.State, waiting []*claim) []*claim {
	fitting := 0
	for i, claim := range waiting {
		if fitting == window+len(s.Status.Holders) {
			return waiting[:i]
		}
		if !s.ExceedsCapacity(protocol.ClaimWaiter(s.Spec, claim.LockClaim)) {
			fitting++
		}
	}
	return waiting
}

// decision is the controller's plan for a lock.
type decision struct {
	next    protocol.State
	effects protocol.Effects
}

// stateForGrant returns the state of a lock. That of a requested key which is unused has the token of its parent.
func (c *Cluster) stateForGrant(name string) protocol.State {
	s, e := c.state(name), c.locks[name]
	if e == nil || !protocol.IsUnusedKey(e.lock) || !c.isRequested(name) {
		return s
	}
	return s.InheritToken(c.state(protocol.ParentOf(name)).Status.FencingToken)
}

func (c *Cluster) isRequested(name string) bool {
	return len(c.waiting[line{name, false}])+len(c.waiting[line{name, true}]) > 0
}

// decide takes time independent of the number of waiters, unless a hold expires.
func (c *Cluster) decide(e *entry) decision {
	s, waiting := c.stateForGrant(e.lock.Name), c.waiting[line{lock: e.lock.Name}]
	first := firstWaiters(s, waiting)
	o := c.gather(e, first)
	o.MoreWaiting = len(waiting) - len(first)
	next, effects := protocol.Decide(s, o, time.Now())
	if len(effects.Expired) > 0 { // that also ends the other claims of its client, wherever they are
		next, effects = protocol.Decide(s, c.gather(e, slices.Concat(waiting, c.waiting[line{e.lock.Name, true}])), time.Now())
	}
	return decision{next: next, effects: effects}
}

func (c *Cluster) reconcile(name string) {
	e := c.locks[name]
	if e == nil {
		if parent := c.locks[protocol.ParentOf(name)]; parent != nil && c.isRequested(name) {
			if key := protocol.LockForKey(parent.lock, name); key != nil {
				c.commit(key)
			}
		}
		return
	}
	if e.writing {
		return
	}
	if parent := c.locks[protocol.ParentOf(name)]; parent != nil {
		if next := protocol.FollowParent(e.lock, parent.lock); next != nil {
			c.commit(next)
			return
		}
	}
	if left := e.lullLeft(); left > 0 {
		c.requeue(e, left)
		return
	}
	d := c.decide(e)
	if c.latency.Write != nil && d.next.Differs(c.state(name)) {
		c.storeSlowly(e, d)
		return
	}
	c.apply(e, d)
}

// apply stores a decision, and performs its effects.
func (c *Cluster) apply(e *entry, d decision) {
	name, effects := e.lock.Name, d.effects
	c.store(name, d.next.Status)
	for _, h := range effects.Expired {
		if h.Ref != nil && h.Ref.Kind == "LockClaim" {
			_, _ = c.deleteClaim(h.Ref.Name)
		}
	}
	for _, r := range effects.Abandoned {
		_, _ = c.deleteClaim(r.Ref.Name)
	}
	for multi, i := (line{name, true}), 0; i < len(c.waiting[multi]) && !heldExclusively(e.lock); {
		if !c.grantAll(c.waiting[multi][i]) { // a grant removes the claim from the line
			i++
		}
	}
	c.requeue(e, effects.RequeueAfter)
}

// requeue replaces the time of a lock's next reconcile. Zero means none.
func (c *Cluster) requeue(e *entry, delay time.Duration) {
	if e.timer != nil {
		e.timer.Stop()
	}
	if name := e.lock.Name; delay > 0 {
		e.timer = c.after(delay, func() { c.dirty.Insert(name) })
	}
}

func heldExclusively(l *v1alpha1.DistLock) bool {
	return len(l.Status.Holders) > 0 && l.Status.Holders[0].Mode == v1alpha1.Exclusive
}

func (c *Cluster) gather(e *entry, waiting []*claim) protocol.Observed {
	o := protocol.Observed{Holds: map[string]protocol.HoldFacts{}, CooldownAge: time.Since(e.cooldown.First), WaitingCountAge: time.Since(e.counted)}
	o.Turnover = e.turnover
	for _, claim := range waiting {
		o.Requests = append(o.Requests, protocol.Request{
			Waiter: protocol.ClaimWaiter(e.lock.Spec, claim.LockClaim), Since: claim.CreationTimestamp.Time, FirstVersion: claim.created,
			Ahead: protocol.ClaimAhead(claim.LockClaim), MultiLock: protocol.IsMultiLock(claim.Spec.LockName),
		})
	}
	for _, h := range e.lock.Status.Holders {
		seen := e.holds[h.Owner]
		facts := protocol.HoldFacts{Unchanged: time.Since(seen.Changed), Held: time.Since(seen.First)}
		if h.RevokeTime != nil {
			facts.Revoked = time.Since(h.RevokeTime.Time)
		}
		if protocol.IsPauseHold(h) {
			facts.Idle = true
			facts.Ended = c.claims[h.Ref.Name] == nil
		}
		if h.Ref != nil && c.claims[h.Ref.Name] != nil && lockclaim.Releases(c.claims[h.Ref.Name].LockClaim, h) {
			facts.Ended = true
		}
		if protocol.InSession(h) {
			heartbeats := c.state(h.Ref.Name).Status.Holders
			facts.SessionEnded = len(heartbeats) == 0
			if !facts.SessionEnded {
				facts.SessionLease = protocol.Lease(heartbeats[0])
			}
		}
		o.Holds[h.Owner] = facts
	}
	return o
}

// grantAll grants a multi-lock claim if all its locks are free. That is atomic here, so it needs no rollback.
func (c *Cluster) grantAll(claim *claim) (granted bool) {
	names := protocol.LockNames(claim.Spec.LockName)
	states := make([]protocol.State, len(names))
	for i, name := range names {
		states[i] = c.stateForGrant(name)
	}
	next, err := protocol.GrantAll(states, func(spec v1alpha1.DistLockSpec) v1alpha1.Waiter { return protocol.ClaimWaiter(spec, claim.LockClaim) }, 0, time.Now())
	if err != nil {
		return false
	}
	for i, name := range names {
		claim.Status.FencingToken = c.store(name, next[i].Status).Status.FencingToken
	}
	return true
}
