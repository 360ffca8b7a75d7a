package simulation

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// features are enabled independently for each seed, so that most schedules concentrate on a few.
var features = append([]string{
	"capacity", "slots", "minHold", "maxHold", "lockDelay", "perKey", "hub", "lostAfter", "hub-behind",
	"multi-lock", "mode", "permits", "once", "tick", "ahead", "skip", "timeout", "guest", "long-queue", "long-work", "small-limits",
	"supersede", "cancel", "minToken", "lease", "through-claim", "renew", "eviction", "before-1.36", "startup", "disturb-pod",
	"scheduled", "unstartable", "startTimeout", "during-pause", "rerun",
	"raise", "revoke", "fail", "maintenance", "recreate", "edit-capacity", "edit-namespaces", "delete-job",
	"slow-writes", "delay", "late-write", "rival", "loss", "pause", "crash", "outage", "partition",
}, jobFeatures...)

// reordering lists the features under which a waiter can legitimately lose its position.
var reordering = []string{"delay", "late-write", "rival", "loss", "pause", "crash", "outage", "partition", "revoke", "maxHold", "recreate", "edit-namespaces", "hub-behind", "unstartable", "startTimeout"}

// races lists the features that reorder writes. Some schedules enable few other features, because unrelated writes
// would hide the races.
var races = []string{"multi-lock", "raise", "late-write", "rival"}

// jobRequests lists the features that interact with a Job's outcome. Most bugs in that area need three or four
// features at once, so some schedules use only Jobs and concentrate on a few.
var jobRequests = []string{"once", "revoke", "fail", "maxHold", "capacity", "supersede", "cancel", "delete-job", "before-1.36", "hold-back", "during-pause", "rerun"}

// unknownToHistoryCheck lists the features that package invariants does not support.
var unknownToHistoryCheck = []string{"session", "hub", "raise", "minToken", "guest", "tick", "ahead", "edit-finished", "recreate-pod"}

type generator struct {
	*world
	enabled, used sets.Set[string]
	frequent      sets.Set[string] // used at almost every opportunity
	kinds         []requestKind
	sparse        bool // requests rarely meet
	singleLock    bool // all single-lock requests contend for a
	endless       bool // no work ends
}

func newGenerator(w *world) *generator {
	g := &generator{
		world: w, enabled: sets.New[string](), used: sets.New[string](), frequent: sets.New[string](),
		kinds: []requestKind{pick(w, allKinds...), pick(w, allKinds...), pick(w, allKinds...)}, singleLock: w.chance(0.5),
	}
	density := pick(w, 0.3, 0.5, 0.7)
	for _, f := range features {
		if w.chance(density) {
			g.enabled.Insert(f)
		}
		if w.chance(0.4) {
			g.frequent.Insert(f)
		}
	}
	if w.chance(0.1) {
		g.enabled = sets.New(races...).Insert(pick(w, features...), pick(w, features...))
		g.frequent, g.sparse = g.enabled, true
	}
	if w.chance(0.25) {
		g.enabled, g.kinds, g.singleLock, g.sparse = sets.New[string](), []requestKind{job}, true, false
		for range 5 {
			g.enabled.Insert(pick(w, jobRequests...), pick(w, jobFeatures...))
		}
		g.frequent = g.enabled
	} else if w.chance(0.05) { // more multi-lock waiters than one reconcile considers
		g.enabled, g.singleLock, g.sparse, w.strictOrder = sets.New("multi-lock", "small-limits"), true, false, true
		g.frequent = sets.New("small-limits")
		return g
	}
	if w.strictOrder = w.chance(0.15); w.strictOrder {
		g.enabled.Delete(reordering...)
	}
	return g
}

// use decides whether to use an enabled feature now, with probability p.
func (g *generator) use(feature string, p float64) bool {
	if g.frequent.Has(feature) && p >= 0.3 {
		p = max(p, 0.85)
	}
	if !g.enabled.Has(feature) || !g.chance(p) {
		return false
	}
	g.used.Insert(feature)
	return true
}

// randomSchedule runs a random workload with random faults, and returns the features that it used.
func randomSchedule(w *world) sets.Set[string] {
	return newGenerator(w).run(func() {})
}

