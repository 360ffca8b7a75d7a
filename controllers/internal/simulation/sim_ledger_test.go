package simulation

// A ledger records what has really happened to each hold. Unlike a replica, it knows who has made each write, the true time, and
// the state of each request. It never reads a hold's revokeReason.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
)

type ledger struct {
	*cluster
	holds []*realHold
	// counted has the counters of each replica before the ledger began.
	counted map[*replica]scrape
}

// realHold is one hold of a lock.
type realHold struct {
	v1alpha1.Hold // its first version
	lock          string
	began         time.Duration
	hasEnded      bool
	inSession     bool
	// causes has the labels that fit its revocation. It is nil unless the hold or another of its request was revoked.
	causes    sets.Set[string]
	isRevoked bool // itself
	// mustExpire and mayExpire are set at its end. They differ for the claim of a pod whose start was disturbed.
	mustExpire, mayExpire bool
}

// startLedger must be called while no lock is held.
func (c *cluster) startLedger() {
	c.ledger = &ledger{cluster: c, counted: map[*replica]scrape{}}
	for _, r := range c.replicas {
		c.ledger.counted[r] = c.scrapeOf(r)
	}
}

func (g *ledger) observe(actor string, l *v1alpha1.DistLock, deleted bool) {
	for _, known := range g.holds {
		remains := !deleted && slices.ContainsFunc(l.Status.Holders, known.is)
		if known.lock == l.Name && !known.hasEnded && !remains {
			g.end(known, actor)
		}
	}
	for _, h := range l.Status.Holders {
		known := g.find(l.Name, h)
		known.inSession = protocol.InSession(h)
		if h.RevokeTime != nil && !known.isRevoked {
			g.revoke(known, actor, l)
		}
	}
}

func (h *realHold) is(other v1alpha1.Hold) bool {
	return h.Owner == other.Owner && h.FencingToken == other.FencingToken
}

// find adds a hold that is new.
func (g *ledger) find(lock string, h v1alpha1.Hold) *realHold {
	i := slices.IndexFunc(g.holds, func(known *realHold) bool { return known.lock == lock && known.is(h) })
	if i >= 0 {
		return g.holds[i]
	}
	g.holds = append(g.holds, &realHold{Hold: h, lock: lock, began: g.world.now})
	return g.holds[len(g.holds)-1]
}

func (g *ledger) isController(actor string) bool {
	return slices.ContainsFunc(g.replicas, func(r *replica) bool { return r.name == actor })
}

// requestOf returns nil for a claim that a test has created directly.
func (g *ledger) requestOf(h *realHold) *request {
	name := h.Owner
	if h.Ref != nil {
		name = h.Ref.Name
	}
	for _, r := range g.world.requests {
		if name == r.name || strings.HasPrefix(name, r.name+"-") || r.podName != "" && strings.Contains(name, r.podName) {
			return r
		}
	}
	return nil
}

func (g *ledger) end(h *realHold, actor string) {
	h.hasEnded = true
	r := g.requestOf(h)
	switch {
	case !g.isController(actor):
	case r == nil:
		h.mustExpire = slices.Contains([]string{"unrenewed", "slow-start"}, h.Ref.Name)
		h.mayExpire = h.mustExpire
	case r.kind == program:
		h.mustExpire = r.crashed && h.LeaseDurationSeconds != nil
		h.mayExpire = h.mustExpire
	case r.podName != "":
		h.mayExpire = g.world.now-h.began >= startupEndTime-time.Minute
	}
}

func (g *ledger) revoke(h *realHold, actor string, l *v1alpha1.DistLock) {
	h.isRevoked = true
	if h.causes != nil {
		return
	}
	causes := sets.New("admin")
	if g.isController(actor) {
		causes = g.causesOfController(h, l)
	}
	r := g.requestOf(h)
	for _, other := range g.holds {
		isSibling := other.Owner == h.Owner && r != nil && r.uses(other.lock) && r.uses(h.lock)
		isLostToo := isSibling && (r.kind == job || other.FencingToken == h.FencingToken) // others keep their partial holds
		if other == h || isLostToo && !other.hasEnded && other.causes == nil {
			other.causes = causes
		}
	}
}

// causesOfController returns the labels of everything for which the controller could be revoking a hold now.
func (g *ledger) causesOfController(h *realHold, l *v1alpha1.DistLock) sets.Set[string] {
	causes, r := sets.New[string](), g.requestOf(h)
	add := func(label string, applies bool) {
		if applies {
			causes.Insert(label)
		}
	}
	limit := g.world.specsSince(l.Name, g.world.now)[0].MaxHoldSeconds // the hub's, if it has one
	add("maxHold", limit != nil && g.world.now-h.began >= time.Duration(*limit)*time.Second-lagOfMember(l))
	add("admin", l.Spec.Hub != nil)
	if r == nil {
		return causes
	}
	add("admin", r.guest)
	if r.kind == job {
		hasRun := slices.ContainsFunc(r.runs, func(work *run) bool { return work.token == h.FencingToken })
		add("notStarted", !hasRun && r.obstacle != "")
		add("job", r.isMarked || r.rejoined >= h.began || r.group != "" && g.world.hasSuccessor(r))
	}
	return causes
}

