package simulation

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// jobFeatures vary the spec of Jobs, the behavior of their pods, and what users do to both.
var jobFeatures = []string{
	"multi-pod", "indexed", "work-queue", "success-policy", "failure-policy", "pod-failure", "sidecar", "trap", "adopted", "on-failure", "ttl",
	"scale", "edit-finished", "orphan", "delete-pod", "recreate-pod", "finalizer", "gate-outage", "hold-back", "suspended",
}

// randomShape returns only the combinations that the API server and admission accept for a request.
func (g *generator) randomShape(r *request) (s jobShape) {
	w := g.world
	switch {
	case g.use("indexed", 0.3):
		s = g.randomIndexedShape()
	case g.use("work-queue", 0.3):
		s = jobShape{workQueue: true, parallelism: pick[int32](w, 1, 2, 3)}
	case g.use("multi-pod", 0.25):
		s = jobShape{parallelism: pick[int32](w, 1, 2, 3), completions: pick[int32](w, 2, 3)}
	}
	if g.use("failure-policy", 0.4) {
		s.ignoresDisruptions = w.chance(0.7)
		s.failsOnExitOne = w.chance(0.2)
		s.failsIndexOnExitCode = s.failsIndexes && w.chance(0.5)
		s.failsOnExitCode = !s.ignoresDisruptions || w.chance(0.3)
	}
	if g.use("pod-failure", 0.3) {
		s.failures = pick(w, 1, 1, 2)
	}
	if g.use("sidecar", 0.4) {
		s.sidecarStop = w.randomDuration(6 * time.Second)
	}
	s.restartsOnFailure = s.podFailurePolicy() == nil && !s.failsIndexes && g.use("on-failure", 0.3)
	s.expires = r.once == "" && g.use("ttl", 0.3)
	s.backoffLimit = pick[int32](w, 0, 2, 6)
	s.trapsSignal = g.use("trap", 0.6)
	s.adopted = g.use("adopted", 0.3)
	return s
}

func (g *generator) randomIndexedShape() jobShape {
	w := g.world
	s := jobShape{indexed: true, parallelism: pick[int32](w, 1, 2, 3), completions: pick[int32](w, 2, 3), failsIndexes: w.chance(0.4)}
	if s.failsIndexes {
		s.indexRetries = pick[int32](w, 0, 1)
		s.failsAtFirstIndex = w.chance(0.3)
	}
	if g.use("success-policy", 0.5) {
		s.successIndexes = pick(w, "", "0", "1", "0-1")
		if s.successIndexes == "" || w.chance(0.5) {
			s.successCount = pick[int32](w, 1, 2)
			s.countedIndexes = pick(w, "", "0,1")
		}
	}
	return s
}

// scheduleUserEdits schedules a user's operations on a Job, shortly after it has started.
func (g *generator) scheduleUserEdits(r *request) {
	w := g.world
	r.editsWhenFinished = g.use("edit-finished", 0.5)
	if r.suspended {
		g.resumeLater(r)
	}
	for range 2 {
		if g.use("hold-back", 0.25) {
			w.after(w.randomDuration(pick(w, 50*time.Millisecond, 3*time.Second, 30*time.Second)), nil, func() { g.holdBackForAWhile(r) })
		}
	}
	w.spawn(nil, func() {
		w.await(&r.cluster.changed, func() bool { return r.started() || r.ended() })
		if r.ended() {
			return
		}
		if g.use("finalizer", 0.1) || g.frequent.Has("finalizer") && g.use("finalizer", 0.3) {
			r.controller.blockedUntil = w.now + pick(w, 20*time.Second, 8*time.Minute)
		}
		g.awaitMomentOfEdit(r)
		victim := pick(w, r.controller.pods...)
		switch {
		case r.ended():
		case w.chance(0.5) && g.use("revoke", 0.3):
			g.revokeLockOf(r)
		case w.chance(0.5) && g.use("hold-back", 0.3):
			g.holdBackForAWhile(r)
		case g.use("scale", 0.3):
			r.scale(pick[int32](w, 0, 0, 2))
			w.sleep(w.randomDuration(30 * time.Second))
			r.scale(max(r.parallelism, 1))
		case g.use("delete-pod", 0.3):
			pick(w, victim.evict, func() { victim.delete("user") })()
		case victim.stored != nil && g.use("recreate-pod", 0.2):
			r.recreatePod(victim)
		case g.use("orphan", 0.2):
			r.deleteJob(true)
		}
	})
}

// awaitMomentOfEdit returns at one of the moments at which an edit can change a started Job's outcome.
func (g *generator) awaitMomentOfEdit(r *request) {
	w, work := g.world, min(r.duration, 10*time.Second)
	switch {
	case r.parallelism > 1 && w.chance(0.5): // just after the first of several pods has ended
		hasEnded := func(p *pod) bool { return p.endedAt != 0 }
		w.await(&r.cluster.changed, func() bool { return r.ended() || slices.ContainsFunc(r.controller.pods, hasEnded) })
		w.sleep(w.randomDuration(500 * time.Millisecond))
	case w.chance(0.5):
		w.sleep(w.randomDuration(work))
	default: // between the end of the work and the Job's completion
		w.sleep(work + w.randomDuration(r.sidecarStop+time.Second))
	}
}

// holdBackForAWhile pauses a Job unless the plugin would refuse to.
func (g *generator) holdBackForAWhile(r *request) {
	if j := r.storedJob(); j != nil && workload.IsActive(j) && workload.Decision(j) == nil {
		r.holdBack()
		g.resumeLater(r)
	}
}

func (g *generator) resumeLater(r *request) {
	w := g.world
	w.after(w.randomDuration(pick(w, 50*time.Millisecond, 5*time.Second, 40*time.Second, 40*time.Second)), nil, func() {
		if j := r.storedJob(); j != nil && workload.IsHeldBack(j) {
			r.resume()
		}
	})
}

func (g *generator) revokeLockOf(r *request) {
	name := protocol.LockNames(r.locks)[0]
	if !r.cluster.holds(r) || r.cluster.lock(name) == nil {
		return
	}
	r.cluster.revoke(name)
	if g.use("fail", 0.5) {
		r.cluster.failJobs(name)
	}
}