// run is randomSchedule. It calls started before the first request.
func (g *generator) run(started func()) sets.Set[string] {
	w := g.world
	if g.use("small-limits", 1) {
		w.setLimits(protocol.Limits{Holders: pick(w, 2, 3), StoredQueue: pick(w, 2, 4), MultiLock: pick(w, 1, 2)})
	}
	w.keepsStartTime = g.use("before-1.36", 0.6)
	if g.use("gate-outage", 1) {
		w.gateOutageRate = 0.5
	}
	g.createLocks()
	w.monitorProgress()
	w.slowWrites = g.use("slow-writes", 1)
	g.degradeNetwork()
	started()
	requests, window := 3+w.rand.IntN(8), pick(w, 100*time.Millisecond, 5*time.Second, 30*time.Second)
	if g.sparse {
		requests, window = 3, 30*time.Second
	}
	if g.use("long-queue", 0.05) {
		requests += 2 * w.limits.WithDefaults().StoredQueue
	}
	for range requests {
		w.after(w.randomDuration(window), nil, g.submitRequest)
	}
	for range 8 {
		w.after(w.randomDuration(window+pick(w, 3*time.Second, 20*time.Second)), nil, pick(w, g.administer, g.injectFault))
	}
	w.runFor(window + 40*time.Second)
	g.makeSatisfiable()
	w.settle()
	if !g.used.HasAny(unknownToHistoryCheck...) {
		for _, violation := range invariants.Check(w.local.history) {
			w.failf("%s", violation)
		}
	}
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
			g.local.raise(name, 1_000_000*(1+g.rand.Int64N(9)))
		}
	}
	g.startControllers()
	if g.hub == nil {
		return
	}
	g.local.complete(request{kind: claim, locks: g.keyOfA()})
	g.moveToHub("a")
	if g.use("raise", 0.5) {
		g.hub.raise("a", 1_000_000)
	}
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
		if s.MaxHoldSeconds = new(int32(15)); g.use("fail", 0.5) {
			s.MaxHoldPolicy = v1alpha1.MaxHoldFail
		} else {
			s.MaxHoldPolicy = pick(g.world, "", v1alpha1.MaxHoldRequeue)
		}
	}
	if name != "a" && g.use("minToken", 0.2) {
		s.MinFencingToken = 500_000
	}
	if g.use("startTimeout", 0.5) {
		s.StartTimeoutSeconds = new(int32(10))
	}
	if g.use("lockDelay", 0.5) {
		s.LockDelaySeconds = 5
	}
	return s
}

func (g *generator) keyOfA() string {
	if g.used.Has("perKey") {
		return pick(g.world, "a.1", "a.1", "a.1", "a.2")
	}
	return "a"
}

func (g *generator) submitRequest() {
	w, c, a := g.world, g.local, g.keyOfA()
	r := request{kind: pick(w, g.kinds...), locks: pick(w, a, a, "b"), duration: w.randomDuration(pick(w, 100*time.Millisecond, 10*time.Second))}
	if g.singleLock {
		r.locks = a
	}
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
	if !g.used.Has("long-work") && (r.kind == claim || r.kind == job && !g.used.Has("maxHold")) && g.use("long-work", 0.05) {
		r.duration = 11 * time.Minute
	}
	// A deleted claim's work is recorded only if every replica's watch is current.
	r.deletesClaimEarly = w.strictOrder && w.chance(0.5)
	if r.kind == program && g.use("lease", 0.5) {
		r.leaseSeconds = pick[int32](w, 3, 30)
	}
	r.throughClaim = r.kind == program && g.use("through-claim", 0.5)
	if r.kind == claim && g.use("renew", 0.3) {
		r.renewSeconds = 30
	}
	r.evicted = r.kind == job && g.use("eviction", 0.4)
	g.addOptions(&r)
	if g.endless {
		r.duration = 24 * time.Hour
	}
	if r.kind != job {
		g.submitClaimOrProgram(c, r)
		return
	}
	r.jobShape = g.randomShape(&r)
	r.suspended = g.use("suspended", 0.25)
	if !r.guest && r.once == "" && !r.scheduled && g.use("scheduled", 0.5) {
		r.cronJob = g.cronJobFor(c, r.locks)
	}
	if g.use("unstartable", 0.3) {
		r.obstacle = pick(w, badImage, badImage, rejectedPod, slowPull, slowInit)
	}
	isLocalAndSingle := !r.guest && !protocol.IsMultiLock(r.locks)
	isMember := w.hub != nil && c != w.hub && r.locks == a
	if isLocalAndSingle && !isMember && g.use("during-pause", 0.4) {
		r.duringPause = pick(w, "fix", "fix", "restore")
		g.schedulePause(c, r.locks, r.duringPause)
	}
	if isLocalAndSingle && r.group == "" && g.use("rerun", 0.3) {
		r = g.scheduleReruns(c, r)
	}
	g.scheduleUserEdits(c.submit(r))
}