// lagOfMember is how much later than the hub's a member's hold can begin.
func lagOfMember(l *v1alpha1.DistLock) time.Duration {
	if l.Spec.Hub != nil {
		return time.Minute
	}
	return 0
}

func (h *realHold) states() sets.Set[string] {
	switch {
	case h.causes != nil:
		return sets.New(string(protocol.Revoked))
	case h.mustExpire, h.Ref != nil && h.Ref.Name == "reservation":
		return sets.New(string(protocol.Expired))
	case h.mayExpire, protocol.IsPauseHold(h.Hold):
		return sets.New(string(protocol.Expired), string(protocol.Released))
	}
	return sets.New(string(protocol.Released))
}

// cases names the rare ends that have occurred.
func (g *ledger) cases() (names []string) {
	for _, h := range g.holds {
		if h.inSession {
			names = append(names, "session "+sets.List(h.states())[0])
		}
		if h.causes != nil && !h.isRevoked {
			names = append(names, "released after another lock was revoked")
		}
	}
	return names
}

// checkReports compares a replica's counters and its histories with the ledger. It omits keys, which share their series and
// have only partial histories.
func (g *ledger) checkReports(r *replica, histories *sharedStore) {
	for _, o := range g.list("DistLock") {
		if l := o.(*v1alpha1.DistLock); !l.Spec.PerKey && protocol.ParentRef(l) == nil {
			holds := slices.DeleteFunc(slices.Clone(g.holds), func(h *realHold) bool { return h.lock != l.Name })
			g.checkCounters(r, l.Name, holds)
			g.checkTurns(histories, l.Name, holds)
		}
	}
}

func (g *ledger) checkCounters(r *replica, lock string, holds []*realHold) {
	now := g.scrapeOf(r)
	counted := func(metric, moreLabels string) int {
		prefix := fmt.Sprintf(`distlock_%s_total{lock=%q,namespace=%q%s`, metric, lock, lockNamespace, moreLabels)
		return now.sum(prefix) - g.counted[r].sum(prefix)
	}
	expect := func(what string, got int, must, may func(*realHold) bool) {
		if least, most := countHolds(holds, must), countHolds(holds, may); got < least || got > most {
			g.world.failf("metrics: %s counts %d %s, but there were %d to %d", lock, got, what, least, most)
		}
	}
	all := func(*realHold) bool { return true }
	revoked := func(h *realHold) bool { return h.causes != nil }
	expect("grants", counted("grants", ""), all, all)
	expect("ends", counted("releases", "")+counted("expiries", ""), all, all)
	expect("expiries", counted("expiries", ""), func(h *realHold) bool { return h.mustExpire }, func(h *realHold) bool { return h.mayExpire })
	expect("revocations", counted("revocations", ""), revoked, revoked)
	for _, label := range []string{"admin", "job", "maxHold", "notStarted"} {
		fits := func(h *realHold) bool { return h.causes.Has(label) }
		fitsAlone := func(h *realHold) bool { return fits(h) && h.causes.Len() == 1 }
		expect("revocations for "+label, counted("revocations", fmt.Sprintf(",reason=%q", label)), fitsAlone, fits)
	}
}

func countHolds(holds []*realHold, matches func(*realHold) bool) (n int) {
	for _, h := range holds {
		if matches(h) {
			n++
		}
	}
	return n
}

// checkTurns requires one turn with the right state for each hold, unless the history has summed some up.
func (g *ledger) checkTurns(histories *sharedStore, lock string, holds []*realHold) {
	h := &v1alpha1.LockHistory{}
	_ = (&sharedClient{sharedStore: histories}).Get(g.world.ctx, lockKey(lock), h)                                   // a lock that was never held has none
	h.Turns = slices.DeleteFunc(h.Turns, func(t v1alpha1.PastTurn) bool { return t.State == v1alpha1.TurnsMissing }) // as after a raise
	isComplete := !slices.ContainsFunc(h.Turns, func(t v1alpha1.PastTurn) bool { return t.State == v1alpha1.TurnsSummedUp })
	if isComplete && len(h.Turns) != len(holds) {
		g.world.failf("history: %s has %d turns for %d holds: %+v", lock, len(h.Turns), len(holds), h.Turns)
	}
	for _, hold := range holds {
		name := attribution.HistoryNameOf(hold.Owner, hold.Ref)
		i := slices.IndexFunc(h.Turns, func(t v1alpha1.PastTurn) bool { return t.Holder == name && t.FencingToken == hold.FencingToken })
		if i < 0 && isComplete {
			g.world.failf("history: %s lacks the hold %d of %s", lock, hold.FencingToken, name)
		}
		if i >= 0 && !hold.states().Has(h.Turns[i].State) {
			g.world.failf("history: the hold %d of %s on %s is %s, want %v", hold.FencingToken, name, lock, h.Turns[i].State, sets.List(hold.states()))
		}
	}
}
