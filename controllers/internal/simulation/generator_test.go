package simulation

import (
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// features are enabled independently for each seed, so that most schedules concentrate on a few.
var features = []string{
	"capacity", "slots", "minHold", "maxHold", "lockDelay", "perKey", "hub", "lostAfter", "hub-behind",
	"multi-lock", "mode", "permits", "once", "tick", "ahead", "skip", "timeout", "guest", "long-queue", "long-work",
	"raise", "revoke", "recreate", "edit-capacity", "edit-namespaces", "delete-job",
	"delay", "loss", "pause", "crash", "outage", "partition",
}

// reordering lists the features under which a waiter can legitimately lose its position.
var reordering = []string{"delay", "loss", "pause", "crash", "outage", "partition", "revoke", "maxHold", "recreate", "edit-namespaces", "hub-behind"}

type generator struct {
	*world
	enabled, used sets.Set[string]
}

// use decides whether to use an enabled feature now, with probability p.
func (g *generator) use(feature string, p float64) bool {
	if !g.enabled.Has(feature) || !g.chance(p) {
		return false
	}
	g.used.Insert(feature)
	return true
}

// randomSchedule runs a random workload with random faults, and returns the features that it used.
func randomSchedule(w *world) sets.Set[string] {
	g := &generator{w, sets.New[string](), sets.New[string]()}
	density := pick(w, 0.3, 0.5, 0.8)
	for _, f := range features {
		if w.chance(density) {
			g.enabled.Insert(f)
		}
	}
	if w.strictOrder = w.chance(0.15); w.strictOrder {
		g.enabled.Delete(reordering...)
	}
	g.createLocks()
	w.monitorProgress()
	w.followerDelay = pick(w, 0, 300*time.Millisecond)
	if g.use("delay", 1) {
		w.delayRate = pick(w, 0.02, 0.1, 0.3)
	}
	if g.use("loss", 1) {
		w.lossRate = pick(w, 0.01, 0.05)
	}
	requests, window := 3+w.rand.IntN(8), pick(w, 100*time.Millisecond, 5*time.Second, 30*time.Second)
	if g.use("long-queue", 0.2) {
		requests += 2 * v1alpha1.MaxQueue
	}
	for range requests {
		w.after(w.upTo(window), nil, g.submitRequest)
	}
	for range 8 {
		w.after(w.upTo(window+20*time.Second), nil, pick(w, g.administer, g.injectFault))
	}
	w.runFor(window + time.Minute)
	g.makeSatisfiable()
	w.settle()
	return g.used
}

const memberToken = 900_000

// createLocks creates a, b and c. Only a can have keys or move to a hub.
func (g *generator) createLocks() {
	if g.use("hub", 0.8) {
		g.addHub()
	}
	for _, name := range []string{"a", "b", "c"} {
		g.local.createLock(name, g.randomSpec(name))
		if name != "a" && g.use("raise", 0.5) {
			g.local.raise(name, 1_000_000)
		}
	}
	g.startControllers()
	if g.hub == nil {
		return
	}
	g.local.complete(request{kind: claim, locks: g.keyOfA()})
	g.moveToHub("a")
	if g.use("lostAfter", 1) {
		g.local.editSpec("a", func(s *spec) { s.Hub.LostAfterSeconds = new(int32(300)) })
	}
	if g.use("hub-behind", 0.5) {
		g.local.raise("a", memberToken)
	}
}

func (g *generator) randomSpec(name string) spec {
	s := spec{Remember: 2, PerKey: name == "a" && g.use("perKey", 0.7), AllowedNamespaces: []string{guestNamespace}}
	if g.use("capacity", 0.5) {
		s.Capacity = new(pick[int32](g.world, 1, 2, 3))
	} else if g.use("slots", 0.6) {
		s.Slots = []string{name + "1", name + "2", name + "3"}
	}
	if g.use("minHold", 0.5) {
		s.MinHoldSeconds = 3
	}
	if g.use("maxHold", 0.5) {
		s.MaxHoldSeconds = new(int32(15))
	}
	if g.use("lockDelay", 0.5) {
		s.LockDelaySeconds = 5
	}
	return s
}

func (g *generator) keyOfA() string {
	if g.used.Has("perKey") {
		return pick(g.world, "a.1", "a.1", "a.2", "a")
	}
	return "a"
}

func (g *generator) submitRequest() {
	w, c, a := g.world, g.local, g.keyOfA()
	r := request{kind: pick(w, allKinds...), locks: pick(w, a, a, "b"), duration: w.upTo(pick(w, 100*time.Millisecond, 10*time.Second))}
	switch {
	case g.use("multi-lock", 0.4):
		if r.locks = pick(w, "b,c", "c,b"); w.hub == nil {
			r.locks = pick(w, r.locks, a+",b", "b,"+a, "c,b,"+a)
		}
	case w.hub != nil && r.locks == a && (r.kind == program || w.chance(0.2)):
		c = w.hub
	case r.kind != program:
		r.guest = g.use("guest", 0.4)
	}
	// A Job that always exceeds maxHoldSeconds is restarted forever.
	if !g.used.Has("long-work") && (r.kind == claim || r.kind == job && !g.used.Has("maxHold")) && g.use("long-work", 0.1) {
		r.duration = 11 * time.Minute
	}
	// Work is recorded after its claim's deletion only if every replica's watch is current.
	r.hasty = w.strictOrder && w.chance(0.5)
	g.addOptions(&r)
	c.submit(r)
}

// addOptions adds only the combinations that admission and package lock accept.
func (g *generator) addOptions(r *request) {
	w, single := g.world, !protocol.WantsSeveral(r.locks)
	if single && g.use("once", 0.5) {
		if r.once = pick(w, "w", "w", "x"); r.kind == job && g.use("tick", 0.5) {
			r.once, r.tick = "report", pick[int64](w, 60, 120)
		}
	}
	unrestricted := r.once == "" || r.kind == claim
	if unrestricted && g.use("mode", 0.6) {
		r.mode = pick(w, v1alpha1.Shared, v1alpha1.Shared, v1alpha1.Exclusive)
	}
	if single && unrestricted && r.mode != v1alpha1.Exclusive && g.use("permits", 0.3) {
		r.permits = 2
	}
	if g.use("ahead", 0.4) {
		r.ahead = pick[int32](w, 5, 290, 600)
	}
	if r.kind != program {
		if r.skip = unrestricted && g.use("skip", 0.2); !r.skip && g.use("timeout", 0.3) {
			r.timeout = pick[int32](w, 1, 5, 20)
		}
	}
}

func (g *generator) administer() {
	w := g.world
	c := pick(w, w.clusters()...)
	l := pick(w, c.list("DistLock")...).(*v1alpha1.DistLock)
	authoritative := w.hub == nil || c == w.hub || !strings.HasPrefix(l.Name, "a")
	switch {
	case len(l.Status.Holders) > 0 && g.use("revoke", 0.5):
		c.revoke(l.Name)
	case authoritative && g.use("raise", 0.3):
		c.raise(l.Name, l.Status.FencingToken+1_000_000)
	case authoritative && l.Spec.Slots == nil && g.use("edit-capacity", 0.5):
		capacity := nonZero(pick[int32](w, 0, 0, 1, 3))
		c.editSpec(l.Name, func(s *spec) { s.Capacity = capacity })
	case c == w.local && protocol.MadeFor(l) == nil && g.use("edit-namespaces", 0.5):
		c.editSpec(l.Name, func(s *spec) { s.AllowedNamespaces = pick(w, nil, nil, []string{guestNamespace}) })
	case canRecreate(l) && g.use("recreate", 1):
		c.recreate(l.Name)
	}
}

func (g *generator) injectFault() {
	w := g.world
	c := pick(w, w.clusters()...)
	var victims []*process
	for _, r := range c.liveReplicas() {
		victims = append(victims, r.process)
	}
	for _, r := range w.requests {
		switch {
		case r.ended():
		case r.kind == program:
			victims = append(victims, r.process)
		case r.kind == job && g.use("delete-job", 0.1):
			_, _ = r.cluster.delete("admin", r.object) // it may be gone already
		}
	}
	switch {
	case w.hub != nil && g.use("partition", 0.2):
		longest := 15 * time.Minute
		if g.used.Has("lostAfter") && g.enabled.Has("once") {
			longest = 4 * time.Minute // a hub that gives up on a member can't know what the member has finished
		}
		w.partition(w.upTo(pick(w, 20*time.Second, longest)))
	case len(victims) == 0:
	case g.use("pause", 0.4):
		w.pause(pick(w, victims...), w.upTo(30*time.Second))
	case g.use("crash", 0.5):
		w.crash(pick(w, victims...))
		w.after(w.upTo(20*time.Second), nil, c.startControllers)
	case g.use("outage", 0.3):
		c.crashControllers()
		w.after(w.upTo(90*time.Second), nil, c.startControllers)
	}
}

// makeSatisfiable applies the remedies that the controller reports to requests it can never grant.
func (g *generator) makeSatisfiable() {
	for _, c := range g.clusters() {
		for _, o := range c.list("DistLock") {
			l := o.(*v1alpha1.DistLock)
			if g.used.Has("permits") && ptr.Deref(l.Spec.Capacity, 2) < 2 {
				c.editSpec(l.Name, func(s *spec) { s.Capacity = new(int32(2)) })
			}
			if l.Spec.AllowedNamespaces == nil && protocol.MadeFor(l) == nil {
				c.editSpec(l.Name, func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
			}
		}
	}
	if g.used.Has("hub-behind") {
		g.hub.raise("a", memberToken)
	}
}