// schedulePause usually adds a pause with an ID, now or soon, unless the lock has it by then.
func (g *generator) schedulePause(c *cluster, lock, id string) {
	w := g.world
	if w.chance(0.2) {
		return
	}
	w.after(w.randomDuration(pick(w, time.Millisecond, 5*time.Second)), nil, func() {
		pause := protocol.PauseClaim(lockKey(lock), id, "maintenance")
		if c.store["LockClaim"][lockKey(pause.Name)] != nil {
			return
		}
		lockclaim.SetPauseEnd(pause, time.Now().Add(time.Minute))
		created := must(c.create("admin", pause))
		w.after(w.randomDuration(80*time.Second), nil, func() {
			if latest(c, created) != nil {
				must(c.delete("admin", created))
			}
		})
	})
}

// scheduleReruns returns a Job as a scheduled run that often fails, and schedules two reruns of its time. Those can arrive
// before that run has ended.
func (g *generator) scheduleReruns(c *cluster, run request) request {
	w := g.world
	run.cronJob = g.cronJobFor(c, run.locks)
	run.scheduledTime = pick[int64](w, 60, 120)
	run.once = ""
	if run.mode == "" && run.permits == 0 && !run.skip && w.chance(0.8) {
		run.once = "report"
		run.expires = false // admission rejects so short a TTL
	}
	rerun := run
	rerun.manual = true
	rerun.rerun = true
	rerun.obstacle = ""
	for range 2 {
		w.after(w.randomDuration(20*time.Second), nil, func() { g.scheduleUserEdits(c.submit(rerun)) })
	}
	if w.chance(0.6) {
		run.jobShape = jobShape{failures: 1}
	}
	return run
}

// cronJobFor returns the one CronJob that requests some locks.
func (*generator) cronJobFor(c *cluster, locks string) *batchv1.CronJob {
	if cron := c.store["CronJob"][lockKey(locks)]; cron != nil {
		return cron.(*batchv1.CronJob)
	}
	return c.createCronJob(locks, locks)
}

func (g *generator) submitClaimOrProgram(c *cluster, r request) {
	w := g.world
	fitsStartup := r.kind == claim && r.once == "" && r.renewSeconds == 0 && r.duration < time.Minute
	if fitsStartup && g.use("startup", 0.6) {
		r.podName = fmt.Sprint("pod-", len(w.requests))
	}
	submitted := c.submit(r)
	for range 2 {
		if r.podName != "" && !r.skip && r.timeout == 0 && g.use("disturb-pod", 0.5) {
			w.after(w.randomDuration(pick(w, time.Second, 10*time.Second)), nil, func() { g.disturb(submitted.starting) })
		}
	}
}

// addOptions adds only the combinations that admission and package lock accept.
func (g *generator) addOptions(r *request) {
	w, single := g.world, !protocol.IsMultiLock(r.locks)
	if single && g.use("once", 0.5) {
		if r.once = pick(w, "w", "w", "x"); r.kind == job && g.use("tick", 0.5) {
			r.once, r.scheduledTime = "report", pick[int64](w, 60, 120)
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
	if r.kind == job && single && !r.skip && g.use("supersede", 0.6) {
		r.group, r.cancels = pick(w, "deploy", "deploy", "deploy", "index"), r.once == "" && g.use("cancel", 0.4)
		r.scheduled = r.once == "" && w.chance(0.3)
	}
}

// makeSatisfiable applies the remedies that the controller reports to requests it can never grant.
func (g *generator) makeSatisfiable() {
	g.removeObstacles()
	for _, c := range g.clusters() {
		for _, o := range c.list("DistLock") {
			l := o.(*v1alpha1.DistLock)
			if g.used.Has("permits") && ptr.Deref(l.Spec.Capacity, 2) < 2 {
				c.editSpec(l.Name, func(s *spec) { s.Capacity = new(int32(2)) })
			}
			if l.Spec.AllowedNamespaces == nil && protocol.ParentRef(l) == nil {
				c.editSpec(l.Name, func(s *spec) { s.AllowedNamespaces = []string{guestNamespace} })
			}
		}
	}
	if g.used.Has("hub-behind") {
		g.hub.raise("a", memberToken)
	}
}
