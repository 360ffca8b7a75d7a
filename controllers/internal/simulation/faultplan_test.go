package simulation

import (
	"container/heap"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// fault is what can go wrong at a point. The value is its name in the flag -replay.
type fault string

const (
	noFault      fault = ""
	lostRequest  fault = "lost"
	lostResponse fault = "response-lost"
	unknownPath  fault = "unknown-path"
	storedLate   fault = "stored-late"
	crashBefore  fault = "crash-before"
	crashAfter   fault = "crash-after"
	pauseBefore  fault = "pause-before"
	pauseAfter   fault = "pause-after"
	cacheStops   fault = "cache-stops"
)

var faultDescriptions = map[fault]string{
	lostRequest:  "the request is lost",
	lostResponse: "the response is lost",
	unknownPath:  "a proxy responds with status 404",
	storedLate:   "the request is stored long after the replica has given up",
	crashBefore:  "the replica crashes before it sends the request",
	crashAfter:   "the replica crashes after it has sent the request",
	pauseBefore:  "the replica pauses before it sends the request",
	pauseAfter:   "the replica pauses before it receives the response",
	cacheStops:   "the cache stops before this event",
}

// The faults that fit each kind of point. A read changes nothing, so the faults that it lacks would repeat another run.
var (
	writeFaults = []fault{lostRequest, lostResponse, storedLate, crashBefore, crashAfter, pauseBefore, pauseAfter}
	readFaults  = []fault{lostRequest, crashBefore, pauseBefore, pauseAfter}
	eventFaults = []fault{cacheStops}
)

// singleReplicaFaults are those that a single replica gets. The others impair it until the script ends, and without a working
// replica nothing is granted (docs/concepts/guarantees.md#behavior-during-outages).
var singleReplicaFaults = []fault{lostRequest, lostResponse, unknownPath, storedLate, crashBefore, crashAfter}

// errUnknownPath is client-go's error for a 404 that is not from the API server. It names the requested object.
func errUnknownPath(op operation) error {
	return apierrors.NewGenericServerResponse(http.StatusNotFound, op.verb, schema.GroupResource{Resource: op.kind}, op.name, "not found", 0, true)
}

// point is a request of a replica, or an event for one of its caches.
type point struct {
	at     time.Duration
	what   string
	faults []fault
}

func (p point) String() string { return fmt.Sprintf("at %.3fs, %s", p.at.Seconds(), p.what) }

// injection is a fault at the point with an index.
type injection struct {
	point int
	fault fault
}

const (
	// minFaultTime is the least duration of a pause, and the least delay of a late write. It exceeds the timeouts of a
	// reconcile and a lease, and every grace period.
	minFaultTime = 90 * time.Second
	// minStaleTime is the least time for which a cache stops. It exceeds a replica's wait for its cache, and its poll
	// interval. Each retry of a stale replica is a point, so a longer time would multiply the pairs of faults.
	minStaleTime = 10 * time.Second
	// giveUpTime is how long a replica waits for a request that is stored late.
	giveUpTime = 2 * time.Second
	// restartTime is how long it takes to replace a crashed replica.
	restartTime = 5 * time.Second
	// afterFaults is a time that no run reaches. A step that is scheduled for it runs when the faults end.
	afterFaults = 10_000 * time.Hour
)

// faultPlan injects faults at chosen points of one run, and lists the points that the run passes.
//
// A pause, a stopped cache and a late write are lasting faults. They end together, once the scenario's script has ended
// and each of them has lasted for its least time.
type faultPlan struct {
	world      *world
	injections []injection
	points     []point

	scriptEnded bool
	missedStep  string        // the first step of the script that did not happen in time
	earliestEnd time.Duration // of the lasting faults
	undo        []func()      // has an entry for each lasting fault
	impaired    []*process    // the replicas that have crashed or paused, or whose cache has stopped
	writes      int           // that were stored from the beginning of the script until the run had settled, without renewals by scripts
}

// pass records a point, and returns its fault.
func (p *faultPlan) pass(what string, faults []fault) fault {
	index := len(p.points)
	p.points = append(p.points, point{at: p.world.now, what: what, faults: faults})
	i := slices.IndexFunc(p.injections, func(planned injection) bool { return planned.point == index })
	if i < 0 {
		return noFault
	}
	planned := p.injections[i].fault
	if !slices.Contains(faults, planned) {
		p.world.failf("search: the fault %s does not fit point %d, where %s", planned, index, what)
		return noFault
	}
	p.world.logf("FAULT: %s, and %s", what, faultDescriptions[planned])
	return planned
}

// clusterOf returns the cluster in which a process is a replica, or nil.
func (w *world) clusterOf(p *process) *cluster {
	for _, c := range w.clusters() {
		if slices.ContainsFunc(c.replicas, func(r *replica) bool { return r.process == p }) {
			return c
		}
	}
	return nil
}

// call executes a request with the fault that is planned for it, if any.
func (p *faultPlan) call(ctx context.Context, c *connection, op operation, execute func() error) error {
	w := p.world
	if w.clusterOf(c.process) == nil {
		return c.transmit(ctx, op.written, execute)
	}
	faults := readFaults
	if op.written != nil {
		faults = writeFaults
	}
	if w.singleReplica { // a second replica would add nothing to this fault
		faults = slices.Concat(faults, []fault{unknownPath})
	}
	target := strings.TrimSpace(op.kind + " " + op.name)
	switch p.pass(fmt.Sprintf("%s asks cluster %s to %s %s", c.process.name, c.cluster.name, op.verb, target), faults) {
	case lostRequest:
		w.sleep(w.latency())
		return errConnection
	case unknownPath:
		w.sleep(w.latency())
		return errUnknownPath(op)
	case lostResponse:
		_ = c.transmit(ctx, op.written, execute)
		return errConnection
	case storedLate:
		p.beginLasting(minFaultTime, func() {})
		w.after(afterFaults-w.now, nil, func() { _ = execute() })
		w.sleep(giveUpTime)
		return context.DeadlineExceeded
	case crashBefore:
		p.crash(c.process)
		w.sleep(0) // never returns
	case crashAfter:
		p.crash(c.process) // a request outlives its sender
	case pauseBefore:
		p.pause(c.process)
		w.sleep(0) // returns after the pause
	case pauseAfter:
		p.pause(c.process)
	case noFault, cacheStops:
	}
	return c.transmit(ctx, op.written, execute)
}

// send stops a cache before an event, if that is planned. An event for a cache that is already stopped or paused is no
// point, because it arrives only when the faults end.
func (p *faultPlan) send(i *informer, c change) {
	isDelayed := i.busyUntil >= afterFaults || i.process.pausedUntil >= afterFaults
	if isDelayed || p.world.clusterOf(i.process) == nil {
		return
	}
	what := fmt.Sprintf("a cache of %s receives version %s of %s %s", i.process.name, c.object.GetResourceVersion(), i.kind, c.object.GetName())
	if p.pass(what, eventFaults) == cacheStops {
		i.busyUntil = afterFaults
		p.impaired = append(p.impaired, i.process)
		p.beginLasting(minStaleTime, func() { i.busyUntil = 0 })
	}
}

func (p *faultPlan) crash(replica *process) {
	w := p.world
	w.crash(replica)
	p.impaired = append(p.impaired, replica)
	w.after(restartTime, nil, w.clusterOf(replica).startControllers)
}

func (p *faultPlan) pause(replica *process) {
	replica.pausedUntil = afterFaults
	p.impaired = append(p.impaired, replica)
	p.beginLasting(minFaultTime, func() { replica.pausedUntil = 0 })
}

func (p *faultPlan) beginLasting(atLeast time.Duration, undo func()) {
	p.undo = append(p.undo, undo)
	p.earliestEnd = max(p.earliestEnd, p.world.now+atLeast)
	p.world.after(atLeast, nil, p.endFaultsIfDue)
}

// impairsTwoReplicas reports whether the faults may have left a cluster without a healthy replica.
func (p *faultPlan) impairsTwoReplicas() bool {
	return len(slices.Compact(slices.Clone(p.impaired))) > 1
}

func (p *faultPlan) impairs(r *replica) bool { return slices.Contains(p.impaired, r.process) }

func (p *faultPlan) isHealthy() bool { return len(p.undo) == 0 }

func (p *faultPlan) endScript() {
	p.scriptEnded = true
	p.endFaultsIfDue()
}

// endFaultsIfDue ends the lasting faults, and moves the steps that they have delayed to the present.
func (p *faultPlan) endFaultsIfDue() {
	w := p.world
	if p.isHealthy() || !p.scriptEnded || w.now < p.earliestEnd {
		return
	}
	w.logf("the faults end")
	for _, undo := range p.undo {
		undo()
	}
	p.undo = nil
	for _, s := range w.steps {
		if s.at >= afterFaults {
			s.at += w.now - afterFaults
		}
	}
	heap.Init(&w.steps)
}

// Each fault does to a write what its description says, both while it lasts and after it has ended.
func TestFaultPlan_Write(t *testing.T) {
	t.Parallel()
	type effect struct{ stored, succeeded, failed, crashed bool }
	wants := map[fault]struct{ during, after effect }{
		lostRequest:  {during: effect{failed: true}, after: effect{failed: true}},
		lostResponse: {during: effect{stored: true, failed: true}, after: effect{stored: true, failed: true}},
		storedLate:   {during: effect{failed: true}, after: effect{stored: true, failed: true}},
		crashBefore:  {during: effect{crashed: true}, after: effect{crashed: true}},
		crashAfter:   {during: effect{stored: true, crashed: true}, after: effect{stored: true, crashed: true}},
		pauseBefore:  {during: effect{}, after: effect{stored: true, succeeded: true}},
		pauseAfter:   {during: effect{stored: true}, after: effect{stored: true, succeeded: true}},
	}
	for _, f := range writeFaults {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{})
			w.plan = &faultPlan{world: w, injections: []injection{{point: 0, fault: f}}}
			sender := w.local.replicas[0]
			object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "written"}}
			var got effect
			w.spawn(sender.process, func() {
				err := sender.options.Cluster.Client.Create(w.ctx, object)
				got.succeeded = err == nil
				got.failed = err != nil
			})
			expect := func(when string, want effect) {
				got.stored = latest(w.local, object) != nil
				got.crashed = sender.crashed
				if got != want {
					w.failf("%s the fault %s: got %+v, want %+v", when, f, got, want)
				}
			}
			w.runFor(2 * minFaultTime)
			expect("during", wants[f].during)
			w.plan.endScript()
			w.runFor(time.Second)
			expect("after", wants[f].after)
		})
	}
}

// A stopped cache misses its event and all later ones, and then catches up. The other replica's cache is unaffected.
func TestFaultPlan_StoppedCache(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{})
		w.plan = &faultPlan{world: w, injections: []injection{{point: 0, fault: cacheStops}}}
		cached := func(replica int) int { return len(w.local.replicas[replica].informers["DistLock"].cache["DistLock"]) }
		w.local.createLock("a", spec{})
		w.local.createLock("b", spec{})
		w.plan.endScript()
		w.runFor(minStaleTime - time.Second)
		if cached(0) != 0 || cached(1) != 2 {
			w.failf("the caches have %d and %d locks, want 0 and 2", cached(0), cached(1))
		}
		w.within(2*time.Second, "the cache catches up", func() bool { return cached(0) == 2 })
	})
}
