package simulation

import (
	"testing"
	"time"
)

// scenario runs a scripted regression test under several schedules, with all invariants checked.
func scenario(t *testing.T, script func(w *world)) {
	t.Helper()
	for seed := uint64(0); seed < 3 && !t.Failed(); seed++ {
		simulate(t, seed, func(w *world) {
			script(w)
			w.settle()
		})
	}
}

// forKinds runs a scenario once for each kind of request.
func forKinds(t *testing.T, kinds []requestKind, script func(w *world, kind requestKind)) {
	t.Helper()
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) { scenario(t, func(w *world) { script(w, kind) }) })
	}
}

var (
	allKinds   = []requestKind{job, claim, program}
	boundKinds = []requestKind{job, claim}
)

// start submits a request and waits until its work begins.
func (c *cluster) start(r request) *request {
	submitted := c.submit(r)
	c.world.within(15*time.Second, submitted.name+" starts", submitted.started)
	return submitted
}

// complete runs a request to its end, and lets the controller release its locks.
func (c *cluster) complete(r request) {
	submitted := c.submit(r)
	c.world.within(time.Minute, submitted.name+" ends", submitted.ended)
	c.world.runFor(5 * time.Second)
}

// withLocks creates local locks and starts the controllers.
func (w *world) withLocks(s spec, names ...string) {
	for _, name := range names {
		w.local.createLock(name, s)
	}
	w.startControllers()
	w.runFor(time.Second)
}

// withHubLock creates the lock "a" in the hub and in the local cluster.
func (w *world) withHubLock(s spec) {
	w.addHub()
	w.withLocks(s, "a")
	w.moveToHub("a")
	w.runFor(time.Second)
}

// staysWaiting fails if a request starts within a period.
func (w *world) staysWaiting(period time.Duration, r *request) {
	if w.runUntil(period, r.started) {
		w.failf("%s started within %s", r.name, period)
	}
}
